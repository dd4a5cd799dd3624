package objectstore

import (
	"fmt"
	"strings"
	"testing"

	"github.com/chronik-stream/chronik/internal/backup/archive"
	"github.com/chronik-stream/chronik/internal/testutil/testcluster"
)

func TestAVerificationContinuesWithoutATierManifest(t *testing.T) {
	testcluster.RunLong(t, func(t *testing.T) {
		backups := newStore("backups")
		source := start(t, setup{store: backups})
		source.createTiered("t", 1)
		s := source.stop(backups)
		tiered := s.tiered("t")
		root, first := tiered.Keys[0], tiered.Ranges[0]
		verify := func() archive.Report {
			report, err := s.archive.Verify(t.Context(), s.image.Backup().Complete, func(_, _ int64) {})
			testcluster.Must(t, err)
			return report
		}
		intact := verify()

		s.remove(root)
		if r := verify(); len(r.Faults) != 1 || r.Faults[0].Key != root || !r.Faults[0].Rebuilt || r.Bytes != intact.Bytes {
			t.Errorf("without the manifest, the report is %+v; want %d bytes", r, intact.Bytes)
		}
		s.remove(first.Key)
		lost := fmt.Sprintf("offsets %d to %d", first.Start, first.End-1)
		if r := verify(); len(r.Faults) != 1 || r.Faults[0].Rebuilt || !strings.HasSuffix(r.Faults[0].Error(), lost) {
			t.Errorf("without the manifest and %s, the report is %+v", lost, r)
		}
	})
}
