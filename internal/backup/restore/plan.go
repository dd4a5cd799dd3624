package restore

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"

	"github.com/chronik-stream/chronik/internal/backup/archive"
	"github.com/chronik-stream/chronik/internal/backup/point"
	"github.com/chronik-stream/chronik/internal/metadata"
	"github.com/chronik-stream/chronik/internal/objectstore"
	adminv1 "github.com/chronik-stream/chronik/proto/admin/v1"
	clusterv1 "github.com/chronik-stream/chronik/proto/cluster/v1"
)

// parallelSearches is the most points that a search loads at a time.
const parallelSearches = 8

// Plan finds a topic in the store. It returns the command that starts the restore, and the part of the response that
// the point determines. It changes nothing.
func (m *Manager) Plan(ctx context.Context, req *adminv1.RestoreTopicRequest) (*clusterv1.RestoreTopic, *adminv1.RestoreTopicResponse, error) {
	img, name := m.o.Cluster.Image(), cmp.Or(req.GetNewName(), req.GetTopic())
	if err := img.RequireBackup(); err != nil {
		return nil, nil, err
	}
	if _, internal := metadata.ReservedBy(name); internal { // the next error would advise its deletion
		return nil, nil, metadata.Errorf(metadata.CodeInvalidTopic, "the name %s is reserved for an internal topic; choose another name with "+
			"--as, or restore the cluster; to restore the offsets of groups, restore their topics with --offsets", name)
	}
	if img.TopicByName(name) != nil { // the controller decides, but the search may take long
		return nil, nil, metadata.Errorf(metadata.CodeTopicAlreadyExists, "topic %s already exists; delete it, or choose another name with --as", name)
	}
	s, warnings, err := m.search(ctx, cmp.Or(req.GetCluster(), img.ClusterID()), req)
	if err != nil {
		return nil, nil, clientError(err)
	}
	c, err := s.contents.get(ctx)
	if err != nil {
		return nil, nil, clientError(err)
	}
	t, logs := c.image.TopicByName(req.GetTopic()), c.logs(req.GetTopic())
	cmd := &clusterv1.RestoreTopic{
		Name: name, Point: s.name.Message(), SourceName: t.Name, SourceId: t.ID[:], NumPartitions: int32(len(logs)),
	}
	for i, p := range t.Partitions {
		cmd.ReplicationFactor = max(cmd.ReplicationFactor, int32(len(p.Target())))
		cmd.LeaderEpoch = max(cmd.LeaderEpoch, p.LeaderEpoch, logs[i].LastEpoch)
	}
	configs, added, err := m.topicConfigs(ctx, s, c, t)
	if err != nil {
		return nil, nil, clientError(err)
	}
	for _, setting := range slices.Sorted(maps.Keys(configs)) {
		if !strings.HasSuffix(setting, ".replication.throttled.replicas") { // it names the brokers of the source
			cmd.Configs = append(cmd.Configs, &clusterv1.RestoreTopic_Config{Name: setting, Value: configs[setting]})
		}
	}
	resp := &adminv1.RestoreTopicResponse{SourceReplicationFactor: cmd.ReplicationFactor, Excluded: logs[0].Excluded}
	resp.Warnings = slices.Concat(warnings, staleWarnings(logs), added)
	if !req.GetAllowSchemaMismatch() {
		unchecked, err := m.checkSchemas(ctx, s, c, logs)
		if err != nil {
			return nil, nil, err
		}
		resp.Warnings = append(resp.Warnings, unchecked...)
	}
	if req.GetOffsets() {
		if err := addOffsets(ctx, resp, s, c, req); err != nil {
			return nil, nil, clientError(err)
		}
	}
	return cmd, resp, nil
}

// addOffsets adds the committed offsets of the topic's groups to a response.
func addOffsets(ctx context.Context, resp *adminv1.RestoreTopicResponse, s *source, c *contents, req *adminv1.RestoreTopicRequest) error {
	offsets, lost, err := s.committedOffsets(ctx, c, req.GetTopic())
	if err != nil {
		return err
	}
	resp.Offsets = offsets
	resp.ShareOffsets, err = s.shareOffsets(ctx, c, req.GetTopic(), lost)
	if err != nil {
		return err
	}
	if len(lost.ranges) == 0 {
		return nil
	}
	var ranges []string
	for _, r := range merged(lost.ranges) {
		ranges = append(ranges, fmt.Sprintf("%d to %d of %s-%d", r.start, r.end-1, r.topic, r.partition))
	}
	loss := fmt.Sprintf("groups may get earlier offsets or none, because offsets %s are lost", strings.Join(ranges, ", "))
	if !req.GetAllowLostOffsets() {
		return metadata.Errorf(metadata.CodeInvalidRequest, "%s (%s); replace the objects, or add --allow-lost-offsets", loss, lost)
	}
	resp.Warnings = append(resp.Warnings, loss)
	return nil
}

