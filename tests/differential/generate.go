package main

import (
	"fmt"
	"math/rand/v2"
	"strings"

	"google.golang.org/protobuf/reflect/protoreflect"
)

// The methods, their paths in the gateway, and how often they are drawn.
var methods = []struct {
	name, path string
	weight     int
}{
	{"etcdserverpb.KV.Range", "kv/range", 30},
	{"etcdserverpb.KV.RangeStream", "", 3},
	{"etcdserverpb.KV.Put", "kv/put", 40},
	{"etcdserverpb.KV.DeleteRange", "kv/deleterange", 8},
	{"etcdserverpb.KV.Txn", "kv/txn", 30},
	{"etcdserverpb.KV.Compact", "kv/compaction", 3},
	{"etcdserverpb.Watch.Watch", "watch", 3},
	{"etcdserverpb.Lease.LeaseGrant", "lease/grant", 10},
	{"etcdserverpb.Lease.LeaseRevoke", "lease/revoke", 3},
	{"etcdserverpb.Lease.LeaseKeepAlive", "lease/keepalive", 2},
	{"etcdserverpb.Lease.LeaseTimeToLive", "lease/timetolive", 4},
	{"etcdserverpb.Lease.LeaseLeases", "lease/leases", 2},
	{"etcdserverpb.Cluster.MemberAdd", "cluster/member/add", 3},
	{"etcdserverpb.Cluster.MemberRemove", "cluster/member/remove", 1},
	{"etcdserverpb.Cluster.MemberUpdate", "cluster/member/update", 1},
	{"etcdserverpb.Cluster.MemberPromote", "cluster/member/promote", 1},
	{"etcdserverpb.Cluster.MemberList", "cluster/member/list", 2},
	{"etcdserverpb.Maintenance.Alarm", "maintenance/alarm", 2},
	{"etcdserverpb.Maintenance.Status", "maintenance/status", 1},
	{"etcdserverpb.Maintenance.Defragment", "maintenance/defragment", 1},
	{"etcdserverpb.Maintenance.Hash", "maintenance/hash", 1},
	{"etcdserverpb.Maintenance.HashKV", "maintenance/hashkv", 3},
	{"etcdserverpb.Maintenance.MoveLeader", "maintenance/transfer-leadership", 1},
	{"etcdserverpb.Maintenance.Downgrade", "maintenance/downgrade", 1},
	{"etcdserverpb.Auth.AuthEnable", "auth/enable", 2},
	{"etcdserverpb.Auth.AuthDisable", "auth/disable", 1},
	{"etcdserverpb.Auth.AuthStatus", "auth/status", 1},
	{"etcdserverpb.Auth.Authenticate", "auth/authenticate", 6},
	{"etcdserverpb.Auth.UserAdd", "auth/user/add", 4},
	{"etcdserverpb.Auth.UserGet", "auth/user/get", 2},
	{"etcdserverpb.Auth.UserList", "auth/user/list", 1},
	{"etcdserverpb.Auth.UserDelete", "auth/user/delete", 1},
	{"etcdserverpb.Auth.UserChangePassword", "auth/user/changepw", 1},
	{"etcdserverpb.Auth.UserGrantRole", "auth/user/grant", 5},
	{"etcdserverpb.Auth.UserRevokeRole", "auth/user/revoke", 1},
	{"etcdserverpb.Auth.RoleAdd", "auth/role/add", 4},
	{"etcdserverpb.Auth.RoleGet", "auth/role/get", 2},
	{"etcdserverpb.Auth.RoleList", "auth/role/list", 1},
	{"etcdserverpb.Auth.RoleDelete", "auth/role/delete", 1},
	{"etcdserverpb.Auth.RoleGrantPermission", "auth/role/grant", 6},
	{"etcdserverpb.Auth.RoleRevokePermission", "auth/role/revoke", 1},
	{"v3lockpb.Lock.Lock", "lock/lock", 2},
	{"v3lockpb.Lock.Unlock", "lock/unlock", 1},
	{"v3electionpb.Election.Campaign", "election/campaign", 2},
	{"v3electionpb.Election.Proclaim", "election/proclaim", 1},
	{"v3electionpb.Election.Leader", "election/leader", 1},
	{"v3electionpb.Election.Resign", "election/resign", 1},
}

// A generator draws requests from few keys, names and numbers, so that they meet.
type generator struct {
	*rand.Rand
	// The revision of the store.
	revision int64
	// The key of the last won election.
	leader any
	queues int
}

func pick[T any](g *rand.Rand, choices ...T) T { return choices[g.IntN(len(choices))] }

func (g *generator) request() request {
	for {
		method := pick(g.Rand, methods...)
		if g.IntN(40) >= method.weight {
			continue
		}
		r := request{method.name, method.path, g.message(describe(method.name).Input(), 0), g.IntN(3)}
		if r.path == "" {
			r.way = byGRPC
		}
		g.keepComparable(r)
		return r
	}
}

