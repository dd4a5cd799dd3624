package live

import (
	"context"
	"fmt"
	"slices"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"
)

func TestTheLaterKeysOfTheSecondCopyNeedNoFurtherPass(t *testing.T) {
	const below, limit = 2, 4
	record := func(offset int64, key string) *kgo.Record {
		return &kgo.Record{Offset: offset, Key: []byte(key), Value: []byte("v")}
	}
	first, second := []*kgo.Record{record(0, "lost"), record(1, "rewritten")}, []*kgo.Record{record(below, "rewritten")}
	for offset := int64(below + 1); offset < 100; offset++ {
		second = append(second, record(offset, fmt.Sprint("new", offset)))
	}
	scans := 0
	scanOf := func(records []*kgo.Record) Scan {
		return func(_ context.Context, visit func(*kgo.Record)) error {
			scans++
			for _, r := range records {
				visit(r)
			}
			return nil
		}
	}
	var differing []int64
	err := Compare(t.Context(), scanOf(first), scanOf(second), below, limit, func(a, _ Version) { differing = append(differing, a.Offset) })
	if err != nil || scans != 2 || !slices.Equal(differing, []int64{0}) {
		t.Errorf("got the offsets %v in %d scans, and %v; want offset 0 in 2 scans", differing, scans, err)
	}
}
