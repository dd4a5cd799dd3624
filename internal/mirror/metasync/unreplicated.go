package metasync

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/chronik-stream/chronik/internal/metadata"
	clusterv1 "github.com/chronik-stream/chronik/proto/cluster/v1"
)

// This file finds the records above the source's high watermarks. No fetch returns them, and the lag omits them, but
// producers with acks=1 have an acknowledgment. They stay there while the ISR is smaller than min.insync.replicas.

// unreplicated describes the partitions of a source topic that have records above their high watermarks.
type unreplicated struct {
	watermarks, logEnds map[int32]int64
	err                 error
}

const unreplicatedRecords = "the source has records that too few of its replicas have, so they cannot be copied, and the lag omits them; " +
	"start its replicas, or lower min.insync.replicas there"

// withheld reports whether a new leader has returned -1 instead of its high watermark. It does so until enough replicas have
// all records from before its election (KIP-207).
func (e *sourceEnds) withheld() bool {
	return errors.Is(e.err, kerr.OffsetNotAvailable) && !slices.Contains(e.Ends, nil)
}

// readUnreplicated returns an entry for each topic. The end of the current leader epoch is the log end offset.
func (p *pass) readUnreplicated(ctx context.Context, topics []*metadata.Topic, ends map[string]*sourceEnds) map[string]*unreplicated {
	found, missing := map[string]*unreplicated{}, map[string]int{}
	req := kmsg.NewPtrOffsetForLeaderEpochRequest()
	req.ReplicaID = -1
	for _, t := range topics {
		e := ends[t.Name]
		found[t.Name] = &unreplicated{watermarks: map[int32]int64{}, logEnds: map[int32]int64{}}
		if e.err != nil && !e.withheld() {
			found[t.Name].err = e.err
			continue
		}
		rt := kmsg.OffsetForLeaderEpochRequestTopic{Topic: t.Name}
		for i, end := range e.Ends {
			if e.unread[int32(i)] {
				continue
			}
			rt.Partitions = append(rt.Partitions, kmsg.OffsetForLeaderEpochRequestTopicPartition{
				Partition: int32(i), CurrentLeaderEpoch: end.GetLeaderEpoch(), LeaderEpoch: end.GetLeaderEpoch(),
			})
		}
		req.Topics, missing[t.Name] = append(req.Topics, rt), len(rt.Partitions)
	}
	if len(req.Topics) == 0 {
		return found
	}
	resp, err := call[*kmsg.OffsetForLeaderEpochResponse](ctx, p.client, req)
	for _, rt := range cmp.Or(resp, &kmsg.OffsetForLeaderEpochResponse{}).Topics {
		for _, rp := range rt.Partitions {
			if missing[rt.Topic] == 0 || rp.Partition < 0 || int(rp.Partition) >= len(ends[rt.Topic].Ends) {
				continue
			}
			missing[rt.Topic]--
			u := found[rt.Topic]
			u.err = cmp.Or(u.err, codeError(rp.ErrorCode))
			if watermark := ends[rt.Topic].Ends[rp.Partition].GetOffset(); rp.EndOffset > watermark {
				u.watermarks[rp.Partition], u.logEnds[rp.Partition] = watermark, rp.EndOffset
			}
		}
	}
	for name, count := range missing {
		if count > 0 {
			found[name].err = cmp.Or(found[name].err, err, errOmitted)
		}
	}
	return found
}

// readLateEnds is readEnds with log end offsets in place of withheld high watermarks.
func (p *pass) readLateEnds(ctx context.Context, topics []*metadata.Topic, listed map[string]*sourceTopic) map[string]*sourceEnds {
	ends := p.readEnds(ctx, topics, listed)
	withheld := slices.DeleteFunc(slices.Clone(topics), func(t *metadata.Topic) bool { return !ends[t.Name].withheld() })
	for name, u := range p.readUnreplicated(ctx, withheld, ends) {
		e := ends[name]
		u.raise(e)
		if !slices.ContainsFunc(e.Ends, func(end *clusterv1.MirrorPoint) bool { return end.GetOffset() < 0 }) {
			e.err = u.err
		}
	}
	return ends
}

func (u *unreplicated) raise(e *sourceEnds) {
	for partition, logEnd := range u.logEnds {
		e.Ends[partition].Offset = logEnd
	}
}

// includeUnreplicated raises ends to the log end offsets in the topics that lack a replica, as they often do when a source
// returns from a disaster. An end that cannot be read stays at the high watermark.
func (p *pass) includeUnreplicated(ctx context.Context, topics []*metadata.Topic, listed map[string]*sourceTopic, ends map[string]*sourceEnds) {
	degraded := slices.DeleteFunc(slices.Clone(topics), func(t *metadata.Topic) bool { return ends[t.Name].err != nil || !listed[t.Name].degraded })
	for name, u := range p.readUnreplicated(ctx, degraded, ends) {
		u.raise(ends[name])
	}
}

// blockUnreplicated returns those of some idle topics whose promotion leaves no record behind.
func (p *pass) blockUnreplicated(ctx context.Context, topics []*metadata.Topic, ends map[string]*sourceEnds) (ready []*metadata.Topic) {
	found := p.readUnreplicated(ctx, topics, ends)
	for _, t := range topics {
		switch u := found[t.Name]; {
		case u.err != nil:
			p.block(t, fmt.Sprintf("cannot read the source's log end offsets: %v", u.err))
		case len(u.watermarks) > 0:
			p.block(t, unreplicatedRecords)
		default:
			ready = append(ready, t)
		}
	}
	return ready
}

// noteUnreplicated notes the topics in which such records have stayed since the last pass. Under load, some are always
// being replicated.
func (p *pass) noteUnreplicated(ctx context.Context, r *reading) {
	listed := availableParts(r.listed)
	topics := slices.DeleteFunc(slices.Clone(r.topics), func(t *metadata.Topic) bool { return !listed[t.Name].feeds(t) || listed[t.Name].offline })
	var degraded []*metadata.Topic
	for _, t := range topics {
		if r.listed[t.Name].degraded {
			degraded = append(degraded, t)
		} else if !r.listed[t.Name].offline {
			delete(p.findings, check{checkUnreplicated, t.Name})
		}
	}
	previous := p.unreplicated
	p.unreplicated = p.readUnreplicated(ctx, degraded, p.readEnds(ctx, degraded, listed))
	for name, now := range p.unreplicated {
		switch c, before := (check{checkUnreplicated, name}), previous[name]; {
		case now.err != nil || before == nil || before.err != nil:
		case now.stalledSince(before):
			p.found(c, note{kind: kindNotCopied, topic: name, message: unreplicatedRecords})
		case !r.listed[name].offline: // otherwise the records may be in a partition without a leader
			delete(p.findings, c)
		}
	}
}

func (u *unreplicated) stalledSince(before *unreplicated) bool {
	for partition, watermark := range u.watermarks {
		if earlier, found := before.watermarks[partition]; found && earlier == watermark {
			return true
		}
	}
	return false
}
