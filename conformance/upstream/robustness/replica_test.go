package robustness

import (
	"bytes"
	"context"
	"os/exec"
	"slices"
	"testing"
	"time"

	"go.uber.org/zap"

	"go.etcd.io/etcd/tests/v3/framework/e2e"
	"go.etcd.io/etcd/tests/v3/robustness/failpoint"
	"go.etcd.io/etcd/tests/v3/robustness/identity"
	"go.etcd.io/etcd/tests/v3/robustness/report"
)

const auto = "--initial-cluster-state=auto"

// replicaFaults run on a cluster whose last member is a read replica. It gets its share of the clients and watchers.
var replicaFaults = []fault{
	{"ReplicaKill", onReplica{Failpoint: failpoint.KillFailpoint}, true},
	{"ReplicaBlackhole", networkFault{onReplica{Failpoint: failpoint.BlackholePeerNetwork}}, true},
	{"ReplicaKillLeader", repeatedKill{Failpoint: failpoint.KillFailpoint}, true},
}

// supports reports whether the server under test has a flag that etcd lacks.
func supports(flag string) bool {
	help, _ := exec.Command(e2e.BinPath.Etcd, "--help-all").CombinedOutput()
	return bytes.Contains(help, []byte(flag))
}

// startWithReplica starts the voters, and then a read replica.
func startWithReplica(t *testing.T, config *e2e.EtcdProcessClusterConfig) (*e2e.EtcdProcessCluster, error) {
	cluster, err := e2e.InitEtcdProcessCluster(t, config)
	if err != nil {
		return nil, err
	}
	replica := config.EtcdServerProcessConfig(t, len(cluster.Procs))
	list := "--initial-cluster=" + cluster.Procs[0].Config().InitialCluster + "," + replica.Name + "=" + replica.PeerURL.String()
	replica.Args = append(replica.Args, list, auto, "--read-replica")
	for _, voter := range cluster.Procs {
		voter.Config().Args = append(voter.Config().Args, auto)
	}
	if _, err := e2e.StartEtcdProcessCluster(t.Context(), t, cluster, config); err != nil {
		return nil, err
	}
	return cluster, cluster.StartNewProcFromConfig(t.Context(), t, replica)
}

// onReplica aims a fault that picks a random member at the read replica.
type onReplica struct{ failpoint.Failpoint }

func (f onReplica) Inject(
	ctx context.Context, t *testing.T, lg *zap.Logger, cluster *e2e.EtcdProcessCluster, start time.Time, ids identity.Provider,
) ([]report.ClientReport, error) {
	last := *cluster
	last.Procs = slices.Clone(cluster.Procs[len(cluster.Procs)-1:])
	return f.Failpoint.Inject(ctx, t, lg, &last, start, ids)
}
