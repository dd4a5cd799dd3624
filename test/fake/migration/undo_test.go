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
		})
	})
}

func (r *rig) undo(n *testcluster.Node) {
	_, err := kafkadata.Undo(n.Files(), kafkadata.Dirs{Data: testcluster.DataDir}, kafkadata.UndoOptions{
		Accept:          true,
		ReadClusterLoss: func(kafkadata.Dirs) (kafkadata.ClusterLoss, error) { return kafkadata.ClusterLoss{}, nil },
	})
	r.Must(err)
	n.LoseRaftStore() // the undo deletes raft.db, which the test cluster keeps in memory
}
