package export

import (
	"testing"

	"github.com/chronik-stream/chronik/internal/kafkadata"
	"github.com/chronik-stream/chronik/internal/kafkadata/kraft"
	"github.com/chronik-stream/chronik/internal/registry/loss"
)

func TestAnUnreportedLossOfSchemasBlocksOnlyANewExport(t *testing.T) {
	disk := diskWith(t, "/data/"+metaName)
	err := loss.Mark(disk, "/data")
	if err != nil {
		t.Fatal(err)
	}
	for _, m := range []*Metadata{{}, nil} {
		n := &Node{fs: disk, dirs: kafkadata.Dirs{Data: "/data", Metadata: "/data"}, Metadata: m}
		findings, err := n.Check(&Snapshot{Image: kraft.NewImage()})
		if err != nil || (Blocked(findings) != nil) != (m != nil) {
			t.Errorf("resumed %t: findings %v, error %v", m == nil, findings, err)
		}
	}
}
