package migration

import (
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/chronik-stream/chronik/internal/kafkadata"
	"github.com/chronik-stream/chronik/internal/testutil/testcluster"
)

func TestAnUndoneNodeRejoinsOnlyAsAReplacement(t *testing.T) {
	t.Run("voter", func(t *testing.T) { run(t, combined, rejoinAfterUndo) })
	t.Run("broker", func(t *testing.T) { run(t, dedicated, rejoinAfterUndo) })
}

func rejoinAfterUndo(r *rig) {
	r.healthy()
	r.Start()
	r.start()
	k := r.client()
	defer k.Close()
	r.Must(k.ProduceSync(r.T.Context(), &kgo.Record{Topic: "orders", Value: []byte("d")}).FirstErr())
	r.awaitStatus("under-replicated", 0)

	n := r.Node(r.a)
	r.Must(n.Stop())
	r.undo(n)
	r.expectExit(r.a, "has imported Kafka's files again")

	n.Properties["replace.disk"] = "true"
	r.start(r.a)
	r.expect(map[string][]string{"orders": {"abcd"}})
}

func TestUndoneControllersNameTheUndo(t *testing.T) {
	const advice = "run 'chronik-server kafka undo --dry-run' on each"
	undoControllers := func(r *rig) {
		r.healthy()
		r.Start()
		r.start()
		r.Must(r.Stop())
		for id := int32(1); id < r.a; id++ {
			r.undo(r.Node(id))
		}
	}
	t.Run("controllers first", func(t *testing.T) {
		run(t, dedicated, func(r *rig) {
			undoControllers(r)
			r.StartNodes(r.Node(1), r.Node(2), r.Node(3))
			r.expectExit(r.a, advice)
		})
	})
	t.Run("brokers first", func(t *testing.T) {
		run(t, dedicated, func(r *rig) {
			undoControllers(r)
			r.Node(r.a).Start()
			r.Node(1).Start()
			r.Await("the advice", func() bool { return strings.Contains(r.RecentLogs(), advice) })
			r.Await("the advice for added nodes", func() bool { return strings.Contains(r.RecentLogs(), "stop the nodes that were added") })
		})
	})
}

func TestALaterImportSkipsTheSchemaIDsOfAnUndoneOne(t *testing.T) {
	run(t, combined, func(r *rig) {
		r.healthy()
		r.Start()
		r.start()
		// A lower epoch, as from a node with outdated metadata, changes nothing.
		for _, c := range []struct{ used, want int32 }{{200_000, 200_000}, {100_000, 200_000}} {
			r.Must(r.Stop())
			for _, n := range r.Nodes {
				r.undoWith(n, kafkadata.ClusterLoss{RegistryEpoch: c.used})
			}
			r.start(1, 2, 3)
			r.awaitStatus("has not arrived", 0)
			if got := r.Image().RegistryEpoch(); got != c.want {
				r.T.Errorf("after an undo at epoch %d, the registry starts at epoch %d, want %d", c.used, got, c.want)
			}
		}
	})
}

func (r *rig) undo(n *testcluster.Node) { r.undoWith(n, kafkadata.ClusterLoss{}) }

func (r *rig) undoWith(n *testcluster.Node, loss kafkadata.ClusterLoss) {
	_, err := kafkadata.Undo(n.Files(), kafkadata.Dirs{Data: testcluster.DataDir}, kafkadata.UndoOptions{
		Accept:          true,
		ReadClusterLoss: func(kafkadata.Dirs) (kafkadata.ClusterLoss, error) { return loss, nil },
	})
	r.Must(err)
	n.LoseRaftStore() // the undo deletes raft.db, which the test cluster keeps in memory
}
