//go:build goexperiment.jsonv2

package main

import "errors"

// etcd's releases are built with Go 1.26. Go 1.27's encoding/json changes the gateway's error messages.
func init() {
	fail(errors.New("this build's JSON errors differ from those of etcd's releases; set GOEXPERIMENT=nojsonv2"))
}
