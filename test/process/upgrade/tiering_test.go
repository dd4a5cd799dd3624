//go:build upgrade

package upgrade

import (
	"fmt"

	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/chronik-stream/chronik/internal/testutil/wait"
)

func enableTiering(topic string) []string {
	return []string{"topic", "alter", topic, "-c", "remote.storage.enable=true", "-c", "segment.ms=1000", "-c", "local.retention.ms=1000"}
}

// tier enables tiering, and waits until the leaders have the existing records only in the store.
func (r *rolling) tier(topics ...string) {
	r.t.Helper()
	for _, topic := range topics {
		r.done(enableTiering(topic)...)
	}
	wait.For(r.t, "the eviction of the first segments", func() error {
		starts, err := r.adm.ListLocalLogStartOffsets(r.ctx, topics...)
		starts.Each(func(o kadm.ListedOffset) {
			if o.Offset <= 0 {
				err = fmt.Errorf("%+v", o)
			}
		})
		return err
	})
}
