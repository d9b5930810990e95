// An authority, and the certificates of members and clients.
package main

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/pem"
	"net"
	"os"
	"path/filepath"
	"time"
)

// makeCertificates writes the members' files. A guest's certificate names no user, so a guest has to log in.
func makeCertificates(folder string, lifetime time.Duration) (root, guest *tls.Config) {
	key := must(ecdsa.GenerateKey(elliptic.P256(), rand.Reader))
	authority := template("authority", lifetime)
	authority.IsCA, authority.BasicConstraintsValid, authority.KeyUsage = true, true, x509.KeyUsageCertSign
	sign := func(it *x509.Certificate) []byte {
		return must(x509.CreateCertificate(rand.Reader, it, authority, key.Public(), key))
	}
	save := func(name, kind string, content []byte) {
		check(os.WriteFile(filepath.Join(folder, name), pem.EncodeToMemory(&pem.Block{Type: kind, Bytes: content}), 0o600))
	}
	save("ca.pem", "CERTIFICATE", sign(authority))
	save("member.pem", "CERTIFICATE", sign(template("member", lifetime)))
	save("key.pem", "PRIVATE KEY", must(x509.MarshalPKCS8PrivateKey(key)))
	trusted := x509.NewCertPool()
	trusted.AddCert(must(x509.ParseCertificate(sign(authority))))
	client := func(user string) *tls.Config {
		own := tls.Certificate{Certificate: [][]byte{sign(template(user, lifetime))}, PrivateKey: key}
		return &tls.Config{RootCAs: trusted, Certificates: []tls.Certificate{own}, ServerName: "127.0.0.1"}
	}
	return client("root"), client("")
}

func template(name string, lifetime time.Duration) *x509.Certificate {
	return &x509.Certificate{
		Subject:     pkix.Name{CommonName: name, Organization: []string{"tests"}},
		NotBefore:   time.Now().Add(-time.Hour),
		NotAfter:    time.Now().Add(lifetime + time.Hour),
		IPAddresses: []net.IP{net.IPv4(127, 0, 0, 1)},
	}
}
