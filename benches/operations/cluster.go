// The members of one server, and the CPU time that the kernel charges them.
package main

import (
	"crypto/tls"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"time"

	"golang.org/x/sys/unix"
)

const (
	patience = 3 * time.Minute
	// Longer than the interval at which etcd commits its database.
	quietWindow = 110 * time.Millisecond
	// The most CPU time that an idle member takes in such a window.
	quietCPU = 2500 * time.Microsecond
)

type member struct {
	*process
	name, plainURL, secureURL, peerURL string
}

type cluster struct {
	title, binary, folder string
	flags                 []string
	members               []*member
	root, guest           *tls.Config
	hasUsers              bool
	// The rows that have run.
	rows int
}

func newCluster(title, binary, folder string, flags []string) *cluster {
	c := &cluster{title: title, binary: binary, folder: filepath.Join(folder, title), flags: flags}
	check(os.Mkdir(c.folder, 0o700))
	c.root, c.guest = makeCertificates(c.folder, 24*time.Hour)
	return c
}

// add names another member, and does not start it.
func (c *cluster) add() *member {
	m := &member{nil, fmt.Sprint("m", len(c.members)), "http://" + freeAddress(), "https://" + freeAddress(), "http://" + freeAddress()}
	c.members = append(c.members, m)
	return m
}

// start takes the value of --initial-cluster-state.
func (c *cluster) start(m *member, state string) {
	var peers []string
	for _, it := range c.members {
		peers = append(peers, it.name+"="+it.peerURL)
	}
	command := exec.Command(c.binary, slices.Concat([]string{
		"--name=" + m.name, "--data-dir=" + m.name,
		"--initial-cluster=" + strings.Join(peers, ","), "--initial-cluster-state=" + state,
		"--listen-peer-urls=" + m.peerURL, "--initial-advertise-peer-urls=" + m.peerURL,
		"--listen-client-urls=" + m.plainURL + "," + m.secureURL, "--advertise-client-urls=" + m.plainURL,
		"--cert-file=member.pem", "--key-file=key.pem", "--trusted-ca-file=ca.pem", "--client-cert-auth",
	}, c.flags)...)
	command.Dir = c.folder
	m.process = launch(command, filepath.Join(c.folder, m.name+".log"))
}

// form starts a new cluster. Its leader becomes the first member.
func (c *cluster) form(size int) {
	for range size {
		c.add()
	}
	for _, m := range c.members {
		c.start(m, "new")
	}
	for _, m := range c.members {
		expect("whether "+m.name+" has started", m.reaches(patience, func() bool { return page(m.plainURL+"/health") != "" }), true)
	}
	c.leaderFirst()
}

func (c *cluster) leaderFirst() {
	leader := 0
	eventually("a leader", func() bool {
		leader = slices.IndexFunc(c.members, func(m *member) bool { return m.reports("etcd_server_is_leader 1") })
		return leader >= 0
	})
	c.members[0], c.members[leader] = c.members[leader], c.members[0]
}

// reports returns whether the member's metrics have this line.
func (m *member) reports(line string) bool {
	return strings.Contains(page(m.plainURL+"/metrics"), "\n"+line+"\n")
}

func (c *cluster) stop() {
	for _, m := range c.members {
		m.stop(syscall.SIGKILL)
	}
}

// cpu covers all threads, including those that have ended. Unlike /proc/PID/stat, it counts nanoseconds.
func (c *cluster) cpu() (total time.Duration) {
	for _, m := range c.members {
		expect("whether "+m.name+" has exited", m.hasExited(), false)
		var now unix.Timespec
		// The ID that clock_getcpuclockid returns.
		check(unix.ClockGettime(int32(^m.Pid<<3|2), &now))
		total += time.Duration(now.Nano())
	}
	return total
}

// settle waits until the members have been idle for a window, or for at most 20 s.
func (c *cluster) settle() {
	const parts = 10
	var readings []time.Duration
	for end := time.Now().Add(20 * time.Second); time.Now().Before(end); time.Sleep(quietWindow / parts) {
		readings = append(readings, c.cpu())
		if last := len(readings) - 1; last >= parts && readings[last]-readings[last-parts] < quietCPU*time.Duration(len(c.members)) {
			return
		}
	}
}

func eventually(what string, holds func() bool) {
	for end := time.Now().Add(patience); !holds(); time.Sleep(20 * time.Millisecond) {
		if time.Now().After(end) {
			panic("timed out waiting for " + what)
		}
	}
}
