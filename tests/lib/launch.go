// Starts members for the Go tests. programs.py copies this file next to their sources.
package main

import (
	"fmt"
	"io"
	"math/rand"
	"net"
	"net/http"
	"os"
	"os/exec"
	"sync/atomic"
	"syscall"
	"time"
)

func check(err error) {
	if err != nil {
		panic(err)
	}
}

func must[T any](value T, err error) T {
	check(err)
	return value
}

var ports, portsTried = rand.Perm(20000), atomic.Int32{}

// freeAddress stays below the ports that the system gives to clients, so that none is taken while its member restarts.
func freeAddress() string {
	for {
		address := fmt.Sprint("127.0.0.1:", 10000+ports[int(portsTried.Add(1))%len(ports)])
		if listener, err := net.Listen("tcp", address); err == nil {
			listener.Close()
			return address
		}
	}
}

// A process is a member that ends with this program at the latest.
type process struct {
	*os.Process
	log    string
	exited chan struct{}
}

func launch(command *exec.Cmd, log string) *process {
	file := must(os.OpenFile(log, os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o600))
	defer file.Close()
	command.Stdout, command.Stderr = file, file
	command.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
	check(command.Start())
	p := &process{command.Process, log, make(chan struct{})}
	go func() {
		command.Wait()
		close(p.exited)
	}()
	return p
}

func (p *process) stop(signal syscall.Signal) {
	if p != nil {
		p.Signal(signal)
		<-p.exited
	}
}

func (p *process) hasExited() bool {
	select {
	case <-p.exited:
		return true
	default:
		return false
	}
}

func (p *process) output() string { return string(must(os.ReadFile(p.log))) }

// reaches reports whether a condition holds before the process exits or the time is up.
func (p *process) reaches(patience time.Duration, holds func() bool) bool {
	for end := time.Now().Add(patience); !p.hasExited() && time.Now().Before(end); time.Sleep(10 * time.Millisecond) {
		if holds() {
			return true
		}
	}
	return false
}

// page returns the body at a URL, or nothing unless its status is 200.
func page(url string) string {
	response, err := (&http.Client{Timeout: 2 * time.Second}).Get(url)
	if err != nil {
		return ""
	}
	defer response.Body.Close()
	body, _ := io.ReadAll(response.Body)
	if response.StatusCode != http.StatusOK {
		return ""
	}
	return string(body)
}
