package main

import (
	"slices"
	"strconv"
	"strings"
)

// A known difference has a row in the manual.
type knownDifference struct {
	rule string
	// Takes it out of an exchange.
	hide func(e *exchange)
	// Tells whether it explains an exchange after which the servers have different states.
	diverges func(e *exchange) bool
}

var knownDifferences = []knownDifference{
	{rule: "R12", hide: func(e *exchange) {
		if strings.Contains(text(e.message), `"keys_only":true`) {
			for i := range min(len(e.responses[0]), len(e.responses[1])) {
				withoutOmittedLeases(e.responses[0][i], e.responses[1][i], false)
			}
		}
	}},
	{rule: "MA1", hide: sorted("Alarm", "alarms")},
	{rule: "MA8", hide: without("Hash", "hash")},
	{rule: "MA9", hide: without("HashKV", "hash", "compact_revision", "hash_revision")},
	{rule: "MA6", hide: without("Status", "dbSize", "dbSizeInUse", "raftIndex", "raftAppliedIndex", "raftTerm", "storageVersion")},
	{rule: "L7", hide: sorted("LeaseLeases", "leases")},
	{rule: "ERR", hide: excused("", `"code":3`, "invalid auth token")},
	{rule: "ERR", hide: excused("RangeStream", "does not support", "invalid auth token")},
	{rule: "ERR", hide: excused("", "field must be provided", "invalid auth token")},
	{rule: "ERR", hide: excused("MemberAdd", "member URLs are invalid", `"code"`)},
	{rule: "ERR", hide: excused("RoleGrantPermission", `"code"`, "permission not given")},
	{rule: "ERR", hide: excused("LeaseGrant", "space exceeded", "too large lease TTL")},
	{rule: "A7", diverges: func(e *exchange) bool {
		return e.has("RoleGrantPermission", "", "invalid auth management") && strings.Contains(text(e.message), `"permType":3`)
	}},
	{rule: "CL5", hide: excused("MemberUpdate", "member not found", "member URLs are invalid")},
	{rule: "W10, W11", hide: func(e *exchange) {
		each(e, "Watch", func(response object) {
			if response["compact_revision"] != nil {
				delete(response, "header")
			}
		})
	}},
}

// normalize removes what two runs of etcd would differ in too, and then the known differences.
func normalize(e *exchange) {
	for i, responses := range e.responses {
		e.responses[i] = joinEvents(responses)
		for _, response := range responses {
			forget(response)
		}
	}
	without("Authenticate", "token")(e)
	sorted("LeaseTimeToLive", "keys")(e)
	sorted("Status", "errors")(e)
	each(e, "LeaseTimeToLive", func(response object) {
		// Time passes.
		left, _ := strconv.ParseInt(strings.Trim(text(response["TTL"]), `"`), 10, 64)
		granted, _ := strconv.ParseInt(strings.Trim(text(response["grantedTTL"]), `"`), 10, 64)
		if left > 0 && left <= granted && left > granted-500 {
			delete(response, "TTL")
		}
	})
	for _, method := range []string{"MemberAdd", "MemberRemove", "MemberUpdate", "MemberPromote", "MemberList"} {
		sorted(method, "members")(e)
	}
	for _, known := range knownDifferences {
		if known.hide != nil {
			known.hide(e)
		}
	}
}

func endsSequence(e *exchange) bool {
	return slices.ContainsFunc(knownDifferences, func(it knownDifference) bool { return it.diverges != nil && it.diverges(e) })
}

// forget removes terms, and the ids of added members, which follow from the time.
func forget(value any) {
	switch value := value.(type) {
	case []any:
		for _, item := range value {
			forget(item)
		}
	case object:
		delete(value, "raft_term")
		if value["isLearner"] == true {
			delete(value, "ID")
		}
		for _, item := range value {
			forget(item)
		}
	}
}

// withoutOmittedLeases removes Etched's lease from each record of a range for which etcd has neither value nor lease.
func withoutOmittedLeases(ofEtcd, ofEtched any, isRecord bool) {
	switch ofEtcd := ofEtcd.(type) {
	case []any:
		items, _ := ofEtched.([]any)
		for i := range min(len(ofEtcd), len(items)) {
			withoutOmittedLeases(ofEtcd[i], items[i], isRecord)
		}
	case object:
		fields, _ := ofEtched.(object)
		if isRecord && ofEtcd["value"] == nil && ofEtcd["lease"] == nil {
			delete(fields, "lease")
		}
		for name, field := range ofEtcd {
			withoutOmittedLeases(field, fields[name], name == "kvs")
		}
	}
}

// joinEvents makes one response of those with events, which a server may split anywhere between revisions.
func joinEvents(responses []object) (joined []object) {
	for _, response := range responses {
		events, has := response["events"].([]any)
		if last := len(joined) - 1; has && last >= 0 && joined[last]["events"] != nil {
			joined[last]["events"] = append(joined[last]["events"].([]any), events...)
		} else {
			joined = append(joined, response)
		}
	}
	return joined
}

func each(e *exchange, method string, change func(response object)) {
	if strings.HasSuffix(e.method, "."+method) {
		for _, response := range slices.Concat(e.responses[0], e.responses[1]) {
			change(response)
		}
	}
}

func without(method string, fields ...string) func(*exchange) {
	return func(e *exchange) {
		each(e, method, func(response object) {
			for _, field := range fields {
				delete(response, field)
			}
		})
	}
}

// excused lets Etched fail with another error than etcd.
func excused(method, ofEtcd, ofEtched string) func(*exchange) {
	return func(e *exchange) {
		if e.has(method, ofEtcd, ofEtched) {
			e.responses[1] = e.responses[0]
		}
	}
}

func (e *exchange) has(method, ofEtcd, ofEtched string) bool {
	return strings.HasSuffix(e.method, method) &&
		strings.Contains(text(e.responses[0]), ofEtcd) && strings.Contains(text(e.responses[1]), ofEtched)
}

func sorted(method, field string) func(*exchange) {
	return func(e *exchange) {
		each(e, method, func(response object) {
			items, _ := response[field].([]any)
			slices.SortFunc(items, func(a, b any) int { return strings.Compare(text(a), text(b)) })
		})
	}
}

// Parts of the errors for settings that etcd accepts although they protect nothing or make no sense (F2, F3, F8, F20,
// F22, F23).
var refusals = []string{"would protect nothing", "would be ignored, so", "cannot be enforced with", "needs its certificate",
	"--bcrypt-cost is", "has no option", "at least 1s", "must be a number of", "which no network can meet",
	"would reject the requests of all clients", "leaves no space for a single key", "--data-dir is empty"}

func isDocumentedRefusal(message string) bool {
	return slices.ContainsFunc(refusals, func(part string) bool { return strings.Contains(message, part) })
}
