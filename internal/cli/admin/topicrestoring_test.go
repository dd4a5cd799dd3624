package admin

import (
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// A failed lookup of the restores matters only if it may explain why the truncation has failed.
func TestTruncateWarnsIfItCannotCheckTheRestores(t *testing.T) {
	t.Parallel()
	cluster, err := kfake.NewCluster(kfake.NumBrokers(1), kfake.SeedTopics(1, "open"))
	if err != nil {
		t.Fatal(err)
	}
	defer cluster.Close()
	cluster.ControlKey(int16(kmsg.DescribeCluster), func(req kmsg.Request) (kmsg.Response, error, bool) {
		cluster.KeepControl()
		resp := req.ResponseKind().(*kmsg.DescribeClusterResponse)
		resp.ErrorCode = kerr.ClusterAuthorizationFailed.Code
		return resp, nil, true
	})
	for topic, fails := range map[string]bool{"open": false, "unavailable": true} {
		code, out, log := output("topic", "truncate", topic, "--before", "0", "--dry-run", "--timeout", "1m", "-b", cluster.ListenAddrs()[0])
		warned := strings.Contains(log, "cannot check whether a restore has stopped")
		if (code != 0) != fails || warned != fails {
			t.Errorf("topic %s: exit code %d: %s%s", topic, code, out, log)
		}
	}
}
