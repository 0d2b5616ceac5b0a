// Package testserver replaces the package in k8s.io/apiserver that embeds etcd. It starts $CETERA instead.
package testserver

import (
	"context"
	"fmt"
	"net"
	"os"
	"os/exec"
	"sync"
	"syscall"
	"testing"
	"time"

	clientv3 "go.etcd.io/etcd/client/v3"
	"go.etcd.io/etcd/client/v3/kubernetes"
	"go.etcd.io/etcd/server/v3/embed"
	"go.uber.org/zap"
	storagetesting "k8s.io/apiserver/pkg/storage/testing"
)

// Prevents parallel tests from choosing the same ports.
var starting sync.Mutex

// T is the type by which the other packages pass a test.
type T = testing.TB

// RunEtcd starts one member for the duration of the test, and returns a client for it.
func RunEtcd(t testing.TB, tweaks ...func(*embed.Config)) *kubernetes.Client {
	starting.Lock()
	defer starting.Unlock()
	urls := freeURLs(t)
	server := exec.Command(os.Getenv("CETERA"), "--data-dir="+t.TempDir(), "--log-level=error",
		"--listen-client-urls="+urls[0], "--advertise-client-urls="+urls[0],
		"--listen-peer-urls="+urls[1], "--initial-advertise-peer-urls="+urls[1], "--initial-cluster=default="+urls[1],
		// etcd waits for up to an election timeout when it starts.
		"--heartbeat-interval=10", "--election-timeout=100")
	if len(tweaks) > 0 {
		var config embed.Config
		for _, tweak := range tweaks {
			tweak(&config)
		}
		// The tests change only these two settings.
		server.Args = append(server.Args, fmt.Sprint("--quota-backend-bytes=", config.QuotaBackendBytes),
			fmt.Sprint("--watch-progress-notify-interval=", config.WatchProgressNotifyInterval))
	}
	server.Stderr = t.Output()
	// A test timeout skips the cleanup functions.
	server.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
	check(t, server.Start())
	t.Cleanup(func() {
		_ = server.Process.Kill()
		_ = server.Wait()
		if server.ProcessState.Sys().(syscall.WaitStatus).Signal() != syscall.SIGKILL {
			t.Errorf("the server exited during the test: %v", server.ProcessState)
		}
	})

	ctx, cancel := context.WithTimeout(context.Background(), 30*time.Second)
	defer cancel()
	// gRPC would back off for a second after a refused connection.
	for ; ctx.Err() == nil; time.Sleep(5 * time.Millisecond) {
		if connection, err := net.Dial("tcp", urls[0][len("http://"):]); err == nil {
			check(t, connection.Close())
			break
		}
	}
	client, err := kubernetes.New(clientv3.Config{Endpoints: urls[:1], Logger: zap.NewNop()})
	check(t, err)
	t.Cleanup(func() { _ = client.Close() })
	_, err = client.KV.Get(ctx, "ready")
	check(t, err)
	// The run script counts these lines.
	t.Log("started the server under test")

	// The tests inspect the requests through these recorders.
	lists := storagetesting.NewKubernetesRecorder(client.Kubernetes)
	client.KV, client.Kubernetes = storagetesting.NewKVRecorder(client.KV, lists), lists
	return client
}

func freeURLs(t testing.TB) (urls [2]string) {
	for i := range urls {
		listener, err := net.Listen("tcp", "127.0.0.1:0")
		check(t, err)
		defer listener.Close()
		urls[i] = "http://" + listener.Addr().String()
	}
	return urls
}

func check(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatalf("cannot start the server: %v", err)
	}
}
