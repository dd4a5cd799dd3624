package metasync

import (
	"bytes"
	"context"
	"errors"
	"maps"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/chronik-stream/chronik/internal/client"
	"github.com/chronik-stream/chronik/internal/metadata"
	"github.com/chronik-stream/chronik/internal/mirror"
	adminv1 "github.com/chronik-stream/chronik/proto/admin/v1"
	clusterv1 "github.com/chronik-stream/chronik/proto/cluster/v1"
)

// A source that restarts on empty disks can keep its cluster ID, and then seems to have deleted all ACLs, quotas and group
// properties, which a failover needs. Its topics get new IDs, so this file remembers some of the earlier ones. A source that
// returns from a disk snapshot keeps those IDs, but lacks records that were copied.

// incarnationSize is how many topic IDs are remembered. The source may hide its offsets topic, and can delete any other.
const incarnationSize = 16

// incarnations has, for each kind of entries, the source from which those entries were copied. Its values are immutable.
type incarnations map[clusterv1.MirrorFindings_Check]*clusterv1.MirrorFindings_Incarnation

func incarnationsOf(stored *clusterv1.MirrorFindings) incarnations {
	all := incarnations{}
	for _, i := range stored.GetIncarnations() {
		all[i.GetCheck()] = i
	}
	return all
}

func (all incarnations) message() (list []*clusterv1.MirrorFindings_Incarnation) {
	for _, kind := range slices.Sorted(maps.Keys(all)) {
		list = append(list, all[kind])
	}
	return list
}

// knownID returns nil if the topic has no ID. s may be nil.
func (s *sourceTopic) knownID() []byte {
	if s == nil || s.id == (metadata.ID{}) {
		return nil
	}
	return bytes.Clone(s.id[:])
}

func (s *sourceTopic) hasID(id []byte) bool { return bytes.Equal(s.id[:], id) }

// surviving returns the remembered IDs that a listing has.
func (all incarnations) surviving(kind clusterv1.MirrorFindings_Check, listed map[string]*sourceTopic) (ids [][]byte) {
	for _, id := range all[kind].GetSourceTopicIds() {
		for _, t := range listed {
			if t.hasID(id) {
				ids = append(ids, id)
				break
			}
		}
	}
	return ids
}

// remember replaces only the IDs that a listing lacks, because each change is written to the metadata.
func (all incarnations) remember(kind clusterv1.MirrorFindings_Check, listed map[string]*sourceTopic) {
	ids := all.surviving(kind, listed)
	for _, t := range listed {
		if len(ids) < incarnationSize && t.knownID() != nil && !slices.ContainsFunc(ids, t.hasID) {
			ids = append(ids, t.knownID())
		}
	}
	if len(ids) == 0 {
		delete(all, kind)
		return
	}
	all[kind] = &clusterv1.MirrorFindings_Incarnation{Check: kind, SourceTopicIds: ids, OffsetsTopicId: listed[metadata.OffsetsTopic].knownID()}
}

// mayBeEmptied reports whether a listing may come from a source that has lost the entries of a kind. If no ID is remembered, as
// for a source without topic IDs, the source must still have half of the mirrored topics.
func (p *pass) mayBeEmptied(kind clusterv1.MirrorFindings_Check, listed map[string]*sourceTopic) bool {
	// A mirror in the other direction can give the source its other topics back, with their IDs.
	switch known, offsets := p.incarnations[kind], listed[metadata.OffsetsTopic].knownID(); {
	case known.GetEmptied(): // unless the source has only hidden its topics
		return offsets == nil || !bytes.Equal(known.GetOffsetsTopicId(), offsets) || len(p.topics(stateStopped)) > 0
	case len(known.GetOffsetsTopicId()) > 0 && offsets != nil:
		return !bytes.Equal(known.GetOffsetsTopicId(), offsets)
	case known != nil:
		return len(p.incarnations.surviving(kind, listed)) == 0
	}
	var present, lost int
	for t := range p.img.Load().MirrorTopics(p.name) {
		if s := listed[t.Name]; s != nil && !s.recreated(t) {
			present++
		} else if t.Mirror.GetState() != statePromoted {
			lost++
		}
	}
	return lost > present
}

// doubt is a reason not to copy deletions. The zero value is none.
type doubt struct {
	why string
	// lasting is set if the doubt must outlive its evidence, which ends when the source's logs grow back or a topic is recovered.
	lasting bool
}

const (
	lacksTopics = "the source lacks its earlier topics or records, and may have lost its disks or returned from a backup; " +
		"fail over without naming topics"
	mostlyUnread = "most of the source's topics are unavailable, so a loss cannot be ruled out; wait for its brokers"
)

