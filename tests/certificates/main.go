// Prints certificate chains with the verdicts of crypto/x509, for src/transport/tls/tests/chains.rs.
package main

import (
	"crypto/x509"
	"encoding/base64"
	"encoding/json"
	"flag"
	"fmt"
	"runtime"
	"time"
)

// The number of each certificate that has been printed.
var printed = map[string]int{}

func main() {
	count := flag.Int("random", 0, "number of random chains to print instead of the table")
	seed := flag.Int64("seed", 1, "seed of the random chains")
	flag.Parse()
	fmt.Println("# Written by tests/certificates/run with the verdicts of", runtime.Version())
	fmt.Println("key", base64.StdEncoding.EncodeToString(must(x509.MarshalPKCS8PrivateKey(keyOf("leaf")))))
	if *count > 0 {
		randomChains(*count, *seed)
	} else {
		table()
	}
}

func must[T any](value T, err error) T {
	if err != nil {
		panic(err)
	}
	return value
}

func numbers(all []*cert) (result []int) {
	for _, one := range all {
		if _, known := printed[string(one.der)]; !known {
			next := len(printed)
			printed[string(one.der)] = next
			fmt.Println("certificate", base64.StdEncoding.EncodeToString(one.der))
		}
		result = append(result, printed[string(one.der)])
	}
	return result
}

// The common name of the leaf, or nil if crypto/tls would refuse the chain.
func verdict(trusted, presented []*cert, usage x509.ExtKeyUsage, host string) *string {
	options := x509.VerifyOptions{
		Roots: x509.NewCertPool(), Intermediates: x509.NewCertPool(), DNSName: host,
		KeyUsages: []x509.ExtKeyUsage{usage}, CurrentTime: time.Date(2030, 1, 1, 0, 0, 0, 0, time.UTC),
	}
	for _, one := range trusted {
		if parsed, err := x509.ParseCertificate(one.der); err == nil {
			options.Roots.AddCert(parsed)
		}
	}
	var leaf *x509.Certificate
	for _, one := range presented {
		if parsed, err := x509.ParseCertificate(one.der); err != nil {
			return nil
		} else if leaf == nil {
			leaf = parsed
		} else {
			options.Intermediates.AddCert(parsed)
		}
	}
	if _, err := leaf.Verify(options); err != nil {
		return nil
	}
	return &leaf.Subject.CommonName
}

// Prints a case: the user that a client with this chain is, and whether it is valid for a server called host.
func judge(name, host string, trusted []*cert, presented ...*cert) {
	fmt.Println("case", string(must(json.Marshal(map[string]any{
		"about": name, "host": host, "trusted": numbers(trusted), "presented": numbers(presented),
		"client": verdict(trusted, presented, x509.ExtKeyUsageClientAuth, ""),
		"server": verdict(trusted, presented, x509.ExtKeyUsageServerAuth, host) != nil,
	}))))
}
