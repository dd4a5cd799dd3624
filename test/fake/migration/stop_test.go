package migration

import (
	"errors"
	"strings"
	"testing"

	"github.com/chronik-stream/chronik/internal/testutil/wait"
)

func TestAWaitingBrokerShutsDownCleanly(t *testing.T) {
	run(t, dedicated, func(r *rig) {
		want := r.healthy()
		r.Node(r.a).Start()
		wait.For(r.T, "the check", func() error {
			if !strings.Contains(r.RecentLogs(), "import finding") {
				return errors.New("the broker has logged no finding")
			}
			return nil
		})
		r.Must(r.Node(r.a).Stop())

		r.start(1, 2, 3, r.a, r.b, r.c)
		r.expect(want)
	})
}
