package export

import (
	"fmt"
	"strings"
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

func TestALossOfSchemasInASecondaryDirectoryBlocksTheExport(t *testing.T) {
	disk := diskWith(t, "/data/"+metaName, "/other/"+lossMarker)
	n := &Node{fs: disk, dirs: kafkadata.Dirs{Data: "/data", Metadata: "/data", Others: []string{"/other"}}, Metadata: &Metadata{}}
	var r report
	n.checkSchemas(&r, kraft.NewImage())
	if !strings.Contains(fmt.Sprint(r), "has not reported the loss") {
		t.Errorf("the report is %v", r)
	}
}
