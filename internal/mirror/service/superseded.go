package service

import (
	"bytes"
	"context"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/chronik-stream/chronik/internal/metadata"
	"github.com/chronik-stream/chronik/internal/mirror"
	"github.com/chronik-stream/chronik/internal/mirror/source"
	adminv1 "github.com/chronik-stream/chronik/proto/admin/v1"
	clusterv1 "github.com/chronik-stream/chronik/proto/cluster/v1"
)

// A topic that is cut over shows that applications run here, so the shared subjects and entries do not follow the source. That no
// longer holds once the source has taken the topic back. A topic that the source has excluded is like any local one. A failback
// therefore forgets such a cutover, also if it cannot reverse the topic.

// findAbsent returns the topics that are cut over from the other cluster, and that it has excluded and no longer has. Without the
// exclusion, the topic may only have been cleaned up there after a migration, while its applications run here.
func findAbsent(ctx context.Context, client *source.Client, img *metadata.Image, other *adminv1.DescribeCutoversResponse) (map[string]bool, error) {
	if len(other.GetMirrors()) != 1 || !other.GetMirrors()[0].GetClosed() {
		return nil, nil // the other cluster has not taken over all topics
	}
	excluded, err := mirror.NewSelection(&clusterv1.Mirror{Topics: other.GetMirrors()[0].GetExcludeTopics()})
	if err != nil {
		return nil, err
	}
	var names []string
	takenBack := takenBack(img, other)
	for t := range img.Topics() {
		if _, known := takenBack[t.Name]; !known && t.CutOverFrom(other.GetClusterId()) && excluded.Topic(t.Name) {
			names = append(names, t.Name)
		}
	}
	described, err := requestTopics(ctx, client, names)
	absent := map[string]bool{}
	for _, name := range names {
		remote, listed := described[name]
		original := img.TopicByName(name).SeenFrom(other.GetClusterId()).Mirror.GetSourceTopicId()
		recreated := listed && remote.ErrorCode == 0 && len(original) > 0 && !bytes.Equal(remote.TopicID[:], original)
		absent[name] = recreated || remote.ErrorCode == kerr.UnknownTopicOrPartition.Code
	}
	return absent, err
}

// planSuperseded adds the commands that forget those cutovers, before the first reversal.
func planSuperseded(img *metadata.Image, other *adminv1.DescribeCutoversResponse, absent map[string]bool, commands []*clusterv1.Command,
	result *adminv1.ReverseMirrorResponse,
) []*clusterv1.Command {
	first := slices.IndexFunc(commands, func(c *clusterv1.Command) bool { return c.GetReverseMirrorTopic() != nil })
	if first < 0 || !img.SharesEntries() {
		return commands
	}
	reversed, takenBack := map[string]bool{}, takenBack(img, other)
	for _, t := range result.GetTopics() {
		reversed[t.GetName()] = true
	}
	writableThere := map[string]bool{}
	for _, remote := range other.GetTopics() {
		writableThere[remote.GetName()] = isCutOver(remote) && !remote.GetFormer()
	}
	insert := func(c *clusterv1.AdoptMirrorEntries) {
		c.Mirror = result.GetMirror().GetName()
		commands = slices.Insert(commands, first, &clusterv1.Command{Kind: &clusterv1.Command_AdoptMirrorEntries{AdoptMirrorEntries: c}})
	}
	var ids, local [][]byte
	for t := range img.Topics() {
		switch {
		case reversed[t.Name] || !t.CutOverFrom(other.GetClusterId()):
		case takenBack[t.Name]:
			result.Superseded, ids = append(result.Superseded, t.Name), append(ids, t.ID[:])
		case absent[t.Name]:
			result.Superseded, local = append(result.Superseded, t.Name), append(local, t.ID[:])
		default:
			result.CutOver = append(result.CutOver, t.Name)
			if writableThere[t.Name] {
				result.Unprotected = append(result.Unprotected, t.Name)
			}
		}
	}
	for batch := range slices.Chunk(ids, entriesPerCommand) {
		insert(&clusterv1.AdoptMirrorEntries{SupersededTopicIds: batch})
	}
	for batch := range slices.Chunk(local, entriesPerCommand) {
		insert(&clusterv1.AdoptMirrorEntries{LocalTopicIds: batch})
	}
	return commands
}

// takenBack returns the local topics whose latest cutover was to the other cluster, including those that it has deleted since.
func takenBack(img *metadata.Image, other *adminv1.DescribeCutoversResponse) map[string]bool {
	names := map[string]bool{}
	for _, message := range other.GetDeletedEntries() {
		e := metadata.MirrorEntryOf(message)
		if t := img.TopicByName(e.Topic); t != nil && t.ID == e.SourceTopicID {
			names[t.Name] = true
		}
	}
	for _, remote := range other.GetTopics() {
		names[remote.GetName()] = isRelated(stranded(img.TopicByName(remote.GetName()), remote, other.GetClusterId()))
	}
	return names
}
