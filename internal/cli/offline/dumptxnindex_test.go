package offline

import (
	"path/filepath"
	"strings"
	"testing"

	"github.com/chronik-stream/chronik/internal/cli/command"
	"github.com/chronik-stream/chronik/internal/record"
	"github.com/chronik-stream/chronik/internal/storage/txnindex"
)

// writeMarkers writes a segment in which producer 7 aborts at offsets 1 and 5 and commits at offset 3.
func writeMarkers(t *testing.T, dir string) {
	var batches [][]byte
	for i, commit := range []bool{false, true, false} {
		b := record.NewBuilder()
		b.BaseOffset, b.ProducerID, b.ProducerEpoch, b.BaseSequence, b.Transactional = int64(2*i), 7, 0, int32(i), true
		b.Add(second, nil, []byte("v"))
		marker := record.NewMarker(7, 0, record.Marker{Commit: commit, CoordinatorEpoch: 4}, second)
		marker.SetBaseOffset(int64(2*i + 1))
		batches = append(batches, build(t, b), marker)
	}
	write(t, filepath.Join(dir, "00000000000000000000.log"), batches...)
}

func TestDumpTransactions(t *testing.T) {
	t.Chdir(t.TempDir())
	writeMarkers(t, "orders-0")
	_, out, _ := run("dump-log", "orders-0")
	for want, n := range map[string]int{"control=true marker=abort coordinatorEpoch=4\n": 2, "control=true marker=commit coordinatorEpoch=4\n": 1} {
		if strings.Count(out, want) != n {
			t.Errorf("want %q %d times in\n%s", want, n, out)
		}
	}

	path := filepath.Join("orders-0", "00000000000000000000.txnindex")
	index := txnindex.Encode(nil, []txnindex.Entry{{ProducerID: 7, First: 0, Last: 1, Stable: 2}, {ProducerID: 7, First: 4, Last: 5, Stable: 6}})
	write(t, path, index)
	first := "  aborted producerId=7 first=0 last=1 lastStable=2\n"
	golden(t, 0, "txnindex file="+path+" bytes=68\n"+first+"  aborted producerId=7 first=4 last=5 lastStable=6\n", "dump-log", path)
	golden(t, 0, "4\n", "dump-log", path, "--from", "2", "--format", "name")
	if code, out, log := run("dump-log", "orders-0", "--verify"); code != 0 {
		t.Errorf("exit code %d: %s%s", code, out, log)
	}

	index[txnindex.EntrySize+1] = 9
	write(t, path, index)
	golden(t, command.ExitFailed, "txnindex file="+path+" bytes=68\n"+first+
		"problem at="+path+`:34 error="invalid transaction index: unsupported entry version 9"`+"\n", "dump-log", path)
}

func TestVerifyTransactionIndex(t *testing.T) {
	for want, entries := range map[string][]txnindex.Entry{
		"no abort marker of producer 7 at offset 3":  {{ProducerID: 7, First: 2, Last: 3}},
		"no abort marker of producer 8 at offset 1":  {{ProducerID: 8, Last: 1}},
		"no abort marker of producer 7 at offset 9":  {{ProducerID: 7, Last: 9}},
		"offset 1 follows the marker at offset 5":    {{ProducerID: 7, First: 4, Last: 5}, {ProducerID: 7, Last: 1}},
		"a transaction starts at offset 2 and ends ": {{ProducerID: 7, First: 2, Last: 1}},
	} {
		dir := filepath.Join(t.TempDir(), "orders-0")
		writeMarkers(t, dir)
		write(t, filepath.Join(dir, "00000000000000000000.txnindex"), txnindex.Encode(nil, entries))
		if code, out, _ := run("dump-log", dir, "--verify"); code != command.ExitFailed || !strings.Contains(out, want) {
			t.Errorf("exit code %d, want %q in %s", code, want, out)
		}
	}
}
