package service

import (
	"context"
	"fmt"
	"maps"
	"slices"

	"github.com/chronik-stream/chronik/internal/metadata"
	"github.com/chronik-stream/chronik/internal/mirror"
	"github.com/chronik-stream/chronik/internal/mirror/metasync"
	"github.com/chronik-stream/chronik/internal/mirror/source"
	adminv1 "github.com/chronik-stream/chronik/proto/admin/v1"
	clusterv1 "github.com/chronik-stream/chronik/proto/cluster/v1"
)

// This file previews the ACLs, quotas and group properties that a reversal creates and removes.

func entryChange(format string, e metadata.MirrorEntry) *adminv1.ReverseMirrorResponse_EntryChange {
	return &adminv1.ReverseMirrorResponse_EntryChange{Entry: e.Message(), Description: fmt.Sprintf(format, e)}
}

// addEntryDifferences compares the entries of both clusters. known has those that the other cluster has copied from here.
// The clusters do not always have a record of a deletion, so it names all ACLs and quotas that this cluster lacks.
func addEntryDifferences(ctx context.Context, client *source.Client, img *metadata.Image, m *clusterv1.Mirror,
	plan *adminv1.ReverseMirrorResponse, known []*clusterv1.MirrorEntry,
) error {
	topics := topicNames(slices.Concat(plan.GetTopics(), plan.GetStranded()))
	selection, err := mirror.NewSelection(m)
	if err != nil || len(topics) == 0 && !plan.GetRevertsSchemas() {
		return err
	}
	creatable, removable := mirror.Creatable(img, m, selection, topics), mirror.Removable(img, m, selection, topics)
	deleted := onceCopied(img, known)
	maps.DeleteFunc(deleted, func(e metadata.MirrorEntry, _ bool) bool { return !creatable(e) })
	values, unread, err := metasync.ReadCopied(ctx, client, m, slices.AppendSeq(slices.Clone(removable), maps.Keys(deleted)))
	if err != nil { // the mirror may lack a permission that it gets later
		for _, e := range slices.SortedFunc(maps.Keys(deleted), metadata.MirrorEntry.Compare) {
			plan.Deletions = append(plan.Deletions,
				entryChange("this cluster has deleted the %v since it was copied, and the mirror revives it if the other cluster has it", e))
		}
		plan.EntryChanges = append(plan.EntryChanges, &adminv1.ReverseMirrorResponse_EntryChange{
			Description: metadata.Clip(fmt.Sprintf("the ACLs and quotas that the mirror adds or removes are unknown: %v", source.Explain(err))),
		})
		return nil
	}
	for _, message := range known { // the source may not describe a group
		values[metadata.MirrorEntryOf(message)] = mirror.Value{}
	}
	for _, e := range slices.SortedFunc(maps.Keys(values), metadata.MirrorEntry.Compare) {
		switch {
		case deleted[e]:
			plan.Deletions = append(plan.Deletions, entryChange(revival, e))
		case creatable(e):
			plan.EntryChanges = append(plan.EntryChanges, entryChange("the mirror adds the %v, which only the other cluster has", e))
		}
	}
	addRemovals(plan, slices.DeleteFunc(removable, func(e metadata.MirrorEntry) bool {
		_, atSource := values[e]
		return atSource || unread[e.Group]
	}))
	return nil
}

// onceCopied returns the entries that either cluster has copied.
func onceCopied(img *metadata.Image, known []*clusterv1.MirrorEntry) map[metadata.MirrorEntry]bool {
	copied := map[metadata.MirrorEntry]bool{}
	for _, message := range known {
		copied[metadata.MirrorEntryOf(message)] = true
	}
	for _, claimant := range img.Mirrors() {
		for _, e := range slices.AppendSeq(img.FormerEntries(claimant.GetName()), img.MirrorEntries(claimant.GetName())) {
			copied[e] = true
		}
	}
	return copied
}

// addRemovals adds the copies that the other cluster lacks. It omits those that the plan names already, and the ACLs of the
// superseded topics, which stay if the topic becomes local.
func addRemovals(plan *adminv1.ReverseMirrorResponse, lacking []metadata.MirrorEntry) {
	shown, superseded := map[metadata.MirrorEntry]bool{}, setOf(plan.GetSuperseded())
	for _, change := range plan.GetDeletions() {
		shown[metadata.MirrorEntryOf(change.GetEntry())] = true
	}
	for _, e := range lacking {
		if !shown[e] && !superseded[e.LiteralTopic()] {
			plan.Deletions = append(plan.Deletions, entryChange(removal, e))
		}
	}
}

func setOf(names []string) map[string]bool {
	set := make(map[string]bool, len(names))
	for _, name := range names {
		set[name] = true
	}
	return set
}
