// Runs the Go clients of the "everything on" test until it is killed, and prints the records that
// tools/chaos/src/everything/journal.rs defines.
//
// Usage: everything tutorial|kubernetes ENDPOINTS CERTIFICATE_DIRECTORY
package main

import (
	"fmt"
	"log"
	"os"
	"strings"
	"time"

	"go.etcd.io/etcd/client/pkg/v3/transport"
)

const (
	pause   = 500 * time.Millisecond
	timeout = 5 * time.Second
)

// padding makes a value long enough to be compressed.
var padding = strings.Repeat(" padding", 80)

func main() {
	dir := os.Args[3]
	files := transport.TLSInfo{TrustedCAFile: dir + "/ca.pem", CertFile: dir + "/cert.pem", KeyFile: dir + "/key.pem"}
	config := must(files.ClientConfig())
	if os.Args[1] == "kubernetes" {
		startKubernetes(os.Args[2], config)
	} else {
		startTutorial(strings.Split(os.Args[2], ","), config)
	}
	select {}
}

// repeat runs a step forever. Faults make steps fail, so an error is only logged.
func repeat(step func(turn int) error) {
	for turn := 0; ; turn++ {
		if err := step(turn); err != nil {
			fmt.Printf("error %s %q\n", time.Now().Format(time.TimeOnly), err)
		}
		time.Sleep(pause)
	}
}

// tag returns the first word of a value.
func tag(value string) string {
	word, _, _ := strings.Cut(value, " ")
	return word
}

func must[T any](value T, err error) T {
	if err != nil {
		log.Fatal(err)
	}
	return value
}
