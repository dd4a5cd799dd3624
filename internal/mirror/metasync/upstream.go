package metasync

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/chronik-stream/chronik/internal/client"
	"github.com/chronik-stream/chronik/internal/metadata"
	"github.com/chronik-stream/chronik/internal/mirror"
	adminv1 "github.com/chronik-stream/chronik/proto/admin/v1"
	mirrorv1 "github.com/chronik-stream/chronik/proto/mirror/v1"
)

// This file finds the source's topics that are themselves copies, and are behind their origin. Such a topic looks idle and
// fully copied, although the origin has acknowledged further records.

const behindOrigin = "the source's topic is itself a copy that is paused, stopped or behind, and the lag omits the records that it lacks; " +
	"check 'chronik-server mirror describe' in the source"

const lacksSchemas = "the source's topic is itself a copy whose schemas are not fully copied, so its records can lack a schema or decode " +
	"with the wrong one; check 'chronik-server mirror describe' in the source"

const lacksMetadata = "the source's topic is itself a copy whose group offsets, partitions or ACLs may be outdated; " +
	"check 'chronik-server mirror describe' in the source"

const missesLateWrites = "the source has cut this topic over, as in a drill, and lacks the records that its origin has received since; " +
	"group offsets can be ahead of them, so check 'chronik-server mirror describe' in the source"

const copiesItself = "the source's topic is a copy of this one, so neither accepts writes; " +
	"run 'chronik-server mirror failover' for the topic in the cluster that the applications should use"

// upstream is the state of a copy in the source.
type upstream struct {
	stale         bool // it has not been complete within the quiet period
	lagging       bool // it lacks known records
	schemasBehind bool // the source's mirror has not copied all schemas
	offsetsHeld   bool // the source's mirror stores no group offsets
	failing       bool // its copy of the metadata has an error
	lateWrites    bool // it is writable, but its origin has received records too
	circular      bool // it follows this cluster, as after an undo and a failback at the same time
}

func upstreamOf(m *adminv1.MirrorDescription, t *adminv1.MirroredTopic) (u upstream) {
	switch t.GetOrigin().GetState() {
	case statePromoted, stateFailedOver:
		u.lateWrites = slices.ContainsFunc(m.GetSync().GetNotes(), func(n *mirrorv1.SyncStatus_Note) bool {
			return n.GetKind() == kindLateWrites && n.GetTopic() == t.GetName()
		})
		return u
	case statePaused, stateStopped:
		u.stale = true
	default:
	}
	for _, p := range t.GetPartitions() {
		u.stale = u.stale || p.GetLagMs() < 0 || p.GetLagMs() > mirror.QuietPeriod.Milliseconds()
		u.lagging = u.lagging || p.GetLagRecords() != 0
	}
	schemaErr := mirror.SchemasBehind(m.GetSchemas())
	u.schemasBehind = schemaErr != nil
	for _, n := range m.GetSync().GetNotes() {
		u.stale = u.stale || n.GetTopic() == t.GetName() && isBeyondLag(n)
		u.offsetsHeld = u.offsetsHeld || n.GetKind() == kindOffsetsHeld
		isAboutSchemas := schemaErr != nil && string(n.GetMessage()) == schemaErr.Error() // hidesSchemas covers that
		u.failing = u.failing || n.GetKind() == kindError && !isAboutSchemas
	}
	return u
}

// isBeyondLag reports whether a note of the source's mirror describes what its own lag omits.
func isBeyondLag(n *mirrorv1.SyncStatus_Note) bool {
	return slices.Contains([]string{unreplicatedRecords, behindOrigin, lacksSchemas, lacksMetadata}, string(n.GetMessage()))
}

// hidesSchemas reports whether the status of this cluster's schemas omits those that the source lacks.
func (u upstream) hidesSchemas(status *mirrorv1.SchemaStatus) bool {
	return u.schemasBehind && status.GetState() != mirrorv1.SchemaStatus_STATE_OFF
}

