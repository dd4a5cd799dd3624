package service

import (
	"bytes"
	"cmp"
	"context"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"golang.org/x/sync/errgroup"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/chronik-stream/chronik/internal/metadata"
	"github.com/chronik-stream/chronik/internal/mirror"
	"github.com/chronik-stream/chronik/internal/mirror/metasync"
	"github.com/chronik-stream/chronik/internal/mirror/mirrorrpc"
	"github.com/chronik-stream/chronik/internal/mirror/source"
	"github.com/chronik-stream/chronik/internal/platform/clock"
	adminv1 "github.com/chronik-stream/chronik/proto/admin/v1"
	clusterv1 "github.com/chronik-stream/chronik/proto/cluster/v1"
	mirrorv1 "github.com/chronik-stream/chronik/proto/mirror/v1"
)

// This file has the effects of a failback or an undo on groups, quotas and tiered objects.

const (
	// maxManifestReads bounds the concurrent requests of a preview to the object store.
	maxManifestReads = 32
	maxLeaderRetries = 4
	leaderRetryPause = 250 * time.Millisecond
)

var errLeaderless = invalidf("a partition has no leader, so its lost records are unknown, and nothing was changed; " +
	"start all replicas, check 'chronik-server cluster status', and repeat the command")

func uncheckedLogs(node int32, err error) error {
	return metadata.Errorf(metadata.CodeRequestTimedOut,
		"cannot check the logs of node %d: %s; check 'chronik-server cluster status', and repeat the command", node, status.Convert(err).Message())
}

func topicNames(topics []*adminv1.ReverseMirrorResponse_Topic) []string {
	names := make([]string, len(topics))
	for i, t := range topics {
		names[i] = t.GetName()
	}
	return names
}

// addGroups adds the groups that an undo affects to its plan.
func (s *Service) addGroups(ctx context.Context, img *metadata.Image, req *adminv1.UndoCutoverRequest, plan *adminv1.ReverseMirrorResponse) error {
	groups, err := s.revert(ctx, img, req, plan, true)
	if groups == nil {
		return err
	}
	plan.RevertedGroups, plan.KeptGroups = groups.GetReverted(), groups.GetKept()
	plan.UndecidedGroups, plan.ActiveGroups = groups.GetUndecided(), groups.GetActive()
	return checkDecisions(req, groups)
}

// addLeftoverGroups adds the groups that a failback leaves with their offsets, although it may discard their results, and
// those whose offsets it leaves in the other cluster. An unavailable coordinator in either cluster must not prevent the
// preview of the records.
func (s *Service) addLeftoverGroups(ctx context.Context, client *source.Client, img *metadata.Image, m *clusterv1.Mirror,
	other *adminv1.DescribeCutoversResponse, plan *adminv1.ReverseMirrorResponse,
) {
	if len(plan.GetTopics())+len(plan.GetStranded()) == 0 {
		return
	}
	deadline, _ := ctx.Deadline()
	ctx, cancel := context.WithTimeout(ctx, time.Until(deadline)/2)
	defer cancel()
	var inputs []string // a group can write to a reversed topic while it consumes any other
	for t := range img.Topics() {
		if !img.IsInternalTopic(t.Name) {
			inputs = append(inputs, t.Name)
		}
	}
	selection, err := mirror.NewSelection(m)
	if err != nil {
		plan.LeftoverGroupsError = []byte(err.Error())
		return
	}
	// The other cluster's offsets also apply to the selected topics of a later stage, and to those that are deleted and copied.
	takenOver := map[string]bool{}
	for _, remote := range other.GetTopics() {
		name := remote.GetName()
		takenOver[name] = selection.Topic(name) && isRelated(stranded(img.TopicByName(name), remote, other.GetClusterId()))
	}
	for _, t := range plan.GetTopics() { // a request can name a topic that the patterns omit
		takenOver[t.GetName()] = true
	}
	local, err := s.o.Progress(ctx, img, inputs)
	var leftovers metasync.Leftovers
	if err == nil {
		leftovers, err = metasync.ReadLeftovers(ctx, client, img, m, takenOver, local)
	}
	plan.LeftoverGroups = leftovers.Consumed
	for _, t := range slices.Concat(plan.GetTopics(), plan.GetStranded()) {
		t.UnrestoredGroups = leftovers.ByTopic[t.GetName()]
	}
	if err == nil {
		plan.UnselectedGroups, err = metasync.ReadUnselected(ctx, client, m, takenOver)
	}
	if err != nil {
		plan.LeftoverGroupsError = []byte(status.Convert(err).Message())
	}
}

