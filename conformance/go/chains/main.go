// Command chains generates certificate chains and prints the verdict of Go's crypto/x509 on each, as JSON lines.
//
// The Rust test in crates/etcd/src/tls/differential.rs runs it and requires the same verdicts. The seed determines the
// structure of each chain, but not the keys or the current time.
//
// etcd 3.7 is built with Go 1.26, so the chains omit two inputs whose verdict changed in Go 1.27: an IPv4-mapped
// alternative name, and a name attribute that is not one of the usual string types. Rust tests cover those.
package main

import (
	"bufio"
	"crypto/x509"
	"encoding/json"
	"encoding/pem"
	"flag"
	"math/rand/v2"
	"os"
)

// A testCase is the input of one handshake. Certificates and keys are PEM.
type testCase struct {
	Theme string
	Roots string
	// Chain starts with the leaf.
	Chain string
	Key   string
	Host  string
	// AsClient and AsServer are empty if Go accepts the chain from a client or a server, and the error otherwise.
	AsClient string
	AsServer string
}

func main() {
	seed := flag.Uint64("seed", 1, "the random seed")
	count := flag.Int("count", 5000, "the number of chains")
	flag.Parse()
	keys := newKeyPool()
	out := bufio.NewWriter(os.Stdout)
	for number := range *count {
		random := rand.New(rand.NewPCG(*seed, uint64(number)))
		g := generator{Rand: random, keys: keys, theme: themes[number%len(themes)]}
		roots, chain, leafKey, host := g.generate()
		check(json.NewEncoder(out).Encode(testCase{
			Theme:    g.theme,
			Roots:    armor("CERTIFICATE", roots...),
			Chain:    armor("CERTIFICATE", chain...),
			Key:      armor("PRIVATE KEY", leafKey.pkcs8),
			Host:     host,
			AsClient: verdict(roots, chain, "", x509.ExtKeyUsageClientAuth),
			AsServer: verdict(roots, chain, host, x509.ExtKeyUsageServerAuth),
		}))
	}
	check(out.Flush())
}

// verdict verifies a chain with the options that crypto/tls uses.
func verdict(roots, chain [][]byte, host string, usage x509.ExtKeyUsage) string {
	options := x509.VerifyOptions{
		DNSName:       host,
		Roots:         x509.NewCertPool(),
		Intermediates: x509.NewCertPool(),
		KeyUsages:     []x509.ExtKeyUsage{usage},
	}
	options.Roots.AppendCertsFromPEM([]byte(armor("CERTIFICATE", roots...)))
	var leaf *x509.Certificate
	for _, der := range chain {
		cert, err := x509.ParseCertificate(der)
		switch {
		case err != nil:
			return err.Error()
		case leaf == nil:
			leaf = cert
		default:
			options.Intermediates.AddCert(cert)
		}
	}
	if _, err := leaf.Verify(options); err != nil {
		return err.Error()
	}
	return ""
}

func armor(label string, blocks ...[]byte) string {
	var text []byte
	for _, der := range blocks {
		text = append(text, pem.EncodeToMemory(&pem.Block{Type: label, Bytes: der})...)
	}
	return string(text)
}

func check(err error) {
	if err != nil {
		panic(err)
	}
}

func must[T any](value T, err error) T {
	check(err)
	return value
}
