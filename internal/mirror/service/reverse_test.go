package service

import (
	"strings"
	"testing"

	"github.com/chronik-stream/chronik/internal/metadata"
	adminv1 "github.com/chronik-stream/chronik/proto/admin/v1"
	clusterv1 "github.com/chronik-stream/chronik/proto/cluster/v1"
)

func TestAFailbackDoesNotTreatAnUnknownTopicIDAsAnotherOne(t *testing.T) {
	local, other := &metadata.Topic{Name: "t", ID: metadata.ID{1}}, metadata.ID{2}
	for want, id := range map[string][]byte{"without its topic ID": nil, "it was recreated here": other[:]} {
		remote := &adminv1.MirroredTopic{Origin: &clusterv1.MirrorTopic{SourceTopicId: id}}
		if got := obstacle(metadata.Empty(), local, remote, "other"); !strings.Contains(got, want) {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}