// checkDecisions rejects a request that names a group in vain. A group to revert need not exist, because an interrupted undo
// may have deleted its offsets.
func checkDecisions(req *adminv1.UndoCutoverRequest, groups *mirrorv1.RevertResponse) error {
	has := func(ids [][]byte, id []byte) bool {
		return slices.ContainsFunc(ids, func(other []byte) bool { return bytes.Equal(other, id) })
	}
	for _, id := range req.GetKeepGroups() {
		switch {
		case has(req.GetRevertGroups(), id):
			return invalidf("group %q is in both --keep-groups and --revert-groups; remove it from one", id)
		case !has(groups.GetKept(), id) || has(groups.GetReverted(), id):
			return invalidf("group %q does not exist here, or is a share group; correct --keep-groups", id)
		}
	}
	for _, id := range req.GetRevertGroups() {
		if has(groups.GetUndecided(), id) {
			return invalidf("group %q is a share group; remove it from --revert-groups, and delete it here after the undo", id)
		}
	}
	return nil
}

// PrepareUndo reverts the offsets that groups have committed in a drill. It must precede the commands of the plan:
// these discard the drill's results, and the source may be lost before the mirror has copied its offsets again.
func (s *Service) PrepareUndo(ctx context.Context, req *adminv1.UndoCutoverRequest, plan *adminv1.ReverseMirrorResponse) error {
	_, err := s.revert(ctx, s.o.Cluster.Image(), req, plan, false)
	return err
}

func (s *Service) revert(ctx context.Context, img *metadata.Image, req *adminv1.UndoCutoverRequest, plan *adminv1.ReverseMirrorResponse,
	validateOnly bool,
) (*mirrorv1.RevertResponse, error) {
	if len(plan.GetTopics()) == 0 {
		return nil, nil
	}
	resp, err := s.o.RevertOffsets(ctx, img, &mirrorv1.RevertRequest{
		Mirror: plan.GetMirror().GetName(), Topics: topicNames(plan.GetTopics()), ValidateOnly: validateOnly,
		KeepGroups: req.GetKeepGroups(), RevertGroups: req.GetRevertGroups(),
	})
	if status.Code(err) == codes.Unimplemented { // release 0.4.0
		return nil, invalidf("a node runs a release that cannot revert the offsets of groups; upgrade all nodes, and repeat the command")
	}
	if err != nil {
		return nil, unreachableOffsets(err)
	}
	return resp, nil
}

// PrepareReverse makes the coordinators store the offsets that this cluster's failover has lowered. It must precede the
// commands of the plan, which replace the failover points. An idle group would otherwise return to its higher offset.
func (s *Service) PrepareReverse(ctx context.Context, plan *adminv1.ReverseMirrorResponse) error {
	img := s.o.Cluster.Image()
	failedOver := func(name string) bool {
		t := img.TopicByName(name)
		return t != nil && t.Mirror.GetState() == clusterv1.MirrorState_MIRROR_STATE_FAILED_OVER
	}
	if !slices.ContainsFunc(topicNames(plan.GetTopics()), failedOver) {
		return nil
	}
	// A request without topics reverts no commit.
	_, err := s.o.RevertOffsets(ctx, img, &mirrorv1.RevertRequest{})
	if err != nil && status.Code(err) != codes.Unimplemented { // release 0.4.0 lowers no offsets
		return unreachableOffsets(err)
	}
	return nil
}

// unreachableOffsets has a separate code, from which the command knows that no topic was truncated.
func unreachableOffsets(err error) error {
	return metadata.Errorf(kerr.OperationNotAttempted.Code,
		"cannot check or change the offsets of all groups: %v; check 'chronik-server cluster status', and repeat the command", err)
}

// findEarlyCuts returns by topic the cuts that lie below the cutover's points, as after an unclean election here. The cutover
// has not recorded which transactions are open at such a cut, and each may have another outcome in the other cluster.
func (s *Service) findEarlyCuts(ctx context.Context, img *metadata.Image, topics []*adminv1.ReverseMirrorResponse_Topic) (map[metadata.ID][]mirrorrpc.Cut, error) {
	for retries := 0; ; retries++ {
		cuts, err := s.readEarlyCuts(ctx, img, topics)
		// A former source that has just restarted elects its preferred leaders.
		if err == nil || retries == maxLeaderRetries || clock.Sleep(ctx, leaderRetryPause) != nil {
			return cuts, err
		}
		img = s.o.Cluster.Image()
	}
}

