package mirror

import (
	"context"
	"fmt"
	"slices"

	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/chronik-stream/chronik/internal/client"
	"github.com/chronik-stream/chronik/internal/client/mirrors"
	adminv1 "github.com/chronik-stream/chronik/proto/admin/v1"
)

// unread lists the partitions that would lose records which the preview has not read.
type unread struct {
	unreplicated []string // they had records above the high watermark, whose number the preview shows
	written      []string // they have received records since
	replaced     []string // an upload, or a new leader with a formerly compacted log, makes them drop records that were not compared
}

// recheck runs directly before the truncation. With --save, it fails if the files are incomplete. Otherwise it only
// warns, because a reversal is also the way to stop producers that still write to the former source.
func (r *reverser) recheck(ctx context.Context, result *reversal) error {
	if err := r.recheckCommits(ctx, result.Partitions); err != nil {
		return err
	}
	var replaced []string
	err := r.request(ctx, func(ctx context.Context) (err error) {
		replaced, err = r.findReplaced(ctx, result)
		return err
	})
	if err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, r.Timeout)
	defer cancel()
	ends, err := mirrors.LogEnds(ctx, r.Admin, result.Topics...) // last, because only --save notices a later write
	if err != nil {
		return err
	}
	u := findWrites(result.Partitions, ends)
	u.replaced = replaced
	if r.saveDir != "" {
		r.saved = savedTopics(ends)
		return u.rejection()
	}
	r.Warn(u.warnings()...)
	return nil
}

func savedTopics(logEnds kadm.ListedOffsets) (topics []*adminv1.SavedTopic) {
	for name, partitions := range logEnds {
		t := &adminv1.SavedTopic{Name: name}
		for i := range int32(len(partitions)) {
			t.LogEnds = append(t.LogEnds, partitions[i].Offset)
		}
		topics = append(topics, t)
	}
	return topics
}

func findWrites(partitions []loss, logEnds kadm.ListedOffsets) (u unread) {
	for _, l := range partitions {
		if l.Unreplicated > 0 {
			u.unreplicated = append(u.unreplicated, l.name())
		}
		if logEnds[l.Topic][l.Partition].Offset != l.End+l.Unreplicated {
			u.written = append(u.written, l.name())
		}
	}
	return u
}

func (r *reverser) findReplaced(ctx context.Context, result *reversal) (replaced []string, err error) {
	plan, err := r.send(ctx, r.Kafka, result.Topics, false)
	if err != nil {
		return nil, err
	}
	byName := topicsByName(plan.GetTopics())
	for _, l := range result.Partitions {
		starts := byName[l.Topic].GetRecopyStarts()
		emptied := !l.Recopied && !l.FormerlyCompacted && slices.Contains(byName[l.Topic].GetFormerlyCompacted(), l.Partition)
		if emptied || int(l.Partition) < len(starts) && max(starts[l.Partition], l.Start) < l.Cut-l.Replaced {
			replaced = append(replaced, l.name())
		}
	}
	return replaced, nil
}

func (u unread) rejection() error {
	switch {
	case len(u.unreplicated) > 0:
		return fmt.Errorf("nothing was discarded, because the last records of %s are not replicated yet, and cannot be saved; "+
			"stop the producers, start all replicas or lower min.insync.replicas, and repeat the command", client.Some(u.unreplicated))
	case len(u.written) > 0:
		return fmt.Errorf("nothing was discarded, because %s received records or transaction markers during the save; stop any producers, and repeat the command",
			client.Some(u.written))
	case len(u.replaced) > 0:
		return fmt.Errorf("nothing was discarded, because %s was uploaded to the object store or changed its leader during the save; repeat the command",
			client.Some(u.replaced))
	}
	return nil
}

func (u unread) warnings() (list []string) {
	if len(u.written) > 0 {
		list = append(list, fmt.Sprintf("%s received records after the preview; they are discarded too, but the result does not count them",
			client.Some(u.written)))
	}
	if len(u.replaced) > 0 {
		list = append(list, fmt.Sprintf("%s was uploaded to the object store or changed its leader after the preview, "+
			"so the other cluster's records replace more than were compared", client.Some(u.replaced)))
	}
	return list
}
