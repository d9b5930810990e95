// Package testserver stands in for the package of the same name in k8s.io/apiserver: its tests get a
// process of the program that SERVER_UNDER_TEST names instead of an embedded etcd.
package testserver

import (
	"fmt"
	"net/url"
	"os"
	"os/exec"
	"path/filepath"
	"syscall"
	"testing"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
	"go.etcd.io/etcd/client/v3/kubernetes"
	"go.etcd.io/etcd/server/v3/embed"
	storagetesting "k8s.io/apiserver/pkg/storage/testing"
)

// How long a server may take until it is healthy.
const patience = 30 * time.Second

// NewTestConfig is what tests change before they start a server.
func NewTestConfig(t testing.TB) *embed.Config {
	config := embed.NewConfig()
	config.Dir = filepath.Join(t.TempDir(), "data")
	client, peer := url.URL{Scheme: "http", Host: freeAddress()}, url.URL{Scheme: "http", Host: freeAddress()}
	config.ListenClientUrls, config.AdvertiseClientUrls = []url.URL{client}, []url.URL{client}
	config.ListenPeerUrls, config.AdvertisePeerUrls = []url.URL{peer}, []url.URL{peer}
	config.InitialCluster = config.InitialClusterFromName(config.Name)
	return config
}

// RunEtcd starts a server that ends with the test, and returns a client of it.
func RunEtcd(t testing.TB, config *embed.Config) *kubernetes.Client {
	t.Helper()
	if config == nil {
		config = NewTestConfig(t)
	}
	server := launch(command(config), filepath.Join(t.TempDir(), "log"))
	t.Cleanup(func() { server.stop(syscall.SIGKILL) })
	endpoint := config.AdvertiseClientUrls[0].String()
	if !server.reaches(patience, func() bool { return page(endpoint+"/health") != "" }) {
		t.Fatalf("the server is not healthy; it said:\n%s", server.output())
	}
	client, err := kubernetes.New(clientv3.Config{Endpoints: []string{endpoint}, DialTimeout: patience})
	if err != nil {
		t.Fatal(err)
	}
	recorder := storagetesting.NewKubernetesRecorder(client.Kubernetes)
	client.KV = storagetesting.NewKVRecorder(client.KV, recorder)
	client.Kubernetes = recorder
	return client
}

func command(config *embed.Config) *exec.Cmd {
	return exec.Command(os.Getenv("SERVER_UNDER_TEST"),
		"--data-dir", config.Dir,
		"--listen-client-urls", config.ListenClientUrls[0].String(),
		"--advertise-client-urls", config.AdvertiseClientUrls[0].String(),
		"--listen-peer-urls", config.ListenPeerUrls[0].String(),
		"--initial-advertise-peer-urls", config.AdvertisePeerUrls[0].String(),
		"--initial-cluster", config.InitialCluster,
		"--max-request-bytes", fmt.Sprint(config.MaxRequestBytes),
		"--watch-progress-notify-interval", config.WatchProgressNotifyInterval.String(),
	)
}
