// The clients of the cases in this folder. See `run`.
package main

import (
	"crypto/tls"
	"crypto/x509"
	"flag"
	"os"
	"strings"
	"sync"
	"sync/atomic"

	clientv3 "go.etcd.io/etcd/client/v3"
	"go.uber.org/zap"
)

var (
	endpoints = flag.String("endpoints", "", "the URLs of the members, or of a kube-apiserver")
	cacert    = flag.String("cacert", "", "the authority, for TLS")
	cert      = flag.String("cert", "", "the user's certificate")
	key       = flag.String("key", "", "its key")
	prefix    = flag.String("prefix", "", "the prefix of the keys")
	prefixes  = flag.Int("prefixes", 1, "the number of numbered prefixes")
	count     = flag.Int("count", 0, "the number of keys or puts")
	size      = flag.Int("size", 0, "the bytes of a value")
	kind      = flag.String("kind", "", "the kind of flood")
	duration  = flag.Duration("duration", 0, "its length")
)

var tasks = map[string]func(){
	"fill": fill, "digest": digest, "quotas": setQuotas, "puts": putInTurn,
	"bystander": storeBystander, "flood": storeFlood,
	"kube-fill": kubeFill, "kube-bystander": kubeBystander, "kube-flood": kubeFlood,
}

func main() {
	flag.Parse()
	tasks[flag.Arg(0)]()
}

func credentials() *tls.Config {
	if *cacert == "" {
		return nil
	}
	trusted := x509.NewCertPool()
	trusted.AppendCertsFromPEM(must(os.ReadFile(*cacert)))
	return &tls.Config{RootCAs: trusted, Certificates: []tls.Certificate{must(tls.LoadX509KeyPair(*cert, *key))}}
}

// connect returns a client for each member. None of them repeats a failed request, which would hide the failure.
func connect() (clients []*clientv3.Client) {
	for url := range strings.SplitSeq(*endpoints, ",") {
		config := clientv3.Config{Endpoints: []string{url}, TLS: credentials(), Logger: zap.NewNop(), MaxUnaryRetries: 1}
		clients = append(clients, must(clientv3.New(config)))
	}
	return
}

// inParallel calls `step` once for each number below `steps`.
func inParallel(workers, steps int, step func(number int)) {
	var next atomic.Int64
	var running sync.WaitGroup
	for range workers {
		running.Go(func() {
			for number := int(next.Add(1)) - 1; number < steps; number = int(next.Add(1)) - 1 {
				step(number)
			}
		})
	}
	running.Wait()
}
