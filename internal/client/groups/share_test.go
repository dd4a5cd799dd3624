package groups

import (
	"strings"
	"sync/atomic"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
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

func TestCheckShareWaitsForTheFirstCoordinator(t *testing.T) {
	cluster, err := kfake.NewCluster(kfake.NumBrokers(1))
	if err != nil {
		t.Fatal(err)
	}
	defer cluster.Close()
	var attempts atomic.Int32
	cluster.ControlKey(int16(kmsg.FindCoordinator), func(req kmsg.Request) (kmsg.Response, error, bool) {
		cluster.KeepControl()
		if attempts.Add(1) > 4 {
			return nil, nil, false
		}
		resp := req.ResponseKind().(*kmsg.FindCoordinatorResponse)
		resp.Coordinators = []kmsg.FindCoordinatorResponseCoordinator{{Key: "workers", ErrorCode: kerr.CoordinatorNotAvailable.Code}}
		return resp, nil, true
	})
	kafka, err := kgo.NewClient(kgo.SeedBrokers(cluster.ListenAddrs()...), kgo.RequestRetries(0))
	if err != nil {
		t.Fatal(err)
	}
	defer kafka.Close()
	c := Client{Kafka: kafka, Admin: kadm.NewClient(kafka), AllowPartial: func(err error, _ string) error { return err }}
	if exists, err := c.CheckShare(t.Context(), "workers"); exists || err != nil {
		t.Errorf("got %t and %v after %d attempts, want a missing group", exists, err, attempts.Load())
	}
}
