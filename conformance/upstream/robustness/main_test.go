// Package robustness runs the traffic, faults and validators of etcd's robustness suite against any server.
//
// The suite's own tests require gofail and read etcd's WAL. This package calls the suite's packages instead, and
// reconstructs the order of writes from what the clients observed.
package robustness

import (
	"context"
	"flag"
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"

	"go.uber.org/zap/zaptest"

	"go.etcd.io/etcd/tests/v3/framework/e2e"
	"go.etcd.io/etcd/tests/v3/robustness/client"
	"go.etcd.io/etcd/tests/v3/robustness/failpoint"
	"go.etcd.io/etcd/tests/v3/robustness/scenarios"
	"go.etcd.io/etcd/tests/v3/robustness/validate"
)

var (
	listCases = flag.Bool("list-cases", false, "Print the name of each case and exit.")
	control   = flag.Bool("control", false, "Also test this package's own checks. Requires a real etcd.")
	histories = flag.String("histories", "", "Directory for the client histories of failed and undecided cases.")
)

func TestMain(m *testing.M) {
	e2e.InitFlags()
	if *listCases {
		for _, c := range cases(nil) {
			fmt.Println("TestRobustness/" + c.name)
		}
		return
	}
	os.Exit(m.Run())
}

type testCase struct {
	name     string
	scenario scenarios.TestScenario
	fault    failpoint.Failpoint
}

// cases combines every fault with each of etcd's exploratory scenarios to which it applies.
func cases(t *testing.T) (all []testCase) {
	applicable := faults
	if supports("--read-replica") {
		applicable = slices.Concat(applicable, replicaFaults)
	}
	if supports("--compression") {
		applicable = slices.Concat(applicable, compressedFaults)
	}
	for _, fault := range applicable {
		for _, scenario := range scenarios.Exploratory(t) {
			if scenario.Cluster.ClusterSize > 1 || !fault.needsPeers {
				name := fault.name + "-" + strings.ReplaceAll(scenario.Name, "/ClusterOfSize", "-")
				all = append(all, testCase{name, scenario, fault.failpoint})
			}
		}
	}
	return all
}

func TestRobustness(t *testing.T) {
	for _, c := range cases(t) {
		t.Run(c.name, c.run)
	}
}

func (c testCase) run(t *testing.T) {
	lg := zaptest.NewLogger(t)
	config := c.scenario.Cluster
	config.Logger, config.GoFailEnabled = lg, false
	// etcd's test proxy stops accepting connections for good after 16 errors that nobody reads, and each attempt to reach
	// a stopped member is one. Only the network faults need the proxy, and they stop no member.
	_, config.PeerProxy = c.fault.(networkFault)
	isCompressed := strings.HasPrefix(c.name, "Compressed")
	if isCompressed {
		enableCompression(t, &config)
	}
	cluster, err := c.start(t, &config)
	if err != nil {
		t.Fatal("cannot start the cluster:", err)
	}
	defer func() {
		for _, member := range cluster.Procs {
			member.Kill()
		}
		cluster.ConcurrentStop()
	}()

	reports := record(t, lg, cluster, c.scenario, c.fault)
	defer saveHistory(t, c.name, reports)
	ctx, cancel := context.WithTimeout(t.Context(), validateTimeout)
	defer cancel()
	if err := client.CheckEndOfTestHashKV(ctx, cluster); err != nil {
		t.Error("the hash comparison failed:", err)
	}
	if isCompressed {
		if err := checkCompressed(cluster); err != nil {
			t.Error("compression was not exercised:", err)
		}
	}
	validation := validate.Config{ExpectRevisionUnique: c.scenario.Traffic.ExpectUniqueRevision()}
	writes := validateHistory(t, lg, validation, reports)
	if *control {
		checkAgainstWAL(t, lg, cluster, writes)
		checkViolationsAreDetected(t, validation, reports, writes)
	}
}

func (c testCase) start(t *testing.T, config *e2e.EtcdProcessClusterConfig) (*e2e.EtcdProcessCluster, error) {
	if strings.HasPrefix(c.name, "Replica") {
		return startWithReplica(t, config)
	}
	return e2e.NewEtcdProcessCluster(t.Context(), t, e2e.WithConfig(config))
}
