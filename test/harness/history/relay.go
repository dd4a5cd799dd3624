package history

import (
	"context"
	"math/rand/v2"
	"slices"
	"strconv"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/chronik-stream/chronik/internal/metadata"
	"github.com/chronik-stream/chronik/internal/platform/clock"
)

// Zones are the racks of a schedule with the zone relay.
var Zones = []string{"a", "b", "c"}

// RelayLinger is a zone.relay.linger.ms with which the workload's synchronous writers keep their pace.
const RelayLinger = "40"

// SwitchRelay enables and disables the zone relay for random topics, until ctx ends. It is on for most of the time.
func (w *Workload) SwitchRelay(ctx context.Context, rng *rand.Rand) {
	k := w.Clients(nil)
	defer k.Close()
	admin := kadm.NewClient(k)
	for clock.Sleep(ctx, time.Duration(rng.IntN(2000))*time.Millisecond) == nil {
		asking, cancel := context.WithTimeout(ctx, 2*time.Second)
		if topics, err := admin.ListTopics(asking); err == nil {
			names := slices.DeleteFunc(topics.Names(), func(string) bool { return rng.IntN(2) == 0 })
			change := kadm.AlterConfig{Name: metadata.RelaySetting, Value: new(strconv.FormatBool(rng.IntN(4) > 0))}
			_, _ = admin.AlterTopicConfigs(asking, []kadm.AlterConfig{change}, names...) // faults and deletions make some fail
		}
		cancel()
	}
}
