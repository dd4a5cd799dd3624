package service

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"regexp"
	"slices"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/chronik-stream/chronik/internal/client"
	"github.com/chronik-stream/chronik/internal/controller"
	"github.com/chronik-stream/chronik/internal/metadata"
	"github.com/chronik-stream/chronik/internal/mirror"
	"github.com/chronik-stream/chronik/internal/mirror/source"
	adminv1 "github.com/chronik-stream/chronik/proto/admin/v1"
	clusterv1 "github.com/chronik-stream/chronik/proto/cluster/v1"
)

// maxPatternBytes is the controller's limit.
const maxPatternBytes = 1000

const (
	reasonTookOver = "its latest cutover was to this cluster; run the command on the other cluster"
	reasonReturned = "the other cluster has not cut it over since it moved here, and mirrors it; " +
		"only if its applications must move there, run 'chronik-server mirror promote' or 'mirror failover' there"
	// deleteObsolete leaves the choice to the operator, because a deleted topic takes the order of the cutovers with it.
	deleteObsolete = "if the applications use the other cluster's topic, delete this one to copy it from the start; " +
		"otherwise run the command on the other cluster"
)

func reasonDeleted(mirror, topic string) string {
	return fmt.Sprintf("it was deleted here after its cutover, so the mirror does not copy it; run 'chronik-server mirror resync %s %s --accept', "+
		"or delete it in the other cluster too if no application needs its records", mirror, topic)
}

// PlanReverse returns the commands of a failback, in order. Those of the topics come last, and are independent. The
// request may be repeated after any of them. ctx must have a deadline.
func (s *Service) PlanReverse(ctx context.Context, req *adminv1.ReverseMirrorRequest) ([]*clusterv1.Command, *adminv1.ReverseMirrorResponse, error) {
	img, err := s.image(ctx)
	if err != nil {
		return nil, nil, err
	}
	name := req.GetMirror().GetName()
	id, _, err := s.probeAll(ctx, img, name)
	if err != nil {
		return nil, nil, err
	}
	if existing := img.Mirror(name); existing != nil {
		if err := checkSourceID(existing, id); err != nil {
			return nil, nil, err
		}
	}
	client, err := s.connectProbed(ctx, name, id)
	if err != nil {
		return nil, nil, err
	}
	other, err := s.requestCutovers(ctx, client, name, img.ClusterID())
	if err != nil {
		return nil, nil, err
	}
	topics, err := requestedCutovers(other, req.GetTopics())
	if err != nil {
		return nil, nil, err
	}
	shortened, err := findShortened(ctx, client, img, other, topics)
	if err != nil {
		return nil, nil, s.sourceError(name, err)
	}
	var local []*metadata.Topic
	for _, t := range topics {
		local = append(local, img.TopicByName(t.GetName()))
	}
	configs, err := s.readRemoteConfigs(ctx, client, img, local)
	if err != nil {
		return nil, nil, s.sourceError(name, err)
	}
	commands, result, err := s.planReverse(img, req, other, topics, shortened, configs)
	if err != nil {
		return nil, nil, err
	}
	commands, err = s.planMetadata(ctx, client, img, other, commands, result)
	if err != nil {
		return nil, nil, err
	}
	m := result.GetMirror()
	if m == nil { // no topic is reversed, so no mirror is created
		if m, err = reverseMirror(img, req.GetMirror(), other); err != nil {
			return nil, nil, err
		}
	}
	result.OmitsAcls = !m.GetAcls() && slices.ContainsFunc(other.GetMirrors(), (*clusterv1.Mirror).GetAcls)
	result.OmitsQuotas = !m.GetQuotas() && slices.ContainsFunc(other.GetMirrors(), (*clusterv1.Mirror).GetQuotas)
	if err := s.addUnrelated(ctx, client, img, m, len(req.GetTopics()) > 0, other, result); err != nil {
		return nil, nil, err
	}
	if err := addSourceStarts(ctx, client, result); err != nil {
		return nil, nil, s.sourceError(name, err)
	}
	if err := configs.check(result.Topics); err != nil {
		return nil, nil, s.sourceError(name, err)
	}
	if req.GetAccept() {
		return commands, result, s.lowerPoints(ctx, img, result, commands)
	}
	if err := s.addEntryChanges(ctx, client, img, other, result); err != nil {
		return nil, nil, err
	}
	s.addLeftoverGroups(ctx, client, img, m, other, result)
	return commands, result, s.addPreview(ctx, client, img, m, other, result)
}