func (s *Service) readEarlyCuts(ctx context.Context, img *metadata.Image, topics []*adminv1.ReverseMirrorResponse_Topic) (map[metadata.ID][]mirrorrpc.Cut, error) {
	search := mirrorrpc.CutSearch{}
	for _, shown := range topics {
		t := img.TopicByName(shown.GetName())
		if t == nil || len(t.Partitions) < len(shown.GetPoints()) {
			return nil, invalidf("topic %s was deleted meanwhile, and nothing was changed; repeat the command", shown.GetName())
		}
		for i, point := range shown.GetPoints() {
			if t.Partitions[i].Leader == metadata.NoLeader {
				return nil, errLeaderless
			}
			search.Add(t.ID, t.Partitions[i], point)
		}
	}
	var failed error
	cuts := search.Run(ctx, s.o.EpochEnds, func(node int32, err error) {
		if status.Code(err) != codes.Unimplemented { // release 0.4.0
			failed = cmp.Or(failed, uncheckedLogs(node, err))
		}
	})
	return cuts, failed
}

// lowerPoints applies the early cuts of a plan to its commands. Groups are rewound only to the points, and would skip the
// records that return in between. Any object of a tiered log may have the wrong outcome of a transaction, so none remains.
// Neither does an object from which compaction may have removed records.
func (s *Service) lowerPoints(ctx context.Context, img *metadata.Image, plan *adminv1.ReverseMirrorResponse, commands []*clusterv1.Command) error {
	cuts, err := s.findEarlyCuts(ctx, img, plan.GetTopics())
	if err != nil {
		return err
	}
	tiered := tieredTopics(img, plan.GetTopics())
	if err := s.addFormerlyCompacted(ctx, img, tiered, false); err != nil {
		return err
	}
	compacted := map[metadata.ID][]int32{}
	for _, shown := range tiered {
		compacted[img.TopicByName(shown.GetName()).ID] = shown.GetFormerlyCompacted()
	}
	for _, command := range commands {
		r := command.GetReverseMirrorTopic()
		if r == nil {
			continue
		}
		for _, index := range compacted[metadata.ID(r.GetTopicId())] {
			r.StableOffsets[index] = 0
		}
		for _, c := range cuts[metadata.ID(r.GetTopicId())] {
			r.Points[c.Index] = &clusterv1.MirrorPoint{Offset: c.Offset, LeaderEpoch: r.Points[c.Index].GetLeaderEpoch()}
			r.StableOffsets[c.Index] = 0
		}
	}
	return nil
}

// addPreview adds the effects that a plan only shows. m is its mirror, or the one that it would create if it reversed a topic.
// other is nil in an undo.
func (s *Service) addPreview(ctx context.Context, client *source.Client, img *metadata.Image, m *clusterv1.Mirror,
	other *adminv1.DescribeCutoversResponse, plan *adminv1.ReverseMirrorResponse,
) error {
	if err := s.addConfigChanges(ctx, client, img, plan); err != nil {
		return s.sourceError(m.GetName(), err)
	}
	if err := s.addFormerlyCompacted(ctx, img, plan.GetTopics(), other != nil); err != nil {
		return err
	}
	if err := s.addRecopyStarts(ctx, img, plan.GetTopics()); err != nil {
		return err
	}
	if err := s.addNodesWithoutRoom(ctx, client, img, plan); err != nil {
		return err
	}
	s.addSchemaChanges(ctx, client, img, m, plan)
	return addEntryDifferences(ctx, client, img.WithoutCutovers(plan.GetSourceClusterId(), plan.GetSuperseded()), m, plan, other.GetEntries())
}

