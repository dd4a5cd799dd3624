// Package service serves the administration of mirrors: it checks requests against the source, plans the controller
// commands that the broker submits, and reports the state of mirrors as descriptions, problems and metrics.
//
// It starts no goroutine that outlives a request. A mutex guards the clients that read records for verifications.
package service

import (
	"context"
	"errors"

	"github.com/prometheus/client_golang/prometheus"
	"google.golang.org/grpc"

	"github.com/chronik-stream/chronik/internal/config"
	"github.com/chronik-stream/chronik/internal/metadata"
	"github.com/chronik-stream/chronik/internal/mirror/source"
	"github.com/chronik-stream/chronik/internal/platform/clock"
	"github.com/chronik-stream/chronik/internal/platform/problem"
	clusterv1 "github.com/chronik-stream/chronik/proto/cluster/v1"
	mirrorv1 "github.com/chronik-stream/chronik/proto/mirror/v1"
)

// Cluster is the metadata and the connections to the other nodes.
type Cluster interface {
	Image() *metadata.Image
	// Sync returns once Image has every change that was committed before the call.
	Sync(ctx context.Context) error
	Conn(node int32) grpc.ClientConnInterface
}

// Options are the dependencies of a Service. All are required.
type Options struct {
	NodeID  int32
	Cluster Cluster
	Sources *source.Sources
	// Resolve returns the effective settings of a topic with these properties.
	Resolve func(configs map[string]string) config.Topic
	// Describe returns the same settings by name.
	Describe func(configs map[string]string, replicationFactor int) []config.Entry
	// Room returns the free bytes that copies may use on all disks of this node, and on the one with the most; nil if unknown.
	// excess is how much the disks that are beyond the limit of copies must free. With existing, cordoned disks count too.
	Room func(existing bool) (all, largest *int64, excess int64)
	// LogBytes returns the size of this node's replica of a partition, or 0 if it has none. Of a tiered log, it has only
	// the records that an upload would free, because Room includes the uploaded ones.
	LogBytes func(topic metadata.ID, index int32) int64
	// StoreUsable reports whether this node can upload and evict tiered records.
	StoreUsable func() bool
	// DefaultFactor is default.replication.factor, or 0 if that is unset.
	DefaultFactor int32
	// MemoryLimit is memory.limit in bytes, or 0 if there is none.
	MemoryLimit int64
	// Local returns what this node knows of a mirror, without blocking.
	Local func(mirror string) *mirrorv1.StatusResponse
	// Followers reports the problems of the mirrored replicas that this node does not lead.
	Followers problem.Source
	// Gather merges what all nodes know of a mirror.
	Gather func(ctx context.Context, img *metadata.Image, mirror string) (status *mirrorv1.StatusResponse, unreachable []int32)
	// StoredStatus returns the notes of a mirror that the metadata has.
	StoredStatus func(*clusterv1.Mirror) *mirrorv1.SyncStatus
	// RevertOffsets calls all group coordinators, and PreviewSchemas the node that copies the schemas.
	RevertOffsets  func(context.Context, *metadata.Image, *mirrorv1.RevertRequest) (*mirrorv1.RevertResponse, error)
	PreviewSchemas func(context.Context, *metadata.Image, *mirrorv1.PreviewSchemasRequest) (*mirrorv1.PreviewSchemasResponse, error)
	// Progress returns the groups that have consumed some topics.
	Progress func(ctx context.Context, img *metadata.Image, topics []string) ([]*mirrorv1.Group, error)
	// FormerlyCompacted returns the logs of a node that an earlier compaction may have changed.
	FormerlyCompacted func(ctx context.Context, node int32, failback bool) ([]*mirrorv1.FormerlyCompactedResponse_Log, error)
	// EpochEnds calls the leader of some partitions.
	EpochEnds func(ctx context.Context, node int32, req *mirrorv1.EpochEndsRequest) (*mirrorv1.EpochEndsResponse, error)
	// Freeze makes the leader of some partitions reject producers for a time.
	Freeze func(ctx context.Context, node int32, req *mirrorv1.FreezeRequest) (*mirrorv1.FreezeResponse, error)
	// KeptTierEnd returns where a partition's objects end after a failback has dropped those above an offset or leader epoch.
	KeptTierEnd func(ctx context.Context, topic metadata.ID, p *metadata.Partition, end int64, lastEpoch int32) (int64, error)
	Clock       clock.Clock
	Registerer  prometheus.Registerer
}

