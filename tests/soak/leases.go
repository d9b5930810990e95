// Leases that are kept alive, revoked, or left to expire.
package main

import (
	"context"
	"errors"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
)

var errKeyStays = errors.New("a key has outlived its lease")

func (m *member) leaseKey(ctx context.Context, prefix string, ttl time.Duration) (int64, error) {
	lease, err := m.LeaseGrant(ctx, &pb.LeaseGrantRequest{TTL: int64(ttl.Seconds())})
	if err != nil {
		return 0, err
	}
	return lease.ID, errorOf(m.Put(ctx, &pb.PutRequest{Key: []byte(newName(prefix)), Value: randomBytes(600), Lease: lease.ID}))
}

func (m *member) lacks(ctx context.Context, prefix string) error {
	response, err := m.Range(ctx, &pb.RangeRequest{Key: []byte(prefix), RangeEnd: []byte(prefix + "~"), CountOnly: true})
	if err == nil && response.Count > 0 {
		return errKeyStays
	}
	return err
}

func (m *member) revokedLease(ctx context.Context) error {
	prefix := newName("/revoked/")
	// It outlasts the run, so that a timer that the revocation forgets stays visible.
	id, err := m.leaseKey(ctx, prefix, *duration)
	if err != nil {
		return err
	}
	if _, err = m.LeaseRevoke(ctx, &pb.LeaseRevokeRequest{ID: id}); err != nil {
		return err
	}
	if err = m.lacks(ctx, prefix); err == errKeyStays {
		fail("%s still has the key of the revoked lease %x", m.name, id)
	}
	return err
}

func (m *member) expiringLeases(ctx context.Context) error {
	const ttl = 5 * time.Second
	prefix := newName("/expiring/")
	for range 2 {
		if _, err := m.leaseKey(ctx, prefix, ttl); err != nil {
			return err
		}
	}
	pause(ttl)
	return retry(ctx, func(ctx context.Context) error { return m.lacks(ctx, prefix) })
}

func keptLease(m *member) step {
	var id int64
	var renewals lasting[pb.Lease_LeaseKeepAliveClient]
	open := func(ctx context.Context) (pb.Lease_LeaseKeepAliveClient, error) { return m.LeaseKeepAlive(ctx) }
	renew := func(stream pb.Lease_LeaseKeepAliveClient) error {
		stream.Send(&pb.LeaseKeepAliveRequest{ID: id})
		response, err := stream.Recv()
		if err == nil && response.TTL <= 0 {
			fail("the lease %x has expired, although it was kept alive through %s", id, m.name)
		}
		return err
	}
	return func(ctx context.Context) (err error) {
		if id == 0 {
			id, err = m.leaseKey(ctx, "/kept/", patience)
			return err
		}
		return renewals.use(ctx, open, renew)
	}
}
