package groups

import (
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
)

func TestAShareGroupsDeletedRecordsAreReported(t *testing.T) {
	at := func(offset int64) kadm.ListedOffsets { return kadm.ListedOffsets{"jobs": {0: {Offset: offset}}} }
	offsets := shareOffsets{
		starts: kadm.OffsetResponses{"jobs": {0: {Offset: kadm.Offset{Topic: "jobs", At: 4}}}},
		lags:   map[key]int64{{"jobs", 0}: 6},
	}
	for logStart, want := range map[int64]string{
		4:  "",
		10: "offsets 4 to 9 of jobs-0 were deleted before the group settled all of them; it continues after them",
	} {
		var d Description
		d.Type = Share
		d.setShareLag(offsets, at(logStart), at(10))
		if got := strings.Join(d.Notes(BeforeStart), "; "); got != want {
			t.Errorf("log start %d: got %q, want %q", logStart, got, want)
		}
	}
}
