package service

import (
	"slices"

	"github.com/chronik-stream/chronik/internal/metadata"
	adminv1 "github.com/chronik-stream/chronik/proto/admin/v1"
	clusterv1 "github.com/chronik-stream/chronik/proto/cluster/v1"
)

// A topic that is cut over shows that applications run here, so the shared subjects and entries do not follow the source. That no
// longer holds once the source has taken the topic back. A failback therefore forgets such a cutover, also if it cannot reverse
// the topic.

// planSuperseded adds the commands that forget those cutovers, before the first reversal.
func planSuperseded(img *metadata.Image, other *adminv1.DescribeCutoversResponse, commands []*clusterv1.Command,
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
	var ids [][]byte
	for t := range img.Topics() {
		switch {
		case reversed[t.Name] || !t.CutOverFrom(other.GetClusterId()):
		case takenBack[t.Name]:
			result.Superseded, ids = append(result.Superseded, t.Name), append(ids, t.ID[:])
		default:
			result.CutOver = append(result.CutOver, t.Name)
		}
	}
	for batch := range slices.Chunk(ids, entriesPerCommand) {
		commands = slices.Insert(commands, first, &clusterv1.Command{Kind: &clusterv1.Command_AdoptMirrorEntries{
			AdoptMirrorEntries: &clusterv1.AdoptMirrorEntries{Mirror: result.GetMirror().GetName(), SupersededTopicIds: batch},
		}})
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
