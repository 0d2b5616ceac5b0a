// Records what etcd's JSON gateway answers, and the gRPC call behind each answer.
//
//	export GOEXPERIMENT=nojsonv2
//	go run . ../recorded/*.txt     plays each script on a fresh etcd and writes the answers into it
//	go run . -schema ../../schema.txt writes the calls and the fields of their messages, as etcd declares them
//
// The etcd is a real one, started in this process: its gateway calls its own gRPC server, and an option of that server
// lets the recorder see each message. The format of a script is described in ../recorded/README.md.
package main

import (
	"fmt"
	"os"
)

func main() {
	if err := steady(); err != nil {
		fail(err)
	}
	args := os.Args[1:]
	if len(args) == 2 && args[0] == "-schema" {
		if err := os.WriteFile(args[1], []byte(schema()), 0o644); err != nil {
			fail(err)
		}
		return
	}
	if len(args) == 0 {
		fail(fmt.Errorf("usage: recorder SCRIPT... | -schema FILE"))
	}
	for _, path := range args {
		fmt.Println(path)
		if err := record(path); err != nil {
			fail(fmt.Errorf("%s: %w", path, err))
		}
	}
}

func fail(err error) {
	fmt.Fprintln(os.Stderr, "recorder:", err)
	os.Exit(1)
}
