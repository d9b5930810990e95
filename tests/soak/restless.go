// The member that is restarted, killed and replaced in turn.
package main

import (
	"context"
	"os"
	"slices"
	"syscall"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
)

func (c *cluster) unsettle(s *store) step {
	m, turn := c.restless(), 0
	return func(ctx context.Context) error {
		switch turn++; turn % 3 {
		case 1:
			retire(ctx, m, func(p *process) { p.Signal(syscall.SIGTERM) })
		case 2:
			retire(ctx, m, func(p *process) { p.Kill() })
		default:
			retire(ctx, m, func(*process) { c.setMembership(ctx, m, false) })
			check(os.RemoveAll(m.data))
			// A new URL shows what the others keep for each address.
			m.peer = "https://" + freeAddress()
			c.setMembership(ctx, m, true)
		}
		if pause(2 * time.Second) {
			c.start(m, "existing")
		}
		return retry(ctx, s.verify(m))
	}
}

// retire waits for the exit that `cause` must bring about.
func retire(ctx context.Context, m *member, cause func(*process)) {
	p := m.process.Swap(nil)
	cause(p)
	select {
	case <-p.exited:
	case <-ctx.Done():
		fail("%s did not exit; see %s", m.name, p.log)
		p.stop(syscall.SIGKILL)
	}
}

// setMembership looks before each attempt, because one that timed out may have taken effect.
func (c *cluster) setMembership(ctx context.Context, m *member, belongs bool) {
	leader := c.members[0]
	err := retry(ctx, func(ctx context.Context) error {
		list, err := leader.MemberList(ctx, &pb.MemberListRequest{Linearizable: true})
		if err != nil {
			return err
		}
		at := slices.IndexFunc(list.Members, func(it *pb.Member) bool { return it.PeerURLs[0] == m.peer })
		if belongs && at < 0 {
			_, err = leader.MemberAdd(ctx, &pb.MemberAddRequest{PeerURLs: []string{m.peer}})
		} else if !belongs && at >= 0 {
			_, err = leader.MemberRemove(ctx, &pb.MemberRemoveRequest{ID: list.Members[at].ID})
		}
		return err
	})
	if err != nil {
		fail("cannot replace %s: %v", m.name, err)
	}
}
