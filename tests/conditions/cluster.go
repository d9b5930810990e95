// Three members whose links pass through the proxies of `etched-sim chaos`.
package main

import (
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"time"
)

// The number by which the proxies know this program.
const clients = 9

type member struct {
	*process
	number int
	// Its client port, and the proxy in front of it.
	address, proxy string
}

type cluster struct {
	folder string
	// The first is the initial leader.
	members  []*member
	helpers  []*process
	commands io.Writer
}

func startCluster(server, folder string, flags []string) *cluster {
	check(os.MkdirAll(folder, 0o700))
	proxies := exec.Command(*simulator, "links")
	c := &cluster{folder: folder, commands: must(proxies.StdinPipe())}
	c.help(proxies)
	c.tell("process", clients, os.Getpid())
	fronts := []any{freeAddress(), freeAddress(), freeAddress()}
	for number, front := range fronts {
		m, peer := &member{number: number, address: freeAddress(), proxy: freeAddress()}, freeAddress()
		name := fmt.Sprint("m", number)
		c.tell("proxy", number, front, peer)
		c.tell("proxy", number, m.proxy, m.address)
		m.process = launch(exec.Command(server, append([]string{
			"--name=" + name, "--data-dir=" + filepath.Join(folder, "data", name),
			"--listen-client-urls=http://" + m.address, "--advertise-client-urls=http://" + m.address,
			"--listen-peer-urls=http://" + peer, fmt.Sprint("--initial-advertise-peer-urls=http://", front),
			fmt.Sprintf("--initial-cluster=m0=http://%s,m1=http://%s,m2=http://%s", fronts...),
		}, flags...)...), filepath.Join(folder, name+".log"))
		c.tell("process", number, m.Pid)
		c.members = append(c.members, m)
	}
	for _, m := range c.members {
		if !m.reaches(time.Minute, func() bool { return page("http://"+m.address+"/health") != "" }) {
			panic("a member did not start; see " + m.log)
		}
	}
	// Both servers raise the version of a new cluster shortly after its first election.
	time.Sleep(time.Second)
	leader := slices.IndexFunc(c.members, func(m *member) bool {
		return strings.Contains(page("http://"+m.address+"/metrics"), "\netcd_server_is_leader 1")
	})
	c.members[0], c.members[leader] = c.members[leader], c.members[0]
	return c
}

func (c *cluster) help(command *exec.Cmd) {
	c.helpers = append(c.helpers, launch(command, filepath.Join(c.folder, "helpers.log")))
}

func (c *cluster) tell(words ...any) { must(fmt.Fprintln(c.commands, words...)) }

func (c *cluster) setLink(what string, a, b, value int) {
	c.tell(what, a, b, value)
	c.tell(what, b, a, value)
}

// stop keeps the logs. It panics if a process has ended early, because the condition would then not have held.
func (c *cluster) stop() {
	all := slices.Clone(c.helpers)
	for _, m := range c.members {
		all = append(all, m.process)
	}
	for _, p := range all {
		if p.hasExited() {
			panic("a process has exited; see " + p.log)
		}
	}
	for _, p := range all {
		p.stop(syscall.SIGKILL)
	}
	check(os.RemoveAll(filepath.Join(c.folder, "data")))
}
