package main

import (
	"context"
	"fmt"
	"hash/crc32"
	"slices"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
)

func describe(event *clientv3.Event) string {
	kv := event.Kv
	return fmt.Sprint(event.Type, " ", string(kv.Key), " ", kv.ModRevision, kv.CreateRevision, kv.Version, kv.Lease,
		crc32.ChecksumIEEE(kv.Value))
}

func revisionOf(root *clientv3.Client) int64 {
	return must(root.Get(background, "none")).Header.Revision
}

// history returns the events of the revisions from `first` to `last`.
func history(root *clientv3.Client, first, last int64) (events []*clientv3.Event) {
	ctx, cancel := context.WithTimeout(background, time.Minute)
	defer cancel()
	for response := range root.Watch(ctx, "/", clientv3.WithPrefix(), clientv3.WithRev(first)) {
		check(response.Err())
		for _, event := range response.Events {
			if event.Kv.ModRevision <= last {
				events = append(events, event)
			}
		}
		if len(response.Events) > 0 && response.Events[len(response.Events)-1].Kv.ModRevision >= last {
			return events
		}
	}
	panic(fmt.Sprint("the history ends before revision ", last))
}

// state returns the history up to `last`, the keys at that revision, and all leases, users and roles.
func state(root *clientv3.Client, first, last int64) (lines []string) {
	for _, event := range history(root, first, last) {
		lines = append(lines, describe(event))
	}
	for from := "/"; from != ""; {
		page := must(root.Get(background, from, clientv3.WithFromKey(), clientv3.WithRev(last), clientv3.WithLimit(5000)))
		from = ""
		for _, kv := range page.Kvs {
			lines, from = append(lines, describe(&clientv3.Event{Kv: kv})), string(kv.Key)+"\x00"
		}
	}
	var rest []string
	for _, lease := range must(root.Leases(background)).Leases {
		found := must(root.TimeToLive(background, lease.ID, clientv3.WithAttachedKeys()))
		rest = append(rest, fmt.Sprintf("lease %x %d %q", lease.ID, found.GrantedTTL, found.Keys))
	}
	for _, user := range must(root.UserList(background)).Users {
		rest = append(rest, fmt.Sprint("user ", user, must(root.UserGet(background, user)).Roles))
	}
	for _, role := range must(root.RoleList(background)).Roles {
		// etcd 3.4 does not show the permission of root.
		if role != "root" {
			rest = append(rest, fmt.Sprint("role ", role, must(root.RoleGet(background, role)).Perm))
		}
	}
	slices.Sort(rest)
	return append(lines, rest...)
}

// ids returns the cluster's id as each member reports it, and the members.
func ids(root *clientv3.Client, c *cluster) (lines []string) {
	for _, m := range c.members {
		header := must(root.Status(background, m.client)).Header
		lines = append(lines, fmt.Sprintf("%s %x %x", m.name, header.ClusterId, header.MemberId))
	}
	for _, m := range must(root.MemberList(background)).Members {
		lines = append(lines, fmt.Sprint(m.ID, m.Name, m.PeerURLs, m.ClientURLs, m.IsLearner))
	}
	return lines
}

func requireEqual(what string, expected, found []string) {
	for i := range min(len(expected), len(found)) {
		require(expected[i] == found[i], "%s: expected %q, found %q", what, expected[i], found[i])
	}
	require(len(expected) == len(found), "%s: expected %d lines, found %d", what, len(expected), len(found))
}

// judge compares what the clients were told with the history.
func (w *workload) judge(events []*clientv3.Event) {
	var expected []string
	written := map[string]int64{}
	for _, event := range events {
		value := string(event.Kv.Value)
		require(string(event.Kv.Key) != "/denied", "a write without permission has taken effect")
		require(written[value] == 0 || value == "" || value == "held", "the write %s has taken effect twice", value)
		written[value], expected = event.Kv.ModRevision, append(expected, describe(event))
	}
	await("the watchers have all events", func() bool {
		w.Lock()
		defer w.Unlock()
		require(len(w.faults) == 0, "%v", w.faults)
		return !slices.ContainsFunc(w.watched, func(seen []string) bool { return len(seen) < len(expected) })
	})
	w.Lock()
	defer w.Unlock()
	for value, revision := range w.acknowledged {
		require(written[value] == revision, "the write %s at revision %d is lost", value, revision)
	}
	for _, seen := range w.watched {
		requireEqual("a watch", expected, seen[:len(expected)])
	}
}
