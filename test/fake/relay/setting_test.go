package relay

import (
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/chronik-stream/chronik/internal/testutil/testcluster"
)

func TestAnInternalTopicRejectsTheRelay(t *testing.T) {
	testcluster.Run(t, func(t *testing.T) {
		c := start(t, testcluster.Options{Properties: map[string]string{"offsets.topic.num.partitions": "1"}}, 1)
		var offsets kadm.Offsets
		offsets.AddOffset(orders, 0, 0, -1)
		c.Must(c.Admin.CommitAllOffsets(c.Ctx, "billing", offsets))
		if err := c.setRelay("__consumer_offsets", true); err == nil || !strings.Contains(err.Error(), "cannot use the zone relay") {
			t.Errorf("got %v", err)
		}
	})
}