// planMetadata extends the plan of a failback by the cutovers that it forgets, and by the entries that it adopts.
func (s *Service) planMetadata(ctx context.Context, client *source.Client, img *metadata.Image, other *adminv1.DescribeCutoversResponse,
	commands []*clusterv1.Command, result *adminv1.ReverseMirrorResponse,
) ([]*clusterv1.Command, error) {
	absent, err := findAbsent(ctx, client, img, other)
	if err != nil {
		return nil, s.sourceError(result.GetMirror().GetName(), err)
	}
	commands = planSuperseded(img, other, absent, commands, result)
	return planDeletions(img, other, absent, commands, result)
}

func describeCutovers(ctx context.Context, cl *source.Client, ownID string) (*adminv1.DescribeCutoversResponse, error) {
	describe := &adminv1.DescribeCutoversRequest{SourceClusterId: ownID}
	resp, err := client.Call(ctx, cl, &adminv1.Request{Operation: &adminv1.Request_DescribeCutovers{DescribeCutovers: describe}})
	return resp.GetDescribeCutovers(), err
}

// hasNoMirrors reports whether an error of describeCutovers means that the source cannot mirror.
func hasNoMirrors(err error) bool {
	return errors.Is(err, client.ErrUnsupported) || errors.Is(err, kerr.UnsupportedVersion) || client.Unserved(err)
}

// noCutovers names both causes, because a gateway that encodes the messages again looks like Kafka.
func noCutovers(mirror string) error {
	return invalidf("the source of mirror %s reports no cutovers: it is not a Chronik cluster with mirroring enabled, or a gateway drops "+
		"the tagged fields of DescribeCluster; if it is behind a gateway, bypass that in the mirror's properties file", mirror)
}

func (s *Service) requestCutovers(ctx context.Context, cl *source.Client, name, ownID string) (*adminv1.DescribeCutoversResponse, error) {
	cutovers, err := describeCutovers(ctx, cl, ownID)
	switch {
	case hasNoMirrors(err):
		return nil, noCutovers(name)
	case errors.Is(err, kerr.ClusterAuthorizationFailed):
		return nil, invalidf("the source of mirror %s denies access to its cutover points; grant DESCRIBE on that cluster to the mirror's user", name)
	case err != nil:
		return nil, s.sourceError(name, err)
	}
	return cutovers, nil
}

