package main

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/pem"
	"fmt"
	"math/big"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
	"go.uber.org/zap"
)

// A member is one data directory with its ports, and the process that runs on it.
type member struct {
	name, dir             string
	client, peer, metrics string
	*process
}

// A cluster has mutual TLS on all ports but those for metrics.
type cluster struct {
	folder  string
	members []*member
	ca      *x509.Certificate
	caKey   *ecdsa.PrivateKey
}

func newCluster(size int) *cluster {
	c := &cluster{folder: must(os.MkdirTemp("", "takeover-"))}
	c.ca, c.caKey = c.certify("ca")
	for _, name := range []string{"member", "root", "app"} {
		c.certify(name)
	}
	for i := range size {
		c.members = append(c.members, c.newMember(fmt.Sprint("m", i)))
	}
	return c
}

func (c *cluster) newMember(name string) *member {
	return &member{name: name, dir: c.path(name), client: "https://" + freeAddress(), peer: "https://" + freeAddress(),
		metrics: "http://" + freeAddress()}
}

func (c *cluster) path(name string) string { return filepath.Join(c.folder, name) }

// certify writes NAME.crt and NAME.key. The first certificate is the CA's.
func (c *cluster) certify(name string) (*x509.Certificate, *ecdsa.PrivateKey) {
	key := must(ecdsa.GenerateKey(elliptic.P256(), rand.Reader))
	template := &x509.Certificate{
		SerialNumber: big.NewInt(time.Now().UnixNano()), Subject: pkix.Name{CommonName: name},
		NotBefore: time.Now().Add(-time.Hour), NotAfter: time.Now().AddDate(1, 0, 0),
		IsCA: c.ca == nil, BasicConstraintsValid: true, IPAddresses: []net.IP{net.IPv4(127, 0, 0, 1)},
	}
	parent, parentKey := c.ca, c.caKey
	if parent == nil {
		parent, parentKey = template, key
	}
	der := must(x509.CreateCertificate(rand.Reader, template, parent, &key.PublicKey, parentKey))
	write := func(extension, kind string, bytes []byte) {
		check(os.WriteFile(c.path(name+extension), pem.EncodeToMemory(&pem.Block{Type: kind, Bytes: bytes}), 0o600))
	}
	write(".crt", "CERTIFICATE", der)
	write(".key", "PRIVATE KEY", must(x509.MarshalPKCS8PrivateKey(key)))
	return must(x509.ParseCertificate(der)), key
}

// identity returns the flags that a restore needs, too.
func (c *cluster) identity(m *member) []string {
	var all []string
	for _, other := range c.members {
		all = append(all, other.name+"="+other.peer)
	}
	return []string{"--name=" + m.name, "--data-dir=" + m.dir, "--initial-advertise-peer-urls=" + m.peer,
		"--initial-cluster=" + strings.Join(all, ",")}
}

// flags are the same for etcd and Etched.
func (c *cluster) flags(m *member) []string {
	flags := append(c.identity(m), "--listen-peer-urls="+m.peer, "--listen-client-urls="+m.client,
		"--advertise-client-urls="+m.client, "--listen-metrics-urls="+m.metrics, "--bcrypt-cost=4",
		"--quota-backend-bytes=8000000000", "--snapshot-count=1000")
	for _, side := range []string{"--", "--peer-"} {
		flags = append(flags, side+"cert-file="+c.path("member.crt"), side+"key-file="+c.path("member.key"),
			side+"trusted-ca-file="+c.path("ca.crt"), side+"client-cert-auth")
	}
	return flags
}

func (c *cluster) start(m *member, binary string, more ...string) {
	m.process = launch(exec.Command(binary, append(c.flags(m), more...)...), c.path(m.name+".log"))
}

func (m *member) awaitHealth() {
	await(m.name+" is healthy", func() bool {
		require(!m.hasExited(), "%s has exited", m.name)
		return page(m.metrics+"/health") != ""
	})
}

func (m *member) awaitReadiness() {
	await(m.name+" is ready", func() bool {
		require(!m.hasExited(), "%s has exited", m.name)
		return page(m.metrics+"/health") != "" && (page(m.metrics+"/readyz/takeover") != "" || m.hasSwitched())
	})
}

var stagePattern = regexp.MustCompile(`"stage":\{?"(\w+)"`)

// stage is empty unless the member is in a takeover.
func (m *member) stage() string {
	if found := stagePattern.FindStringSubmatch(page(m.metrics + "/takeover")); found != nil {
		return found[1]
	}
	return ""
}

func (m *member) hasSwitched() bool {
	require(!m.hasExited(), "%s has exited", m.name)
	return strings.Contains(page(m.metrics+"/metrics"), "\netched_")
}

// connect returns a client with the certificate of `user`, or with the password of `user` if that is "login".
func (c *cluster) connect(user string, members ...*member) *clientv3.Client {
	config := clientv3.Config{Logger: zap.NewNop(), DialTimeout: time.Minute, MaxCallRecvMsgSize: 1 << 30}
	if user == "login" {
		config.Username, config.Password, user = user, password, "member"
	}
	config.TLS = &tls.Config{RootCAs: x509.NewCertPool(),
		Certificates: []tls.Certificate{must(tls.LoadX509KeyPair(c.path(user+".crt"), c.path(user+".key")))}}
	config.TLS.RootCAs.AddCert(c.ca)
	for _, m := range members {
		config.Endpoints = append(config.Endpoints, m.client)
	}
	return must(clientv3.New(config))
}
