package migration

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/chronik-stream/chronik/internal/config"
	"github.com/chronik-stream/chronik/internal/kafkadata/kraft"
	"github.com/chronik-stream/chronik/internal/metadata"
	"github.com/chronik-stream/chronik/internal/testutil/wait"
)

// staleReplica writes topics that allow unclean elections, and whose last record only broker c has.
func (r *rig) staleReplica() map[string][]string {
	want := map[string][]string{}
	for name, p := range map[string]kraft.Partition{
		"in-sync":    {ISR: []int32{r.c}, Leader: r.c},
		"eligible":   {EligibleLeaderReplicas: []int32{r.c}, Leader: -1},
		"last-known": {LastKnownELR: []int32{r.c}, Leader: -1},
	} {
		p.Replicas = []int32{r.a, r.c}
		allow := kraft.Config{ResourceType: int8(config.KindTopic), ResourceName: name, Name: "unclean.leader.election.enable", Value: new("true")}
		r.log = slices.Concat(r.log, topic(name, p), []any{allow})
		r.writeLog(name, 0, "ab", r.a)
		r.writeLog(name, 0, "abc", r.c)
		want[name] = []string{"abc"}
	}
	r.writeMetadata(1, r.log, r.Nodes...)
	return want
}

func TestUncleanElectionsWaitForTheImportedISR(t *testing.T) {
	t.Run("late", func(t *testing.T) {
		run(t, 6, func(r *rig) {
			want := r.staleReplica()
			r.Must(r.Node(r.c).Files().Remove(cleanMarker))
			r.start(1, 2, 3, r.a, r.b)
			time.Sleep(15 * time.Second)
			r.start(r.c)
			r.expect(want)
		})
	})
	t.Run("together", func(t *testing.T) {
		run(t, 3, func(r *rig) {
			want := r.staleReplica()
			r.start(r.a, r.b, r.c)
			r.expect(want)
		})
	})
}

func TestUncleanElectionsResumeAfterAnImport(t *testing.T) {
	run(t, 6, func(r *rig) {
		r.staleReplica()
		r.start(1, 2, 3, r.b, r.c)
		partition := func() *metadata.Partition { return r.Image().Partition(topicID("in-sync"), 0) }
		await := func(what string, holds func(*metadata.Partition) bool) {
			wait.For(r.T, what, func() error {
				if p := partition(); !holds(p) {
					return fmt.Errorf("%+v", p)
				}
				return nil
			})
		}
		await("the directory of the leader", func(p *metadata.Partition) bool { return p.Directories[1] != metadata.ImportedDirectory })
		r.Must(r.Node(r.c).Stop())
		r.start(r.a)
		await("an unclean election", func(p *metadata.Partition) bool { return p.Leader == r.a })
	})
}
