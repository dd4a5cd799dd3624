package mirror

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/chronik-stream/chronik/internal/record"
	mirrorv1 "github.com/chronik-stream/chronik/proto/mirror/v1"
)

func keyedBatch(t *testing.T, base int64, keys ...int) record.Batch {
	builder := record.NewBuilder()
	builder.BaseOffset = base
	for _, key := range keys {
		builder.Add(1, fmt.Append(nil, key), []byte("value"))
	}
	b, err := builder.Build()
	if err != nil {
		t.Fatal(err)
	}
	return b
}

func TestAnAuditFindsTheSameValuesWithLittleMemory(t *testing.T) {
	var keys []int
	for key := range 100 {
		keys = append(keys, key)
	}
	// The source has kept the first ten records, and later ones supersede all but two of the others.
	own, theirs, later := keyedBatch(t, 0, keys...), keyedBatch(t, 0, keys[:10]...), keyedBatch(t, 100, keys[11:99]...)
	for _, limit := range []int{1000, 8} {
		a, passes := NewAudit(limit), 0
		var found []int64
		for more := true; more; more = a.NextPass() {
			if err := a.Compare(own, theirs); err != nil || len(a.Suspects()) > limit {
				t.Fatalf("%d keys are held with a limit of %d: %v", len(a.Suspects()), limit, err)
			}
			if err := a.Supersede(later); err != nil {
				t.Fatal(err)
			}
			found, passes = append(found, a.Suspects()...), passes+1
		}
		slices.Sort(found)
		if !slices.Equal(found, []int64{10, 99}) || (passes > 1) != (limit < 90) {
			t.Errorf("with a limit of %d, %d passes find the offsets %v; want 10 and 99", limit, passes, found)
		}
	}
}

func TestAnUnauditedCopyIsNotPromoted(t *testing.T) {
	status := &mirrorv1.PartitionStatus{HighWatermark: 5, LastStable: 5, FetchedMs: 1, Unaudited: true}
	blockers := new(Promotion).Observe(time.Now(), Usage{Ends: Ends{{Offset: 5}}}, []*mirrorv1.PartitionStatus{status})
	if !strings.Contains(strings.Join(blockers, "\n"), "partition 0 is being compared with the source") {
		t.Errorf("the promotion waits only for %q", blockers)
	}

	status.LastStable = 2
	blockers = new(Promotion).Observe(time.Now(), Usage{Ends: Ends{{Offset: 5}}}, []*mirrorv1.PartitionStatus{status})
	if !strings.Contains(strings.Join(blockers, "\n"), "partition 0 has an open transaction at offset 2") {
		t.Errorf("the promotion does not name the transaction that blocks the audit: %q", blockers)
	}
}
