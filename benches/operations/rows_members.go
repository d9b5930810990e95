// Connections, monitoring, idle members, and clusters of several members.
package main

import (
	"context"
	"slices"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	healthpb "google.golang.org/grpc/health/grpc_health_v1"
)

func memberGroups() []group {
	groups := []group{
		{rows: slices.Concat([]row{idle("Stay idle")}, connectionRows(), monitoringRows(), adminRows())},
		{rows: clusterRows(), members: 3},
	}
	for _, it := range []size{{100, 1}, {30_000, 1}} {
		rows := atSizes("Add a learner to %s, start it and promote it", "key", promoting, it)
		groups = append(groups, group{rows: rows})
	}
	return groups
}

// idle is a row whose operation lasts 100 ms.
func idle(name string) row {
	return simple(name, 15, func(*client, int) { time.Sleep(100 * time.Millisecond) })
}

func connectionRows() []row {
	connecting := func(count int) row {
		return simple("Connect, get and close", count, func(c *client, _ int) {
			if c.way.isJSON {
				defer c.web.CloseIdleConnections()
				c.get(c.key(0))
				return
			}
			own := c.connect(c.cluster.members[0])
			defer own.Close()
			expect("keys", len(must(own.Get(c.ctx, string(c.key(0)))).Kvs), 1)
		}).after(withKeys(1, len(smallValue)))
	}
	return []row{connecting(150).also(overJSON, overTLS, certified), connecting(300).by(50).also(overTLS)}
}

func fetching(path string, count int) row {
	return simple("Fetch "+path, count, func(c *client, _ int) { readAll(c.send(c.request(c.ctx, "GET", path, nil))) })
}

func monitoringRows() []row {
	const serving = healthpb.HealthCheckResponse_SERVING
	return []row{
		fetching("/health", 500), fetching("/livez", 500), fetching("/readyz", 500), fetching("/version", 800), fetching("/metrics", 30),
		simple("Check the health over gRPC", 800, func(c *client, _ int) {
			expect("the status", must(healthpb.NewHealthClient(c).Check(c.ctx, &healthpb.HealthCheckRequest{})).Status, serving)
		}),
		simple("List the health over gRPC", 800, func(c *client, _ int) {
			expect("the status", must(healthpb.NewHealthClient(c).List(c.ctx, &healthpb.HealthListRequest{})).Statuses[""].GetStatus(), serving)
		}),
		simple("Watch the health of an unknown service", 600, func(c *client, _ int) {
			ctx, cancel := context.WithCancel(c.ctx)
			defer cancel()
			stream := must(healthpb.NewHealthClient(c).Watch(ctx, &healthpb.HealthCheckRequest{Service: "unknown"}))
			expect("the status", must(stream.Recv()).Status, healthpb.HealthCheckResponse_SERVICE_UNKNOWN)
		}),
		simple("Ask for the status", 600, func(c *client, _ int) { must(c.Status(c.ctx, &pb.StatusRequest{})) }).also(overJSON),
		simple("Count the requests of one millisecond", 100, func(c *client, _ int) {
			c.invoke("/etchedpb.Insight/Activity", `{"grouping": {}, "window_ms": 1}`)
		}).etchedOnly(),
	}
}

