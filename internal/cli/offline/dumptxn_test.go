package offline

import (
	"path/filepath"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/chronik-stream/chronik/internal/coordinator/txn"
	"github.com/chronik-stream/chronik/internal/record"
)

func TestDumpTransactionState(t *testing.T) {
	t.Chdir(t.TempDir())
	md := txn.Metadata{
		Producer: txn.Producer{ID: 7, Epoch: 2}, State: txn.Ongoing, TimeoutMillis: 60000, StartMillis: second,
		Partitions: txn.Partitions{{Topic: "orders", Index: 4}},
	}
	r := md.Record("shop 1")
	b := record.NewBuilder()
	b.Add(second, r.Key, r.Value)
	b.Add(second, r.Key, nil)
	b.Add(second, r.Key, []byte{0})
	b.Add(second, []byte{0, 9}, nil)
	segment := filepath.Join("__transaction_state-3", "00000000000000000000.log")
	write(t, segment, build(t, b))

	want := `    transaction offset=0 timestamp=2025-11-24T16:00:00.000Z transactionalId="shop 1" state=Ongoing producerId=7 producerEpoch=2 timeoutMs=60000 startedAt=2025-11-24T16:00:00.000Z partitions=[orders-4]
    transaction-deleted offset=1 timestamp=2025-11-24T16:00:00.000Z transactionalId="shop 1"
    unreadable offset=2 timestamp=2025-11-24T16:00:00.000Z transactionalId="shop 1" error="value of a transactional id: shorter than its version"
    other offset=3 timestamp=2025-11-24T16:00:00.000Z key="\x00\t"
`
	for _, args := range [][]string{{"dump-log", filepath.Dir(segment)}, {"dump-log", segment, "--transactions"}} {
		_, out, _ := run(args...)
		_, records, _ := strings.Cut(out, "timestampType=CreateTime\n")
		if diff := cmp.Diff(want, records); diff != "" {
			t.Errorf("%v: %s", args, diff)
		}
	}
}
