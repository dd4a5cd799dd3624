package mirror

import (
	"context"
	"fmt"

	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/chronik-stream/chronik/internal/client"
	"github.com/chronik-stream/chronik/internal/client/mirrors"
)

// unread lists the partitions that would lose records which the preview has not read.
type unread struct {
	unreplicated []string // they had records above the high watermark, whose number the preview shows
	written      []string // they have received records since
	uploaded     []string // an upload since makes them drop records that were not compared
}

// recheck runs directly before the truncation. With --save, it fails if the files are incomplete. Otherwise it only
// warns, because a reversal is also the way to stop producers that still write to the former source.
func (r *reverser) recheck(ctx context.Context, result *reversal) error {
	ends, err := mirrors.LogEnds(ctx, r.Admin, result.Topics...)
	if err != nil {
		return err
	}
	u := findWrites(result.Partitions, ends)
	u.uploaded, err = r.findUploads(ctx, result)
	if err != nil {
		return err
	}
	if r.saveDir != "" {
		return u.rejection()
	}
	r.Warn(u.warnings()...)
	return nil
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

func (r *reverser) findUploads(ctx context.Context, result *reversal) (uploaded []string, err error) {
	if len(result.tiered) == 0 {
		return nil, nil
	}
	plan, err := r.send(ctx, result.tiered, false)
	if err != nil {
		return nil, err
	}
	byName := topicsByName(plan.GetTopics())
	for _, l := range result.Partitions {
		starts := byName[l.Topic].GetRecopyStarts()
		if int(l.Partition) < len(starts) && max(starts[l.Partition], l.Start) < l.Cut-l.Replaced {
			uploaded = append(uploaded, l.name())
		}
	}
	return uploaded, nil
}

func (u unread) rejection() error {
	switch {
	case len(u.unreplicated) > 0:
		return fmt.Errorf("nothing was discarded, because the last records of %s are not replicated yet, and cannot be saved; "+
			"stop the producers, start all replicas or lower min.insync.replicas, and repeat the command", client.Some(u.unreplicated))
	case len(u.written) > 0:
		return fmt.Errorf("nothing was discarded, because %s received records during the save; stop the producers, and repeat the command",
			client.Some(u.written))
	case len(u.uploaded) > 0:
		return fmt.Errorf("nothing was discarded, because %s was uploaded to the object store during the save; repeat the command",
			client.Some(u.uploaded))
	}
	return nil
}

func (u unread) warnings() (list []string) {
	if len(u.written) > 0 {
		list = append(list, fmt.Sprintf("%s received records after the preview; they are discarded too, but the result does not count them",
			client.Some(u.written)))
	}
	if len(u.uploaded) > 0 {
		list = append(list, fmt.Sprintf("%s was uploaded to the object store after the preview, so the other cluster's records replace "+
			"more than were compared", client.Some(u.uploaded)))
	}
	return list
}
