package follower

import (
	"testing"

	"github.com/chronik-stream/chronik/internal/metadata"
)

func TestALocalTopicKeepsOnlyTheIDsOfRecordNameSubjects(t *testing.T) {
	img, _ := metadata.Empty().Apply(1, []*metadata.Record{metadata.TopicRecord(metadata.ID{1, 2}, "local")})
	o := relationAfterReversal(img, "source", "reversed")
	for subject, want := range map[string]bool{"com.R": true, "x-com.R": true, "x-value": false, "x-value.displaced-3": false, "com.R.displaced-3": true} {
		if got := o.KeepsIDs(subject); got != want {
			t.Errorf("subject %s keeps its IDs: %t, want %t", subject, got, want)
		}
	}
}
