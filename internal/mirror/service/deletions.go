package service

import (
	"context"
	"errors"
	"maps"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/chronik-stream/chronik/internal/metadata"
	"github.com/chronik-stream/chronik/internal/mirror"
	"github.com/chronik-stream/chronik/internal/mirror/metasync"
	adminv1 "github.com/chronik-stream/chronik/proto/admin/v1"
	clusterv1 "github.com/chronik-stream/chronik/proto/cluster/v1"
)

// entriesPerCommand keeps the records of a command within one metadata entry.
const entriesPerCommand = 200

const (
	revival = "this cluster has deleted the %v since it was copied, and the mirror revives it; to keep it deleted, delete it in the other cluster"
	removal = "the other cluster has deleted the %v, and the mirror removes it here"
)

// addReleasedEntries reports what this cluster has kept and deleted of the entries that a mirror has seen at its source.
func addReleasedEntries(img *metadata.Image, m *clusterv1.Mirror, result *adminv1.DescribeCutoversResponse) {
	for _, e := range mirror.ReleasedEntries(img, m) {
		if _, exists := img.Entry(e); exists {
			result.Entries = append(result.Entries, e.Message())
		} else {
			result.DeletedEntries = append(result.DeletedEntries, e.Message())
		}
	}
}

// adoptable reports whether the mirror of a failback can become the owner of an entry. m may be nil.
func adoptable(img *metadata.Image, m *clusterv1.Mirror, selection mirror.Selection, e metadata.MirrorEntry) bool {
	_, exists := img.Entry(e)
	return exists && m != nil && img.SharesEntries() && selection.Entry(img, m.GetName(), e)
}

// planDeletions extends the plan of a failback by what the other cluster has changed or deleted since its cutover. The
// mirror adopts the entries that the other cluster has copied from here, so that they follow those changes. The ACLs of
// the absent topics stay local.
func planDeletions(img *metadata.Image, other *adminv1.DescribeCutoversResponse, absent map[string]bool, commands []*clusterv1.Command,
	result *adminv1.ReverseMirrorResponse,
) ([]*clusterv1.Command, error) {
	m := result.GetMirror()
	selection, err := mirror.NewSelection(m)
	if err != nil {
		return nil, err
	}
	adopts := func(e metadata.MirrorEntry) bool { return adoptable(img, m, selection, e) && !absent[e.LiteralTopic()] }
	staysCutOver := setOf(result.GetCutOver())
	maps.DeleteFunc(staysCutOver, func(name string, _ bool) bool { return !img.TopicByName(name).MirroredBy(m) })
	exempt := func(e metadata.MirrorEntry) bool {
		return e.Group != "" && len(staysCutOver) > 0 || staysCutOver[e.LiteralTopic()]
	}
	show := func(e metadata.MirrorEntry, format string) {
		result.Deletions = append(result.Deletions, entryChange(format, e))
	}
	for _, message := range other.GetDeletedEntries() {
		e := metadata.MirrorEntryOf(message)
		switch _, exists := img.Entry(e); {
		case e.Topic != "":
			if t := img.TopicByName(e.Topic); t != nil && t.ID == e.SourceTopicID {
				show(e, "the other cluster has deleted %v after its cutover; delete it here too, or its old records return; "+
					"only this cluster has them, and --save omits them, so keep the topic if any application needs them")
			}
		case adopts(e) && img.CopiesEntry(m, e) && !exempt(e):
			show(e, removal)
		case exists:
			show(e, "the other cluster has deleted the %v, but the mirror does not copy that; delete it here too, or it returns")
		}
	}
	// A failback that is repeated after a timeout continues with the entries that the mirror does not own yet.
	entries := slices.DeleteFunc(slices.Concat(other.GetEntries(), other.GetDeletedEntries()), func(message *clusterv1.MirrorEntry) bool {
		e := metadata.MirrorEntryOf(message)
		return !adopts(e) || img.EntryOwner(e) == m.GetName()
	})
	var adoptions []*clusterv1.Command
	for batch := range slices.Chunk(entries, entriesPerCommand) {
		adoptions = append(adoptions, &clusterv1.Command{Kind: &clusterv1.Command_AdoptMirrorEntries{
			AdoptMirrorEntries: &clusterv1.AdoptMirrorEntries{Mirror: m.GetName(), Entries: batch},
		}})
	}
	// The adoptions precede the reversals, because a failback is repeated only while it has a topic left.
	first := slices.IndexFunc(commands, func(c *clusterv1.Command) bool { return c.GetReverseMirrorTopic() != nil })
	if first < 0 {
		return commands, nil
	}
	return slices.Insert(commands, first, adoptions...), nil
}

// wasDeleted reports whether the mirror's topic of this name was deleted after its cutover, and the name is free.
func wasDeleted(img *metadata.Image, m *clusterv1.Mirror, name string) bool {
	return img.TopicByName(name) == nil &&
		slices.ContainsFunc(img.DeletedTopics(m.GetName()), func(e metadata.MirrorEntry) bool { return e.Topic == name })
}

// isLeftOut reports whether a mirror would copy a topic of this name if it were not closed.
func isLeftOut(img *metadata.Image, m *clusterv1.Mirror, name string) bool {
	selection, err := mirror.NewSelection(m)
	return err == nil && m.GetClosed() && img.TopicByName(name) == nil && selection.Topic(name)
}

// planRevival returns the command that copies a deleted topic again.
func (s *Service) planRevival(ctx context.Context, m *clusterv1.Mirror, name string) (*clusterv1.Command, error) {
	client, err := s.connect(ctx, m)
	if err != nil {
		return nil, err
	}
	described, err := metasync.DescribeNewTopic(ctx, client, s.o.Cluster.Image(), name)
	if errors.Is(err, kerr.UnknownTopicOrPartition) {
		return nil, metadata.Errorf(metadata.CodeResourceNotFound, "the source of mirror %s has no topic %q", m.GetName(), name)
	}
	if err != nil {
		return nil, s.sourceError(m.GetName(), err)
	}
	copies, _ := metasync.ReadCopies(ctx, client, s.o.Cluster.Image().ClusterID()) // most sources cannot respond
	if copies.Topics[name] {
		return nil, invalidf("the source has only a read-only copy of topic %s from this cluster, so neither would accept writes; "+
			"run 'chronik-server mirror failover' for the topic there first", name)
	}
	revive := &clusterv1.SyncMirrorTopic{Mirror: m.GetName(), Topic: described, Revive: true}
	return &clusterv1.Command{Kind: &clusterv1.Command_SyncMirrorTopic{SyncMirrorTopic: revive}}, nil
}
