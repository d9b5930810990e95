// Who does what, and how often.
package main

import "time"

func startLoad(c *cluster, s *store) *activities {
	const second = time.Second
	all := &activities{}
	// About 1 MB/s, at which the log's segments and the backup's bases turn over once a minute.
	all.every(second/2, "rewrite", s.rewrite(c.steady()))
	all.every(30*second, "restart, kill or replace", c.unsettle(s))
	all.every(10*second, "keep the leader", c.keepLeader)
	all.every(5*second, "restless: lasting watch", lastingWatch(c.restless(), true))
	// On one member only, so that the plots show what it costs.
	all.every(4*second, "follower: frozen watch", c.frozenWatch(c.members[1]))
	for _, m := range c.steady() {
		every := func(period time.Duration, name string, do step) { all.every(period, m.name+": "+name, do) }
		every(60*second, "verify", s.verify(m))
		every(3*second, "probe", m.probe)
		every(5*second, "lasting watch", lastingWatch(m, false))
		every(*churn, "brief watches", briefWatches(m))
		every(2*second, "kept lease", keptLease(m))
		every(*churn, "revoked lease", m.revokedLease)
		every(*churn, "expiring leases", m.expiringLeases)
		every(*churn, "gRPC visit", c.visitGRPC(m))
		every(*churn, "JSON visit", c.visitJSON(m))
		every(*churn, "v2 visit", c.visitV2(m))
		// The first clients give up before the member's time limits, and the second outlast them.
		every(40*second, "short stalls", c.stall(m, 10*second))
		every(80*second, "long stalls", c.stall(m, 78*second))
	}
	return all
}
