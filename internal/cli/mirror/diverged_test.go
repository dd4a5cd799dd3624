package mirror

import (
	"context"
	"errors"
	"maps"
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/chronik-stream/chronik/internal/client"
	"github.com/chronik-stream/chronik/internal/client/mirrors"
	"github.com/chronik-stream/chronik/internal/client/mirrors/losses"
	"github.com/chronik-stream/chronik/internal/record"
	adminv1 "github.com/chronik-stream/chronik/proto/admin/v1"
	clusterv1 "github.com/chronik-stream/chronik/proto/cluster/v1"
)

// oneBatch returns a log with one batch at an offset.
func oneBatch(t *testing.T, offset int64, values ...string) losses.Log {
	builder := record.NewBuilder()
	for _, value := range values {
		builder.Add(1, []byte("key"), []byte(value))
	}
	b, err := builder.Build()
	if err != nil {
		t.Fatal(err)
	}
	b.SetFrame(offset, 0)
	return func(context.Context, int64) ([]byte, error) { return b, nil }
}

func TestTopicsThatDifferBelowTheCutAreSkipped(t *testing.T) {
	other := map[string]losses.Log{
		"compacted": oneBatch(t, 2, "c"),
		"equal":     oneBatch(t, 0, "a", "b"),
		"expired":   oneBatch(t, 0, "x", "y"),
		"longer":    oneBatch(t, 0, "a", "b", "c"),
		"old":       func(context.Context, int64) ([]byte, error) { return nil, kerr.ResourceNotFound },
		"replaced":  oneBatch(t, 0, "a", "x"),
	}
	plan := &adminv1.ReverseMirrorResponse{}
	var discards []mirrors.Discard
	for _, name := range slices.Sorted(maps.Keys(other)) {
		plan.Topics = append(plan.Topics, &adminv1.ReverseMirrorResponse_Topic{Name: name, Points: []*clusterv1.MirrorPoint{{Offset: 2}}})
		d := mirrors.Discard{Topic: name, Cut: 2, End: 2}
		if name == "expired" {
			d.SourceStart = 2
		}
		discards = append(discards, d)
	}
	open := func(_ *adminv1.ReverseMirrorResponse_Topic, d mirrors.Discard) *losses.Partition {
		read := func(ctx context.Context, offset int64, _ bool) (*adminv1.ReadSourceResponse, error) {
			batches, err := other[d.Topic](ctx, offset)
			return &adminv1.ReadSourceResponse{Batches: batches}, err
		}
		return &losses.Partition{Discard: d, Local: oneBatch(t, 0, "a", "b"), ReadOther: read}
	}
	explain := func(err error) error { return errors.New(client.ErrorText(err, "")) }
	reasons, err := findDiverged(t.Context(), plan.Topics, discards, open, explain)
	if got := slices.Sorted(maps.Keys(reasons)); err != nil || !slices.Equal(got, []string{"longer", "replaced"}) {
		t.Fatalf("the diverged topics are %v, with the error %v", got, err)
	}
	strand(plan, reasons)
	if len(plan.Topics) != 4 || len(plan.Stranded) != 2 || plan.Stranded[0].GetPoints()[0].GetOffset() != 0 {
		t.Errorf("the plan is %v", plan)
	}

	other["equal"] = func(context.Context, int64) ([]byte, error) { return nil, kerr.KafkaStorageError }
	_, err = findDiverged(t.Context(), plan.Topics, discards, open, explain)
	if err == nil || errors.Is(err, kerr.KafkaStorageError) || !strings.Contains(err.Error(), "offset 1 of equal-0") {
		t.Errorf("an unreadable batch causes the error %v", err)
	}
	if !strings.Contains(err.Error(), "tiered object") || strings.Contains(err.Error(), "disk") {
		t.Errorf("a lost object is blamed on the disk: %v", err)
	}
}