// keepComparable changes what would make a server wait, choose a random id, or lose its quorum.
func (g *generator) keepComparable(r request) {
	switch name := string(describe(r.method).Name()); name {
	case "LeaseGrant":
		r.message["ID"], r.message["TTL"] = pick(g.Rand, 1, 2, 3, -4), pick[int64](g.Rand, 1000, 5000, 9e9, 9e9+1)
	case "Lock", "Campaign":
		g.queues++
		r.message["name"], r.message["lease"] = []byte(fmt.Sprint("queue", g.queues)), pick(g.Rand, 1, 2, 9)
	case "Leader":
		r.message["name"] = []byte(fmt.Sprint("queue", g.IntN(g.queues+1)))
	case "Proclaim", "Resign":
		if g.leader != nil && g.IntN(3) > 0 {
			r.message["leader"] = g.leader
		} else if leader, has := r.message["leader"].(object); has {
			leader["lease"] = pick(g.Rand, 1, 2, 9)
		}
	case "MemberAdd":
		r.message["isLearner"] = true
	case "Alarm":
		r.message["action"], r.message["alarm"] = pick(g.Rand, 0, 1, 2, 2, 2), pick(g.Rand, 0, 1, 1)
	case "Downgrade":
		r.message["action"] = 0
	case "Compact":
		r.message["physical"] = true
	}
}

func (g *generator) message(descriptor protoreflect.MessageDescriptor, depth int) object {
	message, chosen := object{}, map[protoreflect.OneofDescriptor]int{}
	for i := range descriptor.Fields().Len() {
		field := descriptor.Fields().Get(i)
		if oneof := field.ContainingOneof(); oneof != nil {
			if _, has := chosen[oneof]; !has {
				chosen[oneof] = oneof.Fields().Get(pick(g.Rand, 0, g.IntN(oneof.Fields().Len()), g.IntN(oneof.Fields().Len()))).Index()
			}
			if chosen[oneof] != i || g.IntN(50) == 0 {
				continue
			}
		} else if g.IntN(100) >= percentPresent(string(field.Name())) {
			continue
		}
		if !field.IsList() {
			message[string(field.Name())] = g.value(field, depth)
			continue
		}
		list := []any{}
		for range g.IntN(max(1, 4-depth)) {
			list = append(list, g.value(field, depth))
		}
		message[string(field.Name())] = list
	}
	return message
}

func percentPresent(field string) int {
	switch field {
	case "key", "name", "user", "role", "password", "perm", "ID", "peerURLs", "success", "failure", "compare", "version":
		return 97
	case "value", "range_end", "target", "result", "permType", "leader", "start_revision", "keys":
		return 60
	case "ignore_value", "ignore_lease", "hashedPassword", "count_only", "options":
		return 5
	}
	return 20
}

func (g *generator) value(field protoreflect.FieldDescriptor, depth int) any {
	name := string(field.Name())
	switch kind := field.Kind(); {
	case kind == protoreflect.MessageKind:
		return g.message(field.Message(), depth+1)
	case kind == protoreflect.BoolKind:
		return true
	case kind == protoreflect.EnumKind:
		return g.IntN(field.Enum().Values().Len() + g.IntN(20)/19)
	case name == "value":
		return []byte(pick(g.Rand, "", "1", "2", "<\xff>", strings.Repeat("long", 9000)))
	case kind == protoreflect.BytesKind:
		return []byte(pick(g.Rand, "\x00", "a", "a", "a/1", "b", "b", "c", "d", "\xff"))
	case name == "peerURLs":
		urls := []string{"http://SINK", "https://SINK", " HTTP://SINK?a ", "unix://none:1", "http://SINK/", "SINK", "ftp://SINK", ""}
		return strings.Replace(pick(g.Rand, urls...), "SINK", sink, 1)
	case name == "password":
		return pick(g.Rand, "secret", "secret", "secret", "other")
	case name == "hashedPassword":
		return pick(g.Rand, "", "c2VjcmV0")
	case name == "version" && kind == protoreflect.StringKind:
		return pick(g.Rand, "3.6", "3.6.0", "3.5", "3.7", "4", "x")
	case kind == protoreflect.StringKind:
		return pick(g.Rand, "root", "root", "alice", "bob")
	case kind == protoreflect.Uint64Kind:
		return pick(g.Rand, 0, 7)
	case strings.Contains(name, "rev"):
		return pick(g.Rand, g.revision, g.revision, g.revision-1, g.revision+1, g.Int64N(g.revision+1), -1)
	}
	return pick(g.Rand, 0, 1, 1, 2, 2, 3, -4)
}
