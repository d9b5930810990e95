// What can be slow.
package main

import (
	"fmt"
	"os/exec"
	"syscall"
	"time"
)

type condition struct {
	name   string
	places []string
	// What operators set for it.
	flags []string
	// Begins it on one member, for as long as that runs.
	inflict func(*cluster, *member)
}

var everywhere = []string{"leader", "follower", "all"}

const distantClient = "client"

var conditions = []condition{
	{"disk", everywhere, []string{"--heartbeat-interval=500", "--election-timeout=5000"}, slowDisk},
	{"cpu", everywhere, nil, starve},
	{"distance", everywhere, nil, links("distance", 200)},
	{"bandwidth", everywhere, nil, links("bandwidth", 100_000_000/8)},
	{"cut", []string{"follower"}, nil, func(c *cluster, m *member) { c.setLink("cuts", c.members[0].number, m.number, 1) }},
	{distantClient, []string{"all"}, nil, func(c *cluster, m *member) { c.setLink("distance", clients, m.number, 100) }},
}

// slowDisk delays each fsync by two seconds. A preloaded library would miss those of Go.
func slowDisk(c *cluster, m *member) {
	c.help(exec.Command(*strace, "-f", "-qq", "-o/dev/null", "-etrace=fsync,fdatasync",
		"-einject=fsync,fdatasync:delay_enter=2000000", fmt.Sprint("-p", m.Pid)))
}

// starve stops a member for 90 % of the time. The periods differ, so that the members do not run in step.
func starve(_ *cluster, m *member) {
	slice := time.Duration(20+m.number) * time.Millisecond
	go func() {
		for m.Signal(syscall.SIGSTOP) == nil {
			time.Sleep(9 * slice)
			m.Signal(syscall.SIGCONT)
			time.Sleep(slice)
		}
	}()
}

func links(what string, value int) func(*cluster, *member) {
	return func(c *cluster, m *member) {
		for _, other := range c.members {
			c.setLink(what, m.number, other.number, value)
		}
	}
}