func (s *Service) planReverse(img *metadata.Image, req *adminv1.ReverseMirrorRequest, other *adminv1.DescribeCutoversResponse,
	topics []*adminv1.MirroredTopic, shortened map[string]shortenedTopic, configs remoteConfigs,
) ([]*clusterv1.Command, *adminv1.ReverseMirrorResponse, error) {
	name, otherID := req.GetMirror().GetName(), other.GetClusterId()
	result := &adminv1.ReverseMirrorResponse{SourceClusterId: otherID, Skipped: map[string]string{}}
	requested, err := reverseMirror(img, req.GetMirror(), other)
	if err != nil {
		return nil, nil, err
	}
	selection, err := mirror.NewSelection(requested)
	if err != nil {
		return nil, nil, err
	}
	var reversals []*clusterv1.Command
	for _, remote := range topics {
		local := img.TopicByName(remote.GetName())
		if local != nil && local.Mirroring() && local.Mirror.GetMirror() == name && bytes.Equal(local.Mirror.GetSourceTopicId(), remote.GetTopicId()) {
			result.Reversed = append(result.Reversed, local.Name)
			continue
		}
		short := shortened[remote.GetName()]
		reason := cmp.Or(obstacle(img, local, remote, otherID), short.reason)
		switch {
		case local == nil && img.DeletedAfterCutover(name, remote.GetName(), remote.GetTopicId()):
			reason = reasonDeleted(name, remote.GetName())
		case reason != "":
		case len(req.GetTopics()) == 0 && !selection.Topic(local.Name):
			reason = "the patterns do not select it; to reverse it anyway, name it"
		case configs.compacts(local.Name) && local.Tiered():
			reason = reasonTiered + "; save its records with --save and without naming topics, and delete it here to copy it from the start"
		case configs.compacts(local.Name):
			reason = reasonCompacted + "; without naming topics, " + enableCompaction
		case remote.GetOrigin().GetWasCompacted() && !s.compacted(local):
			// The replicas would keep a log in which discarded records may have replaced earlier ones.
			reason = "its compaction was disabled after the cutover, and may have removed records below the cut; " +
				"save its records with --save, and delete it here to copy it from the start"
		}
		if reason != "" {
			if len(req.GetTopics()) > 0 {
				return nil, nil, invalidf("topic %s cannot be reversed: %s", remote.GetName(), reason)
			}
			result.Skipped[remote.GetName()] = reason
			if t := cmp.Or(short.shown, stranded(local, remote, otherID)); t != nil {
				if !selection.Topic(local.Name) {
					t.RecreationChanges = []string{"the patterns omit it, so it is not copied again, and this cluster loses all of its records and offsets"}
				}
				result.Stranded = append(result.Stranded, t)
			}
			continue
		}
		shown := divergence(local, remote.GetPartitions(), remote.GetTopicId())
		reversals = append(reversals, reverseCommand(name, local, shown, cutoverEpochs(remote), s.o.Clock.NowMillis()))
		result.Topics = append(result.Topics, shown)
	}
	if len(result.GetTopics())+len(result.GetReversed()) > 0 { // a failback in stages has finished with those topics
		maps.DeleteFunc(result.Skipped, func(_, reason string) bool { return reason == reasonReturned })
	}
	if result.Mirror = img.Mirror(name); result.Mirror != nil || len(reversals) == 0 {
		return reversals, result, nil
	}
	result.Mirror, result.SelectsOnlyCopies = requested, len(req.GetMirror().GetTopics()) == 0 && len(other.GetMirrors()) != 1
	return append([]*clusterv1.Command{createCommand(result.Mirror)}, reversals...), result, nil
}

// divergence returns where each local partition stops being the same as the other cluster's. cutover has the
// partitions of the cluster that took over. A partition without a point there shares no record.
func divergence(local *metadata.Topic, cutover []*adminv1.MirroredPartition, otherTopicID []byte) *adminv1.ReverseMirrorResponse_Topic {
	t := &adminv1.ReverseMirrorResponse_Topic{Name: local.Name, SourceTopicId: otherTopicID}
	for i := range local.Partitions {
		var state *clusterv1.MirrorPartition
		if i < len(cutover) {
			state = cutover[i].GetState()
		}
		point := cmp.Or(state.GetPoint(), &clusterv1.MirrorPoint{LeaderEpoch: -1})
		start := point.GetOffset()
		for _, aborted := range state.GetAborted() {
			start = min(start, aborted.GetFirstOffset())
		}
		if int(state.GetAbortedCount()) > len(state.GetAborted()) {
			start = 0
		}
		t.Points, t.TransactionStarts = append(t.Points, point), append(t.TransactionStarts, start)
		t.CommitLimits = append(t.CommitLimits, point.GetOffset()) // the cutover has aborted what was open there
	}
	return t
}

func reverseCommand(mirror string, local *metadata.Topic, shown *adminv1.ReverseMirrorResponse_Topic, epochs []int32, now int64) *clusterv1.Command {
	return &clusterv1.Command{Kind: &clusterv1.Command_ReverseMirrorTopic{ReverseMirrorTopic: &clusterv1.ReverseMirrorTopic{
		Mirror: mirror, TopicId: local.ID[:], SourceTopicId: shown.GetSourceTopicId(), Points: slices.Clone(shown.GetPoints()), NowMs: now,
		StableOffsets: shown.GetTransactionStarts(), SourceEpochs: epochs,
	}}}
}

// cutoverEpochs has 0 for the partitions that were added after the cutover.
func cutoverEpochs(t *adminv1.MirroredTopic) (epochs []int32) {
	for _, p := range t.GetPartitions() {
		epochs = append(epochs, p.GetState().GetOwnEpoch())
	}
	return epochs
}