// search returns the newest of the requested points that contains the topic, and warnings about that choice.
func (m *Manager) search(ctx context.Context, cluster string, req *adminv1.RestoreTopicRequest) (*source, []string, error) {
	selector, err := point.ParseSelector(req.GetPoint())
	if err != nil {
		return nil, nil, metadata.Errorf(metadata.CodeInvalidRequest, "%s", err)
	}
	a := archive.New(m.o.Store, cluster)
	all, err := a.Points(ctx)
	if err != nil {
		return nil, nil, fmt.Errorf("cannot list the restore points: %w", err)
	}
	points, err := selector.Candidates(all, req.GetAllowPartial())
	if errors.Is(err, point.ErrPartial) {
		err = fmt.Errorf("%w; use --allow-partial to restore it anyway", err)
	}
	if err != nil {
		return nil, nil, metadata.Errorf(metadata.CodeInvalidRequest, "cluster %s: %s", metadata.Clip(cluster), err)
	}
	s, err := firstWith(ctx, a, points, req.GetTopic())
	if err != nil {
		return nil, nil, err
	}
	withPartial, _ := selector.Candidates(all, true) // they include points
	if s != nil {
		if !req.GetAllowPartial() {
			if err := checkSkipped(ctx, s, withPartial, req.GetTopic()); err != nil {
				return nil, nil, err
			}
		}
		warnings := partialWarnings(ctx, s, withPartial, req.GetTopic())
		if selector.ID == 0 {
			warnings = append(warnings, namesakeWarnings(ctx, s, points, req.GetTopic())...)
			warnings = append(warnings, rollbackWarnings(ctx, s, points, req.GetTopic())...)
		}
		return s, warnings, nil
	}
	where := fmt.Sprintf("restore point %d", points[0].ID)
	if len(points) > 1 {
		where = fmt.Sprintf("restore points %d to %d", points[len(points)-1].ID, points[0].ID)
	}
	var advice string
	if len(withPartial) > len(points) {
		advice = "; --allow-partial also searches the partial points"
	}
	return nil, nil, metadata.Errorf(metadata.CodeInvalidRequest, "topic %q is not in %s of cluster %s%s", metadata.Clip(req.GetTopic()), where, cluster, advice)
}

// checkSkipped leaves the choice between s and a later point that lacks only tiered records to the operator.
func checkSkipped(ctx context.Context, s *source, points []metadata.BackupPoint, topic string) error {
	current, err := s.archive.CurrentAfter(ctx, s.name, points)
	if err != nil {
		return fmt.Errorf("cannot check the partial points after point %d: %w", s.name.ID, err)
	}
	later, err := firstWith(ctx, s.archive, current, topic)
	if later == nil {
		return err
	}
	return metadata.Errorf(metadata.CodeInvalidRequest, "point %d (%s) has a later state of the topic, and is partial only because "+
		"tiered records are lost; add --allow-partial to keep the newer records, or --point %d to return to %s",
		later.name.ID, point.FormatTime(later.name), s.name.ID, point.FormatTime(s.name))
}

// firstWith returns the first of points that contains a topic, or nil. It does not skip an unreadable point, because
// the operator would get older records without noticing.
func firstWith(ctx context.Context, a *archive.Archive, points []metadata.BackupPoint, topic string) (*source, error) {
	for rest, n := points, 1; len(rest) > 0; rest, n = rest[n:], min(2*n, parallelSearches, len(rest)-n) {
		found, errs := make([]*source, n), make([]error, n)
		var loads sync.WaitGroup
		for i, p := range rest[:n] {
			loads.Go(func() { found[i], errs[i] = openIfContains(ctx, a, p, topic) })
		}
		loads.Wait()
		for i, s := range found {
			if errs[i] != nil {
				return nil, fmt.Errorf("cannot read restore point %d (--point selects another): %w", rest[i].ID, errs[i])
			} else if s != nil {
				return s, nil
			}
		}
	}
	return nil, nil
}

// openIfContains returns nil if a point lacks a topic, or has expired since it was listed.
func openIfContains(ctx context.Context, a *archive.Archive, p metadata.BackupPoint, topic string) (*source, error) {
	if _, err := a.Root(ctx, p); errors.Is(err, objectstore.ErrNotFound) {
		return nil, nil
	} else if err != nil && !errors.Is(err, point.ErrCorrupt) { // a restore needs nothing from the root but its key
		return nil, err
	}
	s := newSource(a, p)
	if c, err := s.contents.get(ctx); err != nil || c.logs(topic) == nil {
		return nil, err
	}
	return s, nil
}

// clientError gives an error of the store a code that tells the client whether a retry can succeed.
func clientError(err error) error {
	if _, coded := errors.AsType[*metadata.Error](err); coded {
		return err
	}
	if errors.Is(err, context.DeadlineExceeded) {
		return metadata.Errorf(metadata.CodeRequestTimedOut, "the restore was not started: %s", err)
	}
	return metadata.Errorf(metadata.CodeUnknownServerError, "%s", err)
}