// findDoubt checks whether the source may have lost the entries of a kind.
func (p *pass) findDoubt(ctx context.Context, kind clusterv1.MirrorFindings_Check, listed map[string]*sourceTopic) doubt {
	if p.mayBeEmptied(kind, listed) {
		return doubt{why: lacksTopics, lasting: true}
	}
	topics := slices.DeleteFunc(p.copies(), func(t *metadata.Topic) bool { return !listed[t.Name].feeds(t) })
	if slices.ContainsFunc(topics, func(t *metadata.Topic) bool { return mirror.LacksCopiedRecords(t.Mirror.GetReason()) }) {
		return doubt{why: lacksTopics, lasting: true}
	}
	local, _ := p.readLocal(ctx) // before the source's ends, which are then never lower
	ends, unread := p.readEnds(ctx, topics, listed), 0
	for _, t := range topics {
		e := ends[t.Name]
		if e.err != nil {
			unread++
			continue
		}
		for i, s := range local[t.ID] {
			if s != nil && (e.Ends[i].GetOffset() < s.GetHighWatermark() || mirror.LacksCopiedRecords(s.GetError())) {
				return doubt{why: lacksTopics}
			}
		}
	}
	if 2*unread > len(topics) { // a source that is starting lists its entries before its partitions have leaders
		return doubt{why: mostlyUnread}
	}
	return doubt{}
}

// keepAfterLoss drops the removals of a comparison if the source may have lost those entries. Once a complete comparison has no
// removals or exempt entries, nothing remains to protect, and the source's current topics identify it.
func (p *pass) keepAfterLoss(ctx context.Context, kind clusterv1.MirrorFindings_Check, compared *mirror.Comparison) error {
	img := p.img.Load()
	removes := func(c mirror.EntryChange) bool {
		_, exists := img.Entry(c.Entry)
		return c.Remove && exists
	}
	// p.listed precedes the listing of the entries, so it is never newer than they are.
	if !slices.ContainsFunc(compared.Changes, removes) {
		if len(p.entryFailures)+len(p.unreadGroups)+len(compared.Exempt) == 0 || !p.mayBeEmptied(kind, p.listed) {
			p.incarnations.remember(kind, p.listed)
		} else {
			compared.Leftovers = append(compared.Leftovers, compared.Exempt...)
		}
		return nil
	}
	listed, err := p.listTopics(ctx) // the source may have restarted during this pass
	if err != nil {
		return err
	}
	found := p.findDoubt(ctx, kind, listed)
	if found.why == "" {
		p.incarnations.remember(kind, listed)
		return nil
	}
	recorded := p.readDeletions(ctx)
	doubted := func(c mirror.EntryChange) bool { return removes(c) && !recorded[c.Entry] }
	if !slices.ContainsFunc(compared.Changes, doubted) {
		return nil // the next comparison identifies the source
	}
	if found.lasting {
		emptied := &clusterv1.MirrorFindings_Incarnation{Check: kind, Emptied: true}
		if listed[metadata.OffsetsTopic] == nil { // its return disproves the loss
			emptied.OffsetsTopicId = p.incarnations[kind].GetOffsetsTopicId()
		}
		p.incarnations[kind] = emptied
	}
	compared.Leftovers = append(compared.Leftovers, compared.Exempt...)
	for _, c := range compared.Changes {
		if doubted(c) {
			compared.Leftovers = append(compared.Leftovers, c.Entry)
		}
	}
	compared.Changes = slices.DeleteFunc(compared.Changes, doubted)
	why := "deletions of ACLs, quotas and group properties are not copied, because " + found.why +
		", or run 'chronik-server mirror describe', and delete the entries that it names here or create them in the source"
	p.noteOutdatedEntries(why)
	p.entryFailures = append(p.entryFailures, why) // a promotion would keep a revoked ACL for good
	return nil
}

// readDeletions returns the entries that the source has copied from this cluster, and deleted after its cutover. A standby that was
// rebuilt with its cluster ID has other topic IDs in the next failback, but that record proves a deletion. After an error, none is proven.
func (p *pass) readDeletions(ctx context.Context) map[metadata.MirrorEntry]bool {
	if time.Now().Before(p.loop.notBefore) { // the source denies the request
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	describe := &adminv1.DescribeCutoversRequest{SourceClusterId: p.img.Load().ClusterID()}
	resp, err := client.Call(ctx, p.client, &adminv1.Request{Operation: &adminv1.Request_DescribeCutovers{DescribeCutovers: describe}})
	if errors.Is(err, kerr.ClusterAuthorizationFailed) {
		p.loop = loopCheck{notBefore: time.Now().Add(deniedRetry)}
	}
	deleted := map[metadata.MirrorEntry]bool{}
	for _, e := range resp.GetDescribeCutovers().GetDeletedEntries() {
		deleted[metadata.MirrorEntryOf(e)] = true
	}
	return deleted
}