func requestedCutovers(other *adminv1.DescribeCutoversResponse, names []string) ([]*adminv1.MirroredTopic, error) {
	isTopic := func(e *clusterv1.MirrorEntry) bool { return e.GetTopic() != "" }
	if len(other.GetTopics()) == 0 && slices.ContainsFunc(other.GetDeletedEntries(), isTopic) {
		return nil, invalidf("cluster %s has deleted or recreated all topics that it has mirrored from this cluster, so none can be reversed; "+
			"save the records that you need with 'chronik-server consume', delete the topics here, and run 'mirror create'", other.GetClusterId())
	}
	if len(other.GetTopics()) == 0 {
		return nil, invalidf("cluster %s has no topic that was mirrored from this cluster; run the command on the former source, "+
			"and grant DESCRIBE on the topics to the mirror's user; a cluster that was restored from the former source's backup has another ID, "+
			"so save and delete its topics, and run 'chronik-server mirror create' instead", other.GetClusterId())
	}
	if len(names) == 0 {
		return other.GetTopics(), nil
	}
	missing := map[string]bool{}
	for _, name := range names {
		missing[name] = true
	}
	var topics []*adminv1.MirroredTopic
	for _, t := range other.GetTopics() {
		if missing[t.GetName()] {
			topics = append(topics, t)
			delete(missing, t.GetName())
		}
	}
	if len(missing) > 0 {
		return nil, metadata.Errorf(metadata.CodeResourceNotFound, "cluster %s has not mirrored %s from this cluster",
			other.GetClusterId(), client.Some(slices.Sorted(maps.Keys(missing))))
	}
	return topics, nil
}

// obstacle returns why the points that the other cluster has recorded do not apply to the local topic, or "".
func obstacle(img *metadata.Image, local *metadata.Topic, remote *adminv1.MirroredTopic, otherID string) string {
	switch {
	case local == nil:
		return "it does not exist here; a mirror that selects it revives it with all of its records, unless you exclude it"
	case len(remote.GetOrigin().GetSourceTopicId()) == 0:
		return "the other cluster has mirrored it without its topic ID, as through a gateway, so all of its records count as lost, " +
			"although that cluster may have most of them; save them with --save, and replay only the missing ones; " + deleteObsolete
	case !bytes.Equal(local.ID[:], remote.GetOrigin().GetSourceTopicId()):
		return "it was recreated here after it was mirrored; " + deleteObsolete
	case local.ReadOnly():
		return "it is still a read-only topic of mirror " + local.Mirror.GetMirror()
	case !isCutOver(remote) && local.CutOverFrom(otherID):
		return reasonReturned
	case !isCutOver(remote):
		return "the other cluster has not cut it over; run 'chronik-server mirror promote' or 'mirror failover' there"
	case !isComplete(remote):
		return "its cutover is not complete; wait until its partitions are open on the other cluster"
	case len(cutoverPoints(remote)) > len(local.Partitions):
		return "the other cluster has mirrored more partitions than it has here"
	case tookOverLater(local, remote, otherID):
		return reasonTookOver
	case len(local.Partitions) > len(remote.GetPartitions()):
		return fmt.Sprintf("it has %d partitions here, but %d on the other cluster; add the missing ones there",
			len(local.Partitions), len(remote.GetPartitions()))
	}
	return tieringObstacle(img, local)
}

func tieringObstacle(img *metadata.Image, local *metadata.Topic) string {
	if err := controller.RequireTieredMirrors(img); err != nil && local.Tiered() {
		return err.Message
	}
	return ""
}

func isCutOver(t *adminv1.MirroredTopic) bool {
	state := t.GetOrigin().GetState()
	return state == clusterv1.MirrorState_MIRROR_STATE_PROMOTED || state == clusterv1.MirrorState_MIRROR_STATE_FAILED_OVER
}

// isComplete reports whether all partitions of a topic that is cut over accept writes.
func isComplete(t *adminv1.MirroredTopic) bool {
	return len(cutoverPoints(t)) > 0 && !slices.ContainsFunc(t.GetPartitions(), isClosed)
}