// Service implements broker.Mirrors and problem.Source.
type Service struct {
	o     Options
	slots []readSlot
	free  chan *readSlot
}

// New returns a service and registers its metrics.
func New(o Options) *Service {
	s := &Service{o: o, slots: make([]readSlot, readSlots(o.MemoryLimit)), free: make(chan *readSlot, maxReads)}
	for i := range s.slots {
		s.slots[i].readers.bySource = map[string]*source.Client{}
		s.free <- &s.slots[i]
	}
	o.Registerer.MustRegister(collector{s})
	return s
}

// image returns metadata that is at least as new as the request, because a client's requests reach any broker.
func (s *Service) image(ctx context.Context) (*metadata.Image, error) {
	if err := s.o.Cluster.Sync(ctx); err != nil {
		return nil, metadata.Errorf(metadata.CodeRequestTimedOut, "node %d cannot reach the metadata quorum; check 'chronik-server cluster status'", s.o.NodeID)
	}
	img := s.o.Cluster.Image()
	if err := img.RequireMirroring(); err != nil {
		return nil, err
	}
	return img, nil
}

func findMirror(img *metadata.Image, name string) (*clusterv1.Mirror, error) {
	if m := img.Mirror(name); m != nil {
		return m, nil
	}
	return nil, metadata.Errorf(metadata.CodeResourceNotFound, "mirror %q does not exist; 'chronik-server mirror list' shows the mirrors", name)
}

func findTopic(img *metadata.Image, m *clusterv1.Mirror, name string) (*metadata.Topic, error) {
	if t := img.TopicByName(name); t != nil && t.Mirror.GetMirror() == m.GetName() && t.Mirror.GetSourceClusterId() == m.GetSourceClusterId() {
		return t, nil
	}
	return nil, metadata.Errorf(metadata.CodeResourceNotFound, "mirror %q has no topic %q; 'chronik-server mirror describe' shows its topics", m.GetName(), name)
}

// connect returns the client of a mirror's source, after it has checked that the source is still the same cluster.
func (s *Service) connect(ctx context.Context, m *clusterv1.Mirror) (*source.Client, error) {
	client, id, err := s.identify(ctx, m.GetName())
	if err != nil {
		return nil, s.sourceError(m.GetName(), err)
	}
	return client, checkSourceID(m, id)
}

func checkSourceID(m *clusterv1.Mirror, id string) error {
	if id == m.GetSourceClusterId() {
		return nil
	}
	return invalidf("mirror %s copies cluster %s, but its source is now cluster %s; correct its properties file, "+
		"or run 'chronik-server mirror delete' if that cluster has replaced the former source",
		m.GetName(), m.GetSourceClusterId(), id)
}

func invalidf(format string, args ...any) error {
	return metadata.Errorf(metadata.CodeInvalidRequest, format, args...)
}

// sourceError hides the source's error code, which the client would attribute to this cluster.
func (s *Service) sourceError(mirror string, err error) error {
	code := metadata.CodeInvalidRequest
	if errors.Is(err, context.DeadlineExceeded) && s.o.Sources.Throttled(mirror) {
		return metadata.Errorf(metadata.CodeThrottlingQuotaExceeded,
			"the source of mirror %s throttles its requests for longer than the timeout; raise --timeout or the source's quota", mirror)
	}
	if errors.Is(err, errSilent) || source.Unreachable(err) {
		code = metadata.CodeRequestTimedOut
	}
	return metadata.Errorf(code, "cannot read the source of mirror %s: %v", mirror, source.Explain(err))
}
