// Leases, and the locks and elections that build on them.
package main

import (
	"slices"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	electionpb "go.etcd.io/etcd/server/v3/etcdserver/api/v3election/v3electionpb"
	"go.etcd.io/etcd/server/v3/etcdserver/api/v3lock/v3lockpb"
)

func leaseGroups() []group {
	return []group{{rows: slices.Concat(leaseListRows(), leaseRows(), leasedKeyRows())}, {rows: coordinationRows()}}
}

func (c *client) revoke(lease int64) { must(c.LeaseRevoke(c.ctx, &pb.LeaseRevokeRequest{ID: lease})) }

// leases grants some that last until the row ends.
func (c *client) leases(count int) []int64 {
	ids := make([]int64, count)
	inParallel(200, count, func(at int) { ids[at] = c.grant() })
	c.finally(func() { inParallel(200, count, func(at int) { c.revoke(ids[at]) }) })
	return ids
}

// keepingAlive gives each of its clients a stream and a lease.
func keepingAlive(name string, count, clients int) row {
	return prepared(name, count, func(c *client) operation {
		free := make(chan func(), scaled(clients))
		for _, lease := range c.leases(cap(free)) {
			stream := must(c.LeaseKeepAlive(c.ctx))
			free <- func() {
				check(stream.Send(&pb.LeaseKeepAliveRequest{ID: lease}))
				expect("the TTL", must(stream.Recv()).TTL, longTTL)
			}
		}
		return func(int) {
			renew := <-free
			defer func() { free <- renew }()
			renew()
		}
	})
}

// These rows come first, so that the store has no other leases.
func leaseListRows() []row {
	return atSizes("List %s", "lease", func(name string, count, leases int) row {
		return simple(name, count, func(c *client, _ int) {
			expect("leases", len(must(c.LeaseLeases(c.ctx, &pb.LeaseLeasesRequest{})).Leases), leases)
		}).after(func(c *client) { c.leases(leases) })
	}, size{10, 600}, size{3000, 60})
}

func leaseRows() []row {
	grantAndRevoke := func(c *client, _ int) { c.revoke(c.grant()) }
	return []row{
		simple("Grant and revoke a lease", 200, grantAndRevoke).everyWay(),
		simple("Grant and revoke a lease", 3000, grantAndRevoke).by(100),
		simple("Grant and revoke a lease with a chosen ID", 200, func(c *client, number int) {
			c.revoke(must(c.LeaseGrant(c.ctx, &pb.LeaseGrantRequest{ID: int64(number + 1), TTL: longTTL})).ID)
		}),
		keepingAlive("Send keep-alives one at a time", 1000, 1).everyWay(),
		keepingAlive("Send keep-alives", 10_000, 100).by(100),
		prepared("Ask for the TTL of a lease", 600, func(c *client) operation {
			request := &pb.LeaseTimeToLiveRequest{ID: c.leases(1)[0]}
			return func(int) { expect("the TTL", must(c.LeaseTimeToLive(c.ctx, request)).GrantedTTL, longTTL) }
		}).also(overJSON),
		prepared("Let 400 leases with a key each expire", 1, func(c *client) operation {
			stream, leases := c.watch(c.ctx, prefixWatch(c.prefix)), scaled(400)
			return func(int) {
				inParallel(50, leases, func(at int) {
					lease := must(c.LeaseGrant(c.ctx, &pb.LeaseGrantRequest{TTL: 2})).ID
					must(c.Put(c.ctx, &pb.PutRequest{Key: c.key(at), Lease: lease}))
				})
				stream.awaitEvents(2 * leases)
			}
		}),
	}
}

func leasedKeyRows() []row {
	listing := func(name string, count, keys int) row {
		return prepared(name, count, func(c *client) operation {
			request := &pb.LeaseTimeToLiveRequest{ID: c.leases(1)[0], Keys: true}
			c.putAll(c.prefix, keys, len(smallValue), request.ID)
			return func(int) { expect("keys", len(must(c.LeaseTimeToLive(c.ctx, request)).Keys), keys) }
		})
	}
	listingWithToken := func(name string, count, keys int) row { return listing(name, count, keys).only(withToken) }
	revoking := func(name string, count, keys int) row {
		return prepared(name, count, func(c *client) operation {
			leases := make([]int64, c.count)
			inParallel(32, c.count, func(at int) {
				leases[at] = c.grant()
				c.putAll(c.folder(at), keys, len(smallValue), leases[at])
			})
			return func(number int) { c.revoke(leases[number]) }
		})
	}
	return slices.Concat(
		atSizes("List the keys of a lease with %s", "key", listing, size{10, 600}, size{10_000, 30}),
		// For each of a user's puts, etcd checks all keys of the lease. It times out before it has 10,000.
		atSizes("List the keys of a lease with %s", "key", listingWithToken, size{10, 600}, size{2000, 60}),
		atSizes("Revoke a lease with %s", "key", revoking, size{10, 200}, size{10_000, 1}),
	)
}

func coordinationRows() []row {
	lock := func(c *client, lease int64) {
		key := must(c.Lock(c.ctx, &v3lockpb.LockRequest{Name: c.key(0), Lease: lease})).Key
		must(c.Unlock(c.ctx, &v3lockpb.UnlockRequest{Key: key}))
	}
	campaign := func(c *client, lease int64) *electionpb.LeaderKey {
		return must(c.Campaign(c.ctx, &electionpb.CampaignRequest{Name: c.key(0), Lease: lease, Value: smallValue})).Leader
	}
	elect := func(c *client, lease int64) {
		must(c.Resign(c.ctx, &electionpb.ResignRequest{Leader: campaign(c, lease)}))
	}
	// Each operation has a lease of its own.
	contending := func(name string, count int, take func(c *client, lease int64)) row {
		return prepared(name, count, func(c *client) operation {
			leases := c.leases(c.count)
			return func(number int) { take(c, leases[number]) }
		})
	}
	return slices.Concat([]row{
		contending("Lock and unlock", 150, lock).also(overJSON),
		contending("Lock and unlock", 400, lock).by(200),
		contending("Campaign and resign", 150, elect),
		contending("Campaign and resign", 400, elect).by(200),
		prepared("Ask for the leader of an election", 500, func(c *client) operation {
			campaign(c, c.leases(1)[0])
			return func(int) { must(c.Leader(c.ctx, &electionpb.LeaderRequest{Name: c.key(0)})) }
		}),
	}, atSizes("Proclaim to %s", "observer", func(name string, count, observers int) row {
		return prepared(name, count, func(c *client) operation {
			leader := campaign(c, c.leases(1)[0])
			streams := times(observers, func(int) electionpb.Election_ObserveClient {
				stream := must(c.Observe(c.ctx, &electionpb.LeaderRequest{Name: c.key(0)}))
				must(stream.Recv())
				return stream
			})
			return func(number int) {
				must(c.Proclaim(c.ctx, &electionpb.ProclaimRequest{Leader: leader, Value: c.key(number)}))
				for _, stream := range streams {
					// An observer may see a value twice.
					for !slices.Equal(must(stream.Recv()).Kv.Value, c.key(number)) {
					}
				}
			}
		})
	}, size{1, 200}, size{200, 30}))
}
