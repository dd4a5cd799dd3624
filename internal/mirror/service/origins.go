package service

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/chronik-stream/chronik/internal/metadata"
	"github.com/chronik-stream/chronik/internal/mirror/source"
	adminv1 "github.com/chronik-stream/chronik/proto/admin/v1"
	clusterv1 "github.com/chronik-stream/chronik/proto/cluster/v1"
)

// origins is what a source reports about the topics that were cut over from it.
type origins struct {
	logEnds
	topics map[string]kmsg.MetadataResponseTopic
	// copies has the topics that the source has in turn mirrored from this cluster.
	copies map[string]*adminv1.MirroredTopic
	// copiesDenied is set if the source does not let the mirror's user list them.
	copiesDenied bool
}

func readOrigins(ctx context.Context, client *source.Client, ownID string, topics []*metadata.Topic) (*origins, error) {
	o := &origins{topics: map[string]kmsg.MetadataResponseTopic{}, copies: map[string]*adminv1.MirroredTopic{}}
	cutovers, err := describeCutovers(ctx, client, ownID)
	o.copiesDenied = errors.Is(err, kerr.ClusterAuthorizationFailed)
	if err != nil && !hasNoMirrors(err) && !o.copiesDenied {
		return nil, err
	}
	for _, t := range cutovers.GetTopics() {
		o.copies[t.GetName()] = t
	}
	listed, err := kmsg.NewPtrMetadataRequest().RequestWith(ctx, client)
	if err != nil {
		return nil, err
	}
	for _, t := range listed.Topics {
		if t.Topic != nil {
			o.topics[*t.Topic] = t
		}
	}
	points := map[string][]*clusterv1.MirrorPoint{}
	for _, t := range topics {
		if _, k := o.compareMetadata(t); k != related {
			continue
		}
		for _, p := range o.sharedPartitions(t) {
			points[t.Name] = append(points[t.Name], p.Mirror().GetPoint())
		}
	}
	o.logEnds, err = readLogEnds(ctx, client, points)
	return o, err
}

// kinship is what the source's topic has in common with a topic that was cut over.
type kinship int

const (
	// undecided: the source does not show it, or has taken the topic back. The local topic must not be deleted.
	undecided kinship = iota
	// unrelated: the source has other records, or no such topic.
	unrelated
	// related: the source's topic is still the origin.
	related
)

// compareMetadata returns why t cannot follow the source's topic, or "".
func (o *origins) compareMetadata(t *metadata.Topic) (obstacle string, _ kinship) {
	const failedBack = "the source has become a copy of this cluster; promote it there, and run 'chronik-server mirror reverse' here; " +
		"if the source is in a drill, run 'mirror undo' there instead"
	original, listed := o.topics[t.Name]
	known, copied := t.Mirror.GetSourceTopicId(), o.copies[t.Name]
	switch {
	case t.ReadOnly():
		return "its cutover is not complete; wait until it accepts writes", undecided
	case !listed:
		return "the source has deleted it, or the mirror's user lacks DESCRIBE on it; delete it here too or grant that, and repeat the command, " +
			"because the schemas and group properties keep a drill's changes until then", unrelated
	case original.ErrorCode != 0:
		return fmt.Sprintf("the source cannot describe it: %v", kerr.ErrorForCode(original.ErrorCode)), undecided
	case len(known) > 0 && original.TopicID == [16]byte{}:
		return "the source no longer reports its topic ID, so it may be another topic; " +
			"if a gateway limits the versions of Metadata, upgrade or bypass it, and repeat the command", undecided
	case len(known) > 0 && !bytes.Equal(known, original.TopicID[:]):
		return "the source has deleted it and created it again; to copy the new topic, delete this one, " +
			"and run 'chronik-server mirror resync' if it gets no new copy", unrelated
	case copied != nil && (!isCutOver(copied) || !cutOverLater(t, copied)):
		return failedBack, undecided
	}
	for _, p := range original.Partitions {
		if p.Leader < 0 {
			return fmt.Sprintf("partition %d has no leader at the source", p.Partition), undecided
		}
		// The epochs reveal a failback also if the mirror's user may not describe the source's cutovers.
		if i := int(p.Partition); i >= 0 && i < len(t.Partitions) && t.Partitions[i].Mirror() != nil && p.LeaderEpoch >= t.Partitions[i].Mirror().GetOwnEpoch() {
			if copied == nil && !o.copiesDenied {
				return "the source's leader epochs have passed those of the cutover, as after its own cutover from a third cluster; " +
					"if you do not need the records that were written here, delete the topic and run 'chronik-server mirror resync'", unrelated
			}
			return failedBack, undecided
		}
	}
	if len(t.Partitions) > len(original.Partitions) {
		return fmt.Sprintf("it has %d partitions here, but %d at the source; if a drill has added them, delete the topic here and run "+
			"'chronik-server mirror resync'; adding them at the source cannot be undone, and maps its keys to other partitions",
			len(t.Partitions), len(original.Partitions)), related
	}
	return "", related
}

func (o *origins) sharedPartitions(t *metadata.Topic) []*metadata.Partition {
	return t.Partitions[:min(len(t.Partitions), len(o.topics[t.Name].Partitions))]
}

// divergence returns where a related topic stops being the same as the source's.
func (o *origins) divergence(t *metadata.Topic) *adminv1.ReverseMirrorResponse_Topic {
	shown := divergence(t, mirroredTopic(t).GetPartitions(), t.Mirror.GetSourceTopicId())
	for i := range shown.GetCommitLimits() {
		shown.CommitLimits[i] = o.ends[t.Name][int32(i)].Offset
	}
	return shown
}

// stranded returns what the deletion of a skipped topic would lose, or nil if the remedy is no deletion.
func (o *origins) stranded(t *metadata.Topic) *adminv1.ReverseMirrorResponse_Topic {
	switch _, k := o.compareMetadata(t); k {
	case undecided:
		return nil
	case unrelated:
		return divergence(t, nil, nil)
	}
	shown := o.divergence(t)
	for _, p := range o.sharedPartitions(t) {
		switch kept, err := o.shortened(t.Name, p.Index, p.Mirror().GetPoint()); {
		case err != nil:
			return nil
		case kept != nil: // any transaction may have been open at the earlier cut
			shown.Points[p.Index], shown.TransactionStarts[p.Index], shown.CommitLimits[p.Index] = kept, 0, kept.GetOffset()
		}
	}
	return shown
}

// obstacle returns why t cannot become a copy of the source's topic again, or "".
func (o *origins) obstacle(img *metadata.Image, t *metadata.Topic) string {
	reason, _ := o.compareMetadata(t)
	reason = cmp.Or(reason, tieringObstacle(img, t))
	if reason != "" {
		return reason
	}
	for _, p := range t.Partitions {
		point := p.Mirror().GetPoint()
		switch kept, err := o.shortened(t.Name, p.Index, point); {
		case err != nil:
			return fmt.Sprintf("the source does not report the end of partition %d: %v; try again", p.Index, err)
		case kept != nil:
			return fmt.Sprintf("the source has lost records of partition %d below offset %d, which only this cluster has; "+
				"to copy the topic again, save them with --save, naming the topic only if it was promoted, delete the topic here, "+
				"and run 'chronik-server mirror resync'", p.Index, point.GetOffset())
		}
	}
	return ""
}
