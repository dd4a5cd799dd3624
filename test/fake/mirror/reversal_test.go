package mirror_test

import (
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/chronik-stream/chronik/internal/testutil/testcluster"
	adminv1 "github.com/chronik-stream/chronik/proto/admin/v1"
)

func TestAReversalAbortsTheTransactionsOfItsTopics(t *testing.T) {
	for _, name := range []string{"failback", "undo"} {
		t.Run(name, func(t *testing.T) {
			testcluster.RunLong(t, func(t *testing.T) {
				a, b := startPair(t, testcluster.Options{}, testcluster.Options{})
				a.CreateTopic("orders", 1, -1)
				a.Produce("orders", 0, "shared")
				b.mirrorAll()
				awaitCopied(a, b, "orders")
				b.failOver("orders")

				here, other, reverse := a, b, a.reverse
				if name == "undo" {
					here, other, reverse = b, a, func(accept bool) (*adminv1.ReverseMirrorResponse, error) { return b.undo(accept) }
				}
				here.CreateTopic("local", 1, -1)
				cut := here.beginTransaction("cut", "orders", "discarded")
				here.ProduceWith(cut, "local", 0, "half")
				unrelated := here.beginTransaction("unrelated", "local", "whole")
				_, err := reverse(true)
				testcluster.Must(t, err)
				awaitCopied(other, here, "orders")

				if cut.EndTransaction(here.Ctx, kgo.TryCommit) == nil {
					t.Fatal("the commit of a transaction with discarded records was acknowledged")
				}
				testcluster.Must(t, unrelated.EndTransaction(here.Ctx, kgo.TryCommit))
				here.expectCommitted("local", "whole")
			})
		})
	}
}