// readUpstream returns the source's copies by name. Most sources cannot respond, so only an outage counts as an error.
func (p *pass) readUpstream(ctx context.Context, topics []*metadata.Topic, listed map[string]*sourceTopic) (map[string]upstream, error) {
	mayBeCopy := func(t *metadata.Topic) bool {
		s := listed[t.Name]
		return s != nil && slices.ContainsFunc(s.epochs, func(epoch int32) bool { return epoch >= metadata.MirrorHeadroom })
	}
	if !slices.ContainsFunc(topics, mayBeCopy) || time.Now().Before(p.upstreamNotBefore) || !p.sourceMayMirror(ctx) {
		return nil, nil
	}
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	describe := &adminv1.Request_DescribeMirrors{DescribeMirrors: &adminv1.DescribeMirrorsRequest{}}
	resp, err := client.Call(ctx, p.client, &adminv1.Request{Operation: describe})
	if errors.Is(err, kerr.ClusterAuthorizationFailed) {
		p.upstreamNotBefore = time.Now().Add(deniedRetry)
	}
	if err != nil && isOutage(err) {
		return nil, fmt.Errorf("cannot check whether the source's topic is itself a copy: %w", err)
	}
	found := map[string]upstream{}
	for _, m := range resp.GetDescribeMirrors().GetMirrors() {
		for _, t := range m.GetTopics() {
			u := upstreamOf(m, t)
			if m.GetMirror().GetSourceClusterId() == p.img.Load().ClusterID() {
				state, local := t.GetOrigin().GetState(), p.img.Load().TopicByName(t.GetName())
				u.circular = state != statePromoted && state != stateFailedOver && local != nil && local.Mirroring()
				u.lateWrites = false // in a failback, they were this cluster's, and the reversal has shown them
			}
			found[t.GetName()] = u
		}
	}
	return found, nil
}

// noteUpstream stores its notes with those of unreplicated records, which the lag omits too.
func (p *pass) noteUpstream(ctx context.Context, r *reading) {
	found, err := p.readUpstream(ctx, r.topics, r.listed)
	if err != nil {
		return
	}
	var notes []note
	for _, t := range r.topics {
		switch u := found[t.Name]; {
		case u.circular:
			p.notes.add(note{kind: kindError, topic: t.Name, message: copiesItself})
		case u.stale:
			notes = append(notes, note{kind: kindNotCopied, topic: t.Name, message: behindOrigin})
		case u.lateWrites: // it blocks no promotion, because the cutover may be final
			notes = append(notes, note{kind: kindNotCopied, topic: t.Name, message: missesLateWrites})
		case u.hidesSchemas(r.schemas):
			notes = append(notes, note{kind: kindNotCopied, topic: t.Name, message: lacksSchemas})
		case u.failing || u.offsetsHeld && len(p.mirror.GetGroups()) > 0:
			notes = append(notes, note{kind: kindNotCopied, topic: t.Name, message: lacksMetadata})
		}
	}
	p.found(check{kind: checkUnreplicated}, notes...)
}

// blockUpstream returns those of some idle topics whose source has all records, schemas and metadata of its origin.
func (p *pass) blockUpstream(ctx context.Context, topics []*metadata.Topic, r *reading) (ready []*metadata.Topic) {
	found, err := p.readUpstream(ctx, topics, r.listed)
	for _, t := range topics {
		switch u := found[t.Name]; {
		case err != nil:
			p.block(t, err.Error())
		case u.circular:
			p.block(t, copiesItself)
		case u.stale || u.lagging:
			p.block(t, behindOrigin)
		case u.hidesSchemas(r.schemas):
			p.block(t, lacksSchemas)
		case u.failing || u.offsetsHeld && len(p.mirror.GetGroups()) > 0:
			p.block(t, lacksMetadata)
		default:
			ready = append(ready, t)
		}
	}
	return ready
}
