package main

import (
	"fmt"
	"math/rand/v2"
	"strings"
	"time"
)

var (
	numbers   = []string{"0", "1", "3", "-1", "010", "0x20", "1_000", "+5", "4294967296", "9223372036854775807", "1.5", "1e3", ""}
	durations = []string{"0", "1ns", "500us", "1.5s", "-1s", "1h30m", "5", "2562047h", ""}
	switches  = []string{"true", "false", "1", "T", "False", "yes", ""}
	anyText   = []string{"", "x", "a b", "*", "a,b"}
)

// The values that are drawn, and the flags for them. SINK is an address, and OWN the value without this setting.
var choices = []struct {
	values []string
	flags  string
}{
	{numbers, "snapshot-count snapshot-catchup-entries max-wals max-snapshots quota-backend-bytes max-txn-ops " +
		"max-request-bytes max-concurrent-streams max-learners compaction-batch-limit bcrypt-cost auth-token-ttl " +
		"self-signed-cert-validity backend-batch-limit bootstrap-defrag-threshold-megabytes " +
		"distributed-tracing-sampling-rate auto-compaction-retention"},
	{durations, "grpc-keepalive-min-time grpc-keepalive-interval grpc-keepalive-timeout watch-progress-notify-interval " +
		"downgrade-check-time compaction-sleep-interval warning-apply-duration warning-unary-request-duration " +
		"backend-batch-interval corrupt-check-time compact-hash-check-time raft-read-timeout auto-compaction-retention"},
	{switches, "enable-grpc-gateway enable-pprof strict-reconfig-check pre-vote auto-tls peer-auto-tls client-cert-auth " +
		"peer-client-cert-auth initial-election-tick-advance socket-reuse-port enable-distributed-tracing force-new-cluster"},
	{anyText, "metrics host-whitelist initial-cluster-token data-dir wal-dir backend-bbolt-freelist-type cors key-file " +
		"client-cert-file trusted-ca-file client-crl-file client-cert-allowed-hostname peer-cert-allowed-cn " +
		"peer-cert-allowed-hostname discovery-user distributed-tracing-service-name log-outputs cipher-suites"},
	{[]string{"", "INFO", "warning", "dpanic", "fatal"}, "log-level"},
	{[]string{"", "json", "console"}, "log-format"},
	{[]string{"", "periodic", "revision"}, "auto-compaction-mode"},
	{[]string{"", "TLS1.2", "TLS1.3", "TLS1.1"}, "tls-min-version tls-max-version"},
	{[]string{"", "simple", "simple,a=b", "jwt", "jwt,sign-method=HS256,priv-key=jwt.key,ttl=0,a=b"}, "auth-token"},
	{[]string{"", "InitialCorruptCheck=true", " AllAlpha = T ,", "Other=true"}, "feature-gates"},
	{[]string{"OWN,unix://socket:0", "OWN,unix:///proc/self/cwd/socket", "OWN, http://127.0.0.1:", "OWN,HTTP://[::1]:0?a"},
		"listen-client-urls listen-peer-urls"},
	{[]string{"", "unix://metrics:0", "http://localhost:0"}, "listen-metrics-urls"},
	{[]string{"HTTP://SINK", "https://SINK,http://SINK", "http://SINK,http://SINK", "unix:///a", "http://u:p@SINK#f", "SINK"},
		"advertise-client-urls"},
	{[]string{"default=HTTP://SINK", ",default= http://SINK,", "other=http://SINK"}, "initial-cluster"},
}

// What shows the meaning of a configuration.
var probes = []request{
	{"etcdserverpb.Cluster.MemberList", "", object{}, byGRPC},
	{"etcdserverpb.Maintenance.Status", "", object{}, byGRPC},
	{"etcdserverpb.KV.Txn", "", object{"success": reads(2)}, byGRPC},
	{"etcdserverpb.KV.Txn", "", object{"success": reads(9)}, byGRPC},
	{"etcdserverpb.KV.Put", "", object{"key": []byte("a"), "value": make([]byte, 100)}, byGRPC},
	{"etcdserverpb.Cluster.MemberAdd", "", object{"peerURLs": []string{"unix://none:1"}, "isLearner": true}, byGRPC},
}

func reads(count int) (operations []object) {
	for range count {
		operations = append(operations, object{"request_range": object{"key": []byte("a")}})
	}
	return operations
}

// compareConfiguration returns a difference, unless etcd refuses the configuration or both servers mean the same by it.
func compareConfiguration(binaries pair[string], seed uint64) string {
	g := rand.New(rand.NewPCG(seed, 1))
	var settings []setting
	for len(settings) < 3 {
		choice := pick(g, choices...)
		if flags := strings.Fields(choice.flags); g.IntN(12) < len(flags) {
			settings = append(settings, setting{pick(g, flags...), pick(g, choice.values...)})
		}
	}
	way := pick(g, asFlags, asFlags, asVariables, inFile)
	given := fmt.Sprintf("%q %s", settings, []string{"as flags", "as variables", "in a file"}[way])
	var servers pair[*server]
	for i, binary := range binaries {
		servers[i] = start(binary, withThreads(i, settings), way)
		defer servers[i].stop()
		if serves := servers[i].serves(); !serves && i == 0 {
			return ""
		} else if !serves && isDocumentedRefusal(servers[i].lastWords()) {
			return ""
		} else if !serves {
			return given + "\n  only etcd starts: " + servers[i].lastWords()
		}
	}
	for _, probe := range probes {
		if e, _ := send(servers, probe, pair[string]{}, 250*time.Millisecond); e.differs() && !endsSequence(e) {
			return fmt.Sprintf("%s: %s", given, e)
		}
	}
	return ""
}
