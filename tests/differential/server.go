package main

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"
)

// A setting is a flag without its dashes, and its value.
type setting struct{ name, value string }

// The ways in which a server gets its settings.
const (
	asFlags = iota
	asVariables
	inFile
)

// A server is one member in a folder of its own.
type server struct {
	folder, url string
	process     *exec.Cmd
	ended       chan struct{}
	connection  *grpc.ClientConn
}

// A sink takes connections and closes them. Every address that a server may dial leads here.
var sink = func() string {
	listener := must(net.Listen("tcp", "127.0.0.1:0"))
	go func() {
		for {
			must(listener.Accept()).Close()
		}
	}()
	return listener.Addr().String()
}()

func freeURL() string {
	listener := must(net.Listen("tcp", "127.0.0.1:0"))
	defer listener.Close()
	return "http://" + listener.Addr().String()
}

// start runs a binary. Both servers advertise the same URLs, so they have the same ids.
func start(binary string, settings []setting, way int) *server {
	s := &server{folder: must(os.MkdirTemp("", "differential")), url: freeURL(), ended: make(chan struct{})}
	all := map[string]string{
		"data-dir": "data", "listen-client-urls": s.url, "listen-peer-urls": freeURL(),
		"advertise-client-urls": "http://" + sink, "initial-advertise-peer-urls": "http://" + sink,
		"initial-cluster": "default=http://" + sink, "distributed-tracing-address": sink,
		"heartbeat-interval": "20", "election-timeout": "200", "unsafe-no-fsync": "true",
	}
	for _, it := range settings {
		all[it.name] = strings.NewReplacer("SINK", sink, "OWN", all[it.name]).Replace(it.value)
	}
	s.process = exec.Command(binary)
	s.process.Dir, s.process.Env = s.folder, []string{}
	var file bytes.Buffer
	for name, value := range all {
		switch way {
		case asFlags:
			s.process.Args = append(s.process.Args, "--"+name+"="+value)
		case asVariables:
			s.process.Env = append(s.process.Env, "ETCD_"+strings.ToUpper(strings.ReplaceAll(name, "-", "_"))+"="+value)
		case inFile:
			fmt.Fprintf(&file, "%s: %s\n", name, value)
			s.process.Args = []string{binary, "--config-file=etcd.yml"}
		}
	}
	must(0, os.WriteFile(filepath.Join(s.folder, "etcd.yml"), file.Bytes(), 0o600))
	log := must(os.Create(filepath.Join(s.folder, "output")))
	defer log.Close()
	s.process.Stdout, s.process.Stderr = log, log
	s.process.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
	must(0, s.process.Start())
	go func() {
		s.process.Wait()
		close(s.ended)
	}()
	plain := grpc.WithTransportCredentials(insecure.NewCredentials())
	s.connection = must(grpc.NewClient(strings.TrimPrefix(s.url, "http://"), plain))
	return s
}

// serves waits until the server is ready, or has ended.
func (s *server) serves() bool {
	for limit := time.Now().Add(10 * time.Second); time.Now().Before(limit); {
		select {
		case <-s.ended:
			return false
		case <-time.After(20 * time.Millisecond):
		}
		ctx, cancel := context.WithTimeout(context.Background(), time.Second)
		response, err := http.DefaultClient.Do(must(http.NewRequestWithContext(ctx, "GET", s.url+"/version", nil)))
		var page []byte
		if err == nil {
			page, _ = io.ReadAll(response.Body)
			response.Body.Close()
		}
		cancel()
		if bytes.Contains(page, []byte(`"etcdcluster":"3.`)) {
			return true
		}
	}
	return false
}

// lastWords is the end of what the server has printed.
func (s *server) lastWords() string {
	lines := strings.Split(strings.TrimSpace(string(must(os.ReadFile(filepath.Join(s.folder, "output"))))), "\n")
	return lines[len(lines)-1]
}

func (s *server) stop() {
	s.connection.Close()
	s.process.Process.Kill()
	<-s.ended
	os.RemoveAll(s.folder)
}