// addEntryChanges finds the quotas and group properties that a failback adopts, and whose values the other cluster's replace.
func (s *Service) addEntryChanges(ctx context.Context, client *source.Client, img *metadata.Image, other *adminv1.DescribeCutoversResponse,
	plan *adminv1.ReverseMirrorResponse,
) error {
	m := plan.GetMirror()
	selection, err := mirror.NewSelection(m)
	if err != nil || len(plan.GetTopics()) == 0 {
		return err
	}
	var adopted []metadata.MirrorEntry
	for _, message := range other.GetEntries() {
		e := metadata.MirrorEntryOf(message)
		if !e.IsACL() && adoptable(img, m, selection, e) && img.CopiesEntry(m, e) && !img.FollowsOtherMirror(e, m.GetName()) {
			adopted = append(adopted, e)
		}
	}
	values, err := metasync.ReadValues(ctx, client, adopted)
	if err != nil {
		return s.sourceError(m.GetName(), err)
	}
	for _, e := range adopted {
		if change := mirror.Replacement(img, e, values); change != "" {
			plan.EntryChanges = append(plan.EntryChanges, &adminv1.ReverseMirrorResponse_EntryChange{Entry: e.Message(), Description: change})
		}
	}
	return nil
}

func tieredTopics(img *metadata.Image, topics []*adminv1.ReverseMirrorResponse_Topic) []*adminv1.ReverseMirrorResponse_Topic {
	return slices.DeleteFunc(slices.Clone(topics), func(t *adminv1.ReverseMirrorResponse_Topic) bool { return !img.TopicByName(t.GetName()).Tiered() })
}

// addRecopyStarts finds the records below the points that tiered topics drop, because the other cluster may lack some.
func (s *Service) addRecopyStarts(ctx context.Context, img *metadata.Image, topics []*adminv1.ReverseMirrorResponse_Topic) error {
	tiered := tieredTopics(img, topics)
	cuts, err := s.findEarlyCuts(ctx, img, tiered)
	if err != nil {
		return err
	}
	reads, ctx := errgroup.WithContext(ctx)
	reads.SetLimit(maxManifestReads)
	for _, shown := range tiered {
		t := img.TopicByName(shown.GetName())
		for _, c := range cuts[t.ID] {
			shown.TransactionStarts[c.Index] = 0 // as in lowerPoints
		}
		for _, index := range shown.GetFormerlyCompacted() {
			shown.TransactionStarts[index] = 0
		}
		shown.RecopyStarts = make([]int64, len(t.Partitions))
		for i, p := range t.Partitions {
			point, stable := shown.GetPoints()[i], shown.GetTransactionStarts()[i]
			if p.Tier().Empty() || !p.Tier().Exceeds(stable, point.GetLeaderEpoch()) {
				shown.RecopyStarts[i] = point.GetOffset()
				continue
			}
			reads.Go(func() (err error) {
				shown.RecopyStarts[i], err = s.o.KeptTierEnd(ctx, t.ID, p, stable, point.GetLeaderEpoch())
				if err != nil {
					return invalidf("cannot read the manifest of a tiered topic, so its lost records are unknown: %v; "+
						"fix the object store, or name the topics that are not tiered", err)
				}
				return nil
			})
		}
	}
	return reads.Wait()
}

// addFormerlyCompacted finds the logs that are emptied although the metadata does not show it. Only the leaders matter,
// because an emptied follower copies its leader's records.
func (s *Service) addFormerlyCompacted(ctx context.Context, img *metadata.Image, topics []*adminv1.ReverseMirrorResponse_Topic, failback bool) error {
	byName, leaders := map[string]*adminv1.ReverseMirrorResponse_Topic{}, map[int32]bool{}
	for _, shown := range topics {
		byName[shown.GetName()] = shown
		for _, p := range img.TopicByName(shown.GetName()).Partitions {
			if p.Leader == metadata.NoLeader {
				return errLeaderless
			}
			leaders[p.Leader] = true
		}
	}
	for node := range leaders {
		logs, err := s.o.FormerlyCompacted(ctx, node, failback)
		if err != nil && status.Code(err) != codes.Unimplemented { // release 0.4.0 keeps such logs
			return uncheckedLogs(node, err)
		}
		for _, log := range logs {
			shown := byName[log.GetTopic()]
			if shown == nil {
				continue
			}
			t := img.TopicByName(log.GetTopic())
			p := img.Partition(t.ID, log.GetPartition())
			if p == nil || p.Leader != node {
				continue
			}
			// Uploaded history may be large. It is dropped only if compaction has used records that the truncation discards or may abort.
			if !t.Tiered() || p.Tier().Empty() || log.GetReach() > shown.GetTransactionStarts()[p.Index] {
				shown.FormerlyCompacted = append(shown.FormerlyCompacted, p.Index)
			}
		}
	}
	return nil
}