func adminRows() []row {
	members := func(name string, isLinearizable bool) row {
		return simple(name, 600, func(c *client, _ int) {
			expect("members", len(must(c.MemberList(c.ctx, &pb.MemberListRequest{Linearizable: isLinearizable})).Members), 1)
		})
	}
	downgrade := func(c *client, action pb.DowngradeRequest_DowngradeAction) {
		must(c.Downgrade(c.ctx, &pb.DowngradeRequest{Action: action, Version: "3.6"}))
	}
	return []row{
		members("List the members", false).also(overJSON),
		members("List the members linearizably", true),
		simple("List the alarms", 300, func(c *client, _ int) { expect("alarms", len(must(c.Alarm(c.ctx, &pb.AlarmRequest{})).Alarms), 0) }),
		simple("Raise and clear both alarms", 50, func(c *client, _ int) {
			for _, alarm := range []pb.AlarmType{pb.AlarmType_NOSPACE, pb.AlarmType_CORRUPT} {
				must(c.Alarm(c.ctx, &pb.AlarmRequest{Action: pb.AlarmRequest_ACTIVATE, MemberID: 1, Alarm: alarm}))
				must(c.Alarm(c.ctx, &pb.AlarmRequest{Action: pb.AlarmRequest_DEACTIVATE, MemberID: 1, Alarm: alarm}))
			}
		}),
		simple("Add, update and remove a learner", 30, func(c *client, _ int) {
			id := must(c.MemberAdd(c.ctx, &pb.MemberAddRequest{PeerURLs: []string{"http://" + freeAddress()}, IsLearner: true})).Member.ID
			must(c.MemberUpdate(c.ctx, &pb.MemberUpdateRequest{ID: id, PeerURLs: []string{"http://" + freeAddress()}}))
			expect("members", len(must(c.MemberRemove(c.ctx, &pb.MemberRemoveRequest{ID: id})).Members), 1)
		}),
		simple("Validate a downgrade", 300, func(c *client, _ int) { downgrade(c, pb.DowngradeRequest_VALIDATE) }),
		simple("Enable and cancel a downgrade", 10, func(c *client, _ int) {
			downgrade(c, pb.DowngradeRequest_ENABLE)
			downgrade(c, pb.DowngradeRequest_CANCEL)
		}),
	}
}

// toFollower is a preparation that moves the client's only connection to the last member.
func toFollower(c *client) {
	own := c.connect(c.cluster.members[len(c.cluster.members)-1])
	c.finally(func() { own.Close() })
	c.connections[0] = own.ActiveConnection()
	c.revision()
}

func clusterRows() []row {
	return []row{
		idle("Stay idle with three members"),
		putRow("Put with three members", 300),
		putRow("Put with three members", 10_000).by(1000),
		putRow("Put at a follower", 300).after(toFollower),
		getRow("Get with three members", 500),
		getRow("Get with three members", 10_000).by(1000),
		getRow("Get at a follower", 500).after(toFollower),
		keepingAlive("Send keep-alives with three members", 500, 1),
		keepingAlive("Send keep-alives to a follower", 500, 1).after(toFollower),
		prepared("Move the leadership", 6, func(c *client) operation {
			var ids []uint64
			c.connections = nil
			for _, m := range c.cluster.members {
				own := c.connect(m)
				c.finally(func() { own.Close() })
				c.connections, ids = append(c.connections, own.ActiveConnection()), append(ids, must(own.Status(c.ctx, m.plainURL)).Header.MemberId)
			}
			all := c.connections
			c.finally(c.cluster.leaderFirst)
			return func(number int) {
				c.connections = all[number%len(all):][:1]
				// The last leader may have responded before this one knew of its election.
				c.revision()
				must(c.MoveLeader(c.ctx, &pb.MoveLeaderRequest{TargetID: ids[(number+1)%len(ids)]}))
			}
		}),
	}
}

// promoting includes the CPU time of the new member.
func promoting(name string, count, keys int) row {
	return simple(name, count, func(c *client, _ int) {
		learner := c.cluster.add()
		id := must(c.MemberAdd(c.ctx, &pb.MemberAddRequest{PeerURLs: []string{learner.peerURL}, IsLearner: true})).Member.ID
		c.cluster.start(learner, "existing")
		expect("whether the learner serves", learner.reaches(patience, func() bool { return page(learner.plainURL+"/version") != "" }), true)
		eventually("the promotion", func() bool {
			_, err := c.MemberPromote(c.ctx, &pb.MemberPromoteRequest{ID: id})
			return err == nil
		})
	}).after(withKeys(keys, len(smallValue)))
}
