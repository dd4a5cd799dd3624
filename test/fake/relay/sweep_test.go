package relay

import (
	"testing"
	"time"

	"github.com/chronik-stream/chronik/internal/platform/vfs"
	"github.com/chronik-stream/chronik/internal/testutil/testcluster"
	"github.com/chronik-stream/chronik/internal/tier/manifest"
)

// No listing of a file store returns the upload of a crashed leader, and the sweeps end soon after the relay is disabled.
func TestSweepsRemoveAnUnfinishedUpload(t *testing.T) {
	testcluster.Run(t, func(t *testing.T) {
		const interval = 2 * time.Second
		properties := map[string]string{"zone.relay.url": "file:///relay", "remote.storage.sweep.interval.ms": "2000"}
		f := testcluster.NewFixture(t, testcluster.Options{Nodes: 1, Properties: properties})
		f.StartAll()
		f.CreateTopic(orders, 1, 1, relayOn)
		upload := "/relay/zone.relay/" + manifest.ClusterPrefix(f.Image().ClusterID()) + ".upload-x"
		f.Node(1).WriteFile(upload, []byte("records"))
		time.Sleep(2*interval + time.Second)
		exists, err := vfs.Exists(f.Node(1).Files(), upload)
		f.Must(err)
		if exists {
			t.Error("the upload remains after two sweeps")
		}
	})
}
