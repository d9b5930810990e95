// Three members with TLS, authentication and a continuous backup.
package main

import (
	"context"
	"crypto/tls"
	"fmt"
	"log"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync/atomic"
	"syscall"
	"time"

	"go.etcd.io/etcd/api/v3/authpb"
	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
)

const guestName, password = "guest", "secret"

var commonFlags = []string{
	"--cert-file=member.pem", "--key-file=key.pem", "--trusted-ca-file=ca.pem", "--client-cert-auth",
	"--peer-cert-file=member.pem", "--peer-key-file=key.pem", "--peer-trusted-ca-file=ca.pem", "--peer-client-cert-auth",
	"--enable-v2", "--bcrypt-cost=4",
	// Whatever grows up to a limit must reach it during the warm-up.
	"--auto-compaction-retention=10s", "--backup-retention=20s", "--auth-token-ttl=30",
	"--value-cache-bytes=4000000", "--max-wals=1", "--snapshot-catchup-entries=100",
	// A new leader would look like growth, and the old one would free what it has leaked.
	"--election-timeout=3000", "--heartbeat-interval=300",
}

type member struct {
	// Root's connection, which lasts for the whole run.
	client
	name, data             string
	address, peer, metrics string
	scraped                time.Duration
	writes, reads          stopwatch
	// Nil while the member is allowed to exit.
	process atomic.Pointer[process]
}

type cluster struct {
	folder, backup string
	root, guest    *tls.Config
	// The first leads, and only the last ever restarts.
	members        []*member
	backupVerified bool
}

func (c *cluster) steady() []*member { return c.members[:2] }
func (c *cluster) restless() *member { return c.members[2] }

func (m *member) file(suffix string) string { return filepath.Join(*out, m.name+suffix) }

func startCluster() *cluster {
	c := &cluster{folder: must(os.MkdirTemp("", "soak"))}
	c.backup = filepath.Join(c.folder, "backup")
	check(os.Mkdir(c.backup, 0o700))
	c.root, c.guest = makeCertificates(c.folder, *duration)
	for _, name := range []string{"leader", "follower", "restless"} {
		m := &member{name: name, address: freeAddress(), peer: "https://" + freeAddress(), metrics: "http://" + freeAddress()}
		m.client, m.data = dial(m.address, c.root), filepath.Join(c.folder, name)
		check(os.RemoveAll(m.file(".log")))
		c.members = append(c.members, m)
	}
	for _, m := range c.members {
		c.start(m, "new")
	}
	ctx, cancel := context.WithTimeout(running, time.Minute)
	defer cancel()
	if err := retry(ctx, c.keepLeader); err != nil {
		log.Fatalf("the cluster in %s did not start: %v (%v)", c.folder, context.Cause(ctx), err)
	}
	// Otherwise v3 authentication closes the v2 API. Its guests get all permissions.
	visitor := c.browse(ctx, c.members[0])
	must(0, visitor.call("PUT", "/v2/auth/roles/guest", `{"role":"guest","permissions":{"kv":{"read":["/*"],"write":["/*"]}}}`, nil))
	must(0, visitor.call("PUT", "/v2/auth/users/root", `{"user":"root","password":"`+password+`"}`, nil))
	must(0, visitor.call("PUT", "/v2/auth/enable", "", nil))
	enableAuth(ctx, c.members[0])
	return c
}

func (c *cluster) start(m *member, state string) {
	var peers []string
	for _, it := range c.members {
		peers = append(peers, it.name+"="+it.peer)
	}
	command := exec.Command(*server, append([]string{
		"--name=" + m.name, "--data-dir=" + m.data, "--backup-url=file://" + c.backup,
		"--listen-client-urls=https://" + m.address, "--advertise-client-urls=https://" + m.address,
		"--listen-peer-urls=" + m.peer, "--initial-advertise-peer-urls=" + m.peer, "--listen-metrics-urls=" + m.metrics,
		"--initial-cluster=" + strings.Join(peers, ","), "--initial-cluster-state=" + state,
	}, commonFlags...)...)
	command.Dir = c.folder
	// As a variable, because 0.1.3 would reject the flag.
	command.Env = append(os.Environ(), "ETCD_AUTO_LEADER_TRANSFER=false")
	p := launch(command, m.file(".log"))
	m.process.Store(p)
	go func() {
		<-p.exited
		if m.process.Load() == p {
			fail("%s has exited (%v); see %s", m.name, command.ProcessState, p.log)
		}
	}()
}

func (c *cluster) keepLeader(ctx context.Context) error {
	status, err := c.members[0].Status(ctx, &pb.StatusRequest{})
	if err != nil || status.Leader == status.Header.MemberId {
		return err
	}
	for _, m := range c.members[1:] {
		if _, err = m.MoveLeader(ctx, &pb.MoveLeaderRequest{TargetID: status.Header.MemberId}); err == nil {
			log.Println("took the leadership from", m.name)
			break
		}
	}
	return err
}

func enableAuth(ctx context.Context, m *member) {
	for _, name := range []string{"root", guestName} {
		must(m.RoleAdd(ctx, &pb.AuthRoleAddRequest{Name: name}))
		must(m.UserAdd(ctx, &pb.AuthUserAddRequest{Name: name, Password: password}))
		must(m.UserGrantRole(ctx, &pb.AuthUserGrantRoleRequest{User: name, Role: name}))
	}
	reading := &authpb.Permission{Key: storeStart, RangeEnd: storeEnd}
	must(m.RoleGrantPermission(ctx, &pb.AuthRoleGrantPermissionRequest{Name: guestName, Perm: reading}))
	must(m.AuthEnable(ctx, &pb.AuthEnableRequest{}))
}

func (c *cluster) stop() {
	// The leader is last, so that nobody begins to take over the backup.
	for at := len(c.members) - 1; at >= 0; at-- {
		c.members[at].process.Swap(nil).stop(syscall.SIGKILL)
	}
}

func (c *cluster) verifyBackup() error {
	output, err := exec.Command(*server, "util", "backup", "verify", "file://"+c.backup).CombinedOutput()
	if c.backupVerified = err == nil; err != nil {
		return fmt.Errorf("the backup does not restore (%v): %s", err, output)
	}
	return nil
}
