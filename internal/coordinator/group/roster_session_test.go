package group

import (
	"log/slog"
	"strings"
	"testing"

	"github.com/chronik-stream/chronik/internal/coordinator"
)

func TestGroupThatNeverHadMembersLoadsWithoutWarning(t *testing.T) {
	var log strings.Builder
	m := New(Options{Logger: slog.New(slog.NewTextHandler(&log, nil))})
	firstEpoch := coordinator.Record{Key: []byte("\x00\x03\x00\x01g"), Value: []byte{0, 0, 0, 0, 0, 1, 0}}
	if err := m.Apply(firstEpoch); err != nil {
		t.Fatal(err)
	}
	var records []coordinator.Record
	for _, step := range m.Loaded(coordinator.Now{}).Then {
		records = append(records, step(coordinator.Now{}).Records...)
	}
	if len(records) == 0 || log.Len() > 0 {
		t.Errorf("wrote %d records, and logged %q", len(records), log.String())
	}
}
