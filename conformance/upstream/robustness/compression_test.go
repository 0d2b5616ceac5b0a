package robustness

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"net/http"
	"regexp"
	"slices"
	"strings"
	"sync/atomic"
	"testing"

	"google.golang.org/grpc/encoding"
	"google.golang.org/grpc/mem"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protopath"
	"google.golang.org/protobuf/reflect/protorange"
	"google.golang.org/protobuf/reflect/protoreflect"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/mvccpb"
	"go.etcd.io/etcd/tests/v3/framework/e2e"
	"go.etcd.io/etcd/tests/v3/robustness/failpoint"
)

// compressedFaults run on a cluster with --compression=on.
var compressedFaults = []fault{
	{"CompressedKillAll", repeatedKill{Failpoint: failpoint.KillFailpoint, allMembers: true}, true},
	{"CompressedDrop", networkFault{failpoint.DropPeerNetwork}, true},
	{"CompressedReplace", failpoint.MemberReplace, true},
}

var (
	padding = []byte(strings.Repeat(";a value that is long enough to be compressed", 20))
	// paddedTest is the running test, if its values are padded.
	paddedTest atomic.Pointer[testing.T]
	goodRatio  = regexp.MustCompile(`cetera_compression_ratio\{part="store"\} ([2-9]|\d\d+)\.`)
)

func init() {
	encoding.RegisterCodecV2(paddingCodec{encoding.GetCodecV2("proto")})
}

// paddingCodec lengthens values on the wire, because those of etcd's traffic are too short to be compressed.
type paddingCodec struct{ encoding.CodecV2 }

func (c paddingCodec) Marshal(v any) (mem.BufferSlice, error) {
	if paddedTest.Load() == nil {
		return c.CodecV2.Marshal(v)
	}
	request := proto.Clone(v.(proto.Message))
	if err := visit(request, func(put *pb.PutRequest) { put.Value = slices.Concat(put.Value, padding) }); err != nil {
		return nil, err
	}
	return c.CodecV2.Marshal(request)
}

func (c paddingCodec) Unmarshal(data mem.BufferSlice, v any) error {
	t := paddedTest.Load()
	if err := c.CodecV2.Unmarshal(data, v); err != nil || t == nil {
		return err
	}
	return visit(v.(proto.Message), func(pair *mvccpb.KeyValue) {
		value, isPadded := bytes.CutSuffix(pair.Value, padding)
		if !isPadded && len(value) > 0 {
			t.Errorf("%s has a damaged value: %q", pair.Key, value)
		}
		pair.Value = value
	})
}

// visit calls each for every message of type M within root.
func visit[M proto.Message](root proto.Message, each func(M)) error {
	return protorange.Range(root.ProtoReflect(), func(path protopath.Values) error {
		if message, ok := path.Index(-1).Value.Interface().(protoreflect.Message); ok {
			if wanted, ok := message.Interface().(M); ok {
				each(wanted)
			}
		}
		return nil
	})
}

func enableCompression(t *testing.T, config *e2e.EtcdProcessClusterConfig) {
	config.EnvVars = map[string]string{"ETCD_COMPRESSION": "on"}
	paddedTest.Store(t)
	t.Cleanup(func() { paddedTest.Store(nil) })
}

// checkCompressed fails unless a member has at least halved the size of its records.
func checkCompressed(cluster *e2e.EtcdProcessCluster) error {
	for _, endpoint := range cluster.EndpointsHTTP() {
		response, err := http.Get(endpoint + "/metrics")
		if err != nil {
			return err
		}
		metrics, err := io.ReadAll(response.Body)
		if err := errors.Join(err, response.Body.Close()); err != nil || goodRatio.Match(metrics) {
			return err
		}
	}
	return fmt.Errorf("no member's metrics match %s", goodRatio)
}
