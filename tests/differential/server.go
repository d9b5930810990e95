package main

import (
	"bytes"
	"fmt"
	"net"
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
	process     *process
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

// withThreads passes ETCD_CONNECTION_THREADS on to Etched, the second of a pair. It becomes a setting, because the
// servers get an empty environment, and ignore variables beside a configuration file.
func withThreads(side int, settings []setting) []setting {
	if threads := os.Getenv("ETCD_CONNECTION_THREADS"); threads != "" && side == 1 {
		return append([]setting{{"connection-threads", threads}}, settings...)
	}
	return settings
}

// start runs a binary. Both servers advertise the same URLs, so they have the same ids.
func start(binary string, settings []setting, way int) *server {
	s := &server{folder: must(os.MkdirTemp("", "differential")), url: "http://" + freeAddress()}
	all := map[string]string{
		"data-dir": "data", "listen-client-urls": s.url, "listen-peer-urls": "http://" + freeAddress(),
		"advertise-client-urls": "http://" + sink, "initial-advertise-peer-urls": "http://" + sink,
		"initial-cluster": "default=http://" + sink, "distributed-tracing-address": sink,
		"heartbeat-interval": "20", "election-timeout": "200", "unsafe-no-fsync": "true",
	}
	for _, it := range settings {
		all[it.name] = strings.NewReplacer("SINK", sink, "OWN", all[it.name]).Replace(it.value)
	}
	command := exec.Command(binary)
	command.Dir, command.Env = s.folder, []string{}
	var file bytes.Buffer
	for name, value := range all {
		switch way {
		case asFlags:
			command.Args = append(command.Args, "--"+name+"="+value)
		case asVariables:
			command.Env = append(command.Env, "ETCD_"+strings.ToUpper(strings.ReplaceAll(name, "-", "_"))+"="+value)
		case inFile:
			fmt.Fprintf(&file, "%s: %s\n", name, value)
			command.Args = []string{binary, "--config-file=etcd.yml"}
		}
	}
	must(0, os.WriteFile(filepath.Join(s.folder, "etcd.yml"), file.Bytes(), 0o600))
	must(0, os.WriteFile(filepath.Join(s.folder, "jwt.key"), []byte("a shared secret that signs the tokens"), 0o600))
	s.process = launch(command, filepath.Join(s.folder, "output"))
	plain := grpc.WithTransportCredentials(insecure.NewCredentials())
	s.connection = must(grpc.NewClient(strings.TrimPrefix(s.url, "http://"), plain))
	return s
}

// serves waits until the server is ready, or has ended.
func (s *server) serves() bool {
	return s.process.reaches(10*time.Second, func() bool {
		return strings.Contains(page(s.url+"/version"), `"etcdcluster":"3.`)
	})
}

// lastWords is the end of what the server has printed.
func (s *server) lastWords() string {
	lines := strings.Split(strings.TrimSpace(s.process.output()), "\n")
	return lines[len(lines)-1]
}

func (s *server) stop() {
	s.connection.Close()
	s.process.stop(syscall.SIGKILL)
	os.RemoveAll(s.folder)
}
