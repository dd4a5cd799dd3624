package objectstore

import (
	"errors"
	"slices"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/chronik-stream/chronik/internal/metadata"
	"github.com/chronik-stream/chronik/internal/objectstore/storetest"
	"github.com/chronik-stream/chronik/internal/testutil/testcluster"
)

// The logs share one check of the store. The test's clock stops if they wait for it on a mutex.
func TestSeveralRemovedReplicasAreVerifiedInASlowStore(t *testing.T) {
	testcluster.RunLong(t, func(t *testing.T) {
		const topic = "orders"
		partitions := []int32{0, 1, 2}
		w := startWriter(t, 2, "backup.enable=false")
		w.CreateTopic(topic, int32(len(partitions)), 2, "remote.storage.enable=true", "segment.ms=10", "min.insync.replicas=1")
		var request kadm.AlterPartitionAssignmentsReq
		for _, partition := range partitions {
			w.Produce(topic, partition, "a")
			time.Sleep(20 * time.Millisecond) // passes segment.ms
			w.Produce(topic, partition, "b")
			w.AwaitImage("the upload", func(img *metadata.Image) bool {
				return !img.TopicByName(topic).Partitions[partition].Tier().Empty()
			})
			request.Assign(topic, partition, []int32{1})
		}

		w.store.Inject(storetest.Rule{Mode: storetest.Slow, Delay: time.Second})
		results, err := w.Admin.AlterPartitionAssignments(w.Ctx, request)
		w.Must(errors.Join(err, results.Error()))
		logs := w.Node(2).Node().Replicas().Directories()
		w.Await("the deletions", func() bool {
			return !slices.ContainsFunc(partitions, func(partition int32) bool { return logs.Log(topic, partition) != nil })
		})
	})
}
