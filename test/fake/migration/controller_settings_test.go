package migration

import (
	"errors"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/chronik-stream/chronik/internal/storage/datadir"
	"github.com/chronik-stream/chronik/internal/testutil/testcluster"
)

func TestDedicatedControllersForbidTopicDeletion(t *testing.T) {
	run(t, dedicated, func(r *rig) {
		want := r.healthy()
		for _, id := range []int32{1, 2, 3} {
			r.Node(id).Properties["delete.topic.enable"] = "false"
		}
		r.start(1, 2, 3, r.a, r.b, r.c)
		k := r.client()
		defer k.Close()
		for name := range want {
			if _, err := kadm.NewClient(k).DeleteTopic(r.T.Context(), name); !errors.Is(err, kerr.TopicDeletionDisabled) {
				r.T.Errorf("deleting %s: %v", name, err)
			}
		}
		r.expect(want)
	})
}

func TestADedicatedControllerWithReplicasChangesNoFile(t *testing.T) {
	run(t, dedicated, func(r *rig) {
		r.writeMetadata(1, append(r.log, topic("orders", inSync(r.a, 1))...), r.Nodes...)
		r.expectExit(1, "assigns it replicas of 1 partitions")
		if !datadir.IsKafka(r.Node(1).Files(), testcluster.DataDir) {
			r.T.Error("the directory was converted")
		}
	})
}