// tookOverLater reports whether the latest cutover of a topic was to this cluster: from the other cluster, or from the one that it
// has followed since.
func tookOverLater(local *metadata.Topic, remote *adminv1.MirroredTopic, otherID string) bool {
	if remote.GetFormer() && local.Mirror != nil && cutOverLater(local, remote) {
		return true
	}
	seen := local.SeenFrom(otherID)
	return seen != nil && cutOverLater(seen, remote)
}

// cutOverLater reports whether the local cutover is the later one. After a failback, the other cluster keeps its old
// points, and truncating at them would discard everything since.
func cutOverLater(local *metadata.Topic, remote *adminv1.MirroredTopic) bool {
	here, there := local.Partitions[0].Mirror(), remote.GetPartitions()[0].GetState()
	if here.GetProgress() == nil || there.GetProgress() == nil { // a cutover did not know its source's epoch
		return local.Mirror.GetSinceMs() > remote.GetOrigin().GetSinceMs()
	}
	return here.GetOwnEpoch() > there.GetOwnEpoch()
}

func isClosed(p *adminv1.MirroredPartition) bool {
	return p.GetState().GetPhase() != clusterv1.MirrorPhase_MIRROR_PHASE_OPEN
}

// cutoverPoints omits the partitions that were added after the cutover.
func cutoverPoints(t *adminv1.MirroredTopic) (points []*clusterv1.MirrorPoint) {
	for _, p := range t.GetPartitions() {
		if p.GetState().GetPoint() == nil {
			break
		}
		points = append(points, p.GetState().GetPoint())
	}
	return points
}

// reverseMirror returns the mirror that a failback requests. Omitted patterns are those of the existing mirror, or else of
// the other cluster's.
func reverseMirror(img *metadata.Image, requested *clusterv1.Mirror, other *adminv1.DescribeCutoversResponse) (*clusterv1.Mirror, error) {
	m := newMirror(requested, other.GetClusterId())
	model := cmp.Or(img.Mirror(m.GetName()), selectionOf(other))
	if len(m.Topics) == 0 {
		m.Topics, m.ExcludeTopics = model.GetTopics(), slices.Concat(model.GetExcludeTopics(), m.ExcludeTopics)
	}
	if len(m.Groups) == 0 {
		m.Groups, m.ExcludeGroups = model.GetGroups(), slices.Concat(model.GetExcludeGroups(), m.ExcludeGroups)
	}
	if _, err := mirror.NewSelection(m); err != nil {
		return nil, invalidf("%v", err)
	}
	return m, nil
}

// selectionOf returns the other cluster's mirror or, unless it has exactly one, a selection of its mirrored topics.
func selectionOf(other *adminv1.DescribeCutoversResponse) *clusterv1.Mirror {
	if len(other.GetMirrors()) == 1 {
		return other.GetMirrors()[0]
	}
	m := &clusterv1.Mirror{Groups: []string{".*"}}
	for _, t := range other.GetTopics() {
		name := regexp.QuoteMeta(t.GetName())
		if last := len(m.Topics) - 1; last >= 0 && len(m.Topics[last])+len(name) < maxPatternBytes {
			m.Topics[last] += "|" + name
		} else {
			m.Topics = append(m.Topics, name)
		}
	}
	return m
}

func addSourceStarts(ctx context.Context, client *source.Client, plan *adminv1.ReverseMirrorResponse) error {
	related := slices.DeleteFunc(slices.Clone(plan.GetStranded()), func(t *adminv1.ReverseMirrorResponse_Topic) bool { return !isRelated(t) })
	topics := slices.Concat(plan.GetTopics(), related)
	if len(topics) == 0 {
		return nil
	}
	starts, err := kadm.NewClient(client.Client).ListStartOffsets(ctx, topicNames(topics)...)
	if err != nil {
		return err
	}
	for _, t := range topics {
		for i := range t.GetPoints() {
			start, _ := starts.Lookup(t.GetName(), int32(i))
			t.SourceStarts = append(t.SourceStarts, start.Offset)
		}
	}
	return starts.Error()
}
