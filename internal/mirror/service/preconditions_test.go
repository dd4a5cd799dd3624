package service

import (
	"testing"

	"github.com/chronik-stream/chronik/internal/metadata"
	metadatav1 "github.com/chronik-stream/chronik/proto/metadata/v1"
)

func TestProducerIDsBelowTheFloorAreOld(t *testing.T) {
	for _, none := range []bool{false, true} {
		ids := &metadatav1.ProducerIds{Next: 1 << 45, Floor: 1 << 45, NoneBelowFloor: none}
		img, _ := metadata.Empty().Apply(1, []*metadata.Record{{Kind: &metadatav1.Record_ProducerIds{ProducerIds: ids}}})
		if got := mayHaveOldProducers(img, "source"); got == none {
			t.Errorf("with %v, mayHaveOldProducers returns %t", ids, got)
		}
	}
}
