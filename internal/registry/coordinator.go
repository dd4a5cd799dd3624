package registry

import (
	"context"
	"errors"
	"fmt"
	"math"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"golang.org/x/sync/semaphore"

	"github.com/chronik-stream/chronik/internal/coordinator"
	"github.com/chronik-stream/chronik/internal/coordinator/binding"
	"github.com/chronik-stream/chronik/internal/metadata"
	"github.com/chronik-stream/chronik/internal/platform/chans"
	"github.com/chronik-stream/chronik/internal/platform/problem"
	"github.com/chronik-stream/chronik/internal/registry/rpc"
	"github.com/chronik-stream/chronik/internal/registry/state"
	"github.com/chronik-stream/chronik/internal/schema"
	clusterv1 "github.com/chronik-stream/chronik/proto/cluster/v1"
	registryv1 "github.com/chronik-stream/chronik/proto/registry/v1"
)

// SchemaOptions configure the schema registry of a node.
type SchemaOptions struct {
	MaxBytes    int64        // registry.max.bytes
	MemoryLimit int64        // memory.limit; 0 or less for none
	Level       schema.Level // registry.compatibility.level
	Listens     bool         // the node has registry.listeners
	Controller  binding.Controller
	Peers       rpc.Conn
	// Writable is APIOptions.Writable.
	Writable func(state *state.State, subject string) error
	// Serve handles an API request on the leader, with Read and Update.
	Serve func(context.Context, *registryv1.Request) (*registryv1.Response, error)
}

// Schemas is the Coordinator on __schema_registry, and this node's client of its leader (coordinator_client.go). Every node has
// one, because a broker without registry.listeners can lead the topic, and validates records.
type Schemas struct {
	*binding.Coordinator[*state.Machine]
	options  binding.Options
	settings SchemaOptions
	empty    *state.State        // the state while the topic does not exist
	updates  *semaphore.Weighted // each Update holds one unit, and Exclusive all

	term        atomic.Pointer[schemaTerm]
	published   atomic.Pointer[publishedSchemas] // nil unless this node is the leader
	idFloor     atomic.Int32
	unannounced chan struct{} // has a token if the node's registration may lack the registry
	unreserved  chan struct{} // has a token if the metadata may not have reserved the IDs of the published state

	reserveUsed atomic.Int64 // the bytes that were written since the disk became full
}

type publishedSchemas struct {
	state   *state.State
	corrupt error
}

// NewSchemas returns a registry without a shard. o.Topic.WriteTimeout also bounds the calls to the leader.
func NewSchemas(o binding.Options, settings SchemaOptions) *Schemas {
	s := &Schemas{options: o, settings: settings, empty: state.Empty(settings.Level), unannounced: make(chan struct{}, 1)}
	s.unreserved = make(chan struct{}, 1)
	s.updates = semaphore.NewWeighted(math.MaxInt64)
	s.term.Store(newSchemaTerm(o.NodeID, -1))
	s.Coordinator = binding.New(o, state.Topic, func(int32) *state.Machine {
		var own *publishedSchemas // a machine may be dropped after its successor has loaded
		publish := func(current *state.State, corrupt error) {
			if current == nil {
				s.published.CompareAndSwap(own, nil)
				return
			}
			own = &publishedSchemas{current, corrupt}
			s.published.Store(own)
			chans.Signal(s.unreserved)
		}
		return state.New(state.Options{
			MaxBytes: settings.MaxBytes, IDFloor: s.idFloor.Load(), Level: settings.Level, Reserved: s.checkReserved, Publish: publish,
		})
	})
	s.gauge("subjects", "Subjects in the schema registry, including soft-deleted ones.", func(u state.Usage) int64 { return int64(u.Subjects) })
	s.gauge("versions", "Versions in the schema registry, including soft-deleted ones.", func(u state.Usage) int64 { return int64(u.Versions) })
	s.gauge("schemas", "Schema IDs in use.", func(u state.Usage) int64 { return int64(u.Schemas) })
	s.gauge("bytes", "Approximate memory of the schema registry, which registry.max.bytes limits.", func(u state.Usage) int64 { return u.Bytes })
	return s
}

func (s *Schemas) gauge(name, help string, value func(state.Usage) int64) {
	opts := prometheus.GaugeOpts{Name: "chronik_registry_" + name, Help: help + " 0 unless the node leads " + state.Topic + "."}
	s.options.Registerer.MustRegister(prometheus.NewGaugeFunc(opts, func() float64 {
		if p := s.published.Load(); p != nil {
			return float64(value(p.state.Usage()))
		}
		return 0
	}))
}

// Run runs the coordinator until ctx is done.
func (s *Schemas) Run(ctx context.Context) error {
	var background sync.WaitGroup
	defer background.Wait()
	if s.settings.Listens {
		background.Go(func() { s.announce(ctx) })
	}
	background.Go(func() { s.reserveLoaded(ctx) })
	return s.Coordinator.Run(ctx)
}

// OnImage implements metadata.Subscriber.
func (s *Schemas) OnImage(img *metadata.Image, d *metadata.Delta) {
	s.renewReserveShare(img)
	if !img.HasRegistry() {
		return // a topic with the registry's name belongs to a user
	}
	if t := img.TopicByName(metadata.SchemaRegistryTopic); t != nil && len(t.Partitions) > 0 {
		s.idFloor.Store(metadata.SchemaIDFloor(t.Partitions[0].LeaderEpoch)) // before a machine starts in that epoch
	}
	s.Coordinator.OnImage(img, d)
	s.follow(img)
	if s.published.Load() != nil { // an upgrade may have enabled reservations
		chans.Signal(s.unreserved)
	}
	if b := img.Broker(s.options.NodeID); s.settings.Listens && b != nil && !b.Registry {
		chans.Signal(s.unannounced)
	}
}

// announce adds the registry to a registration that predates the feature level.
func (s *Schemas) announce(ctx context.Context) {
	var retry <-chan time.Time
	for {
		select {
		case <-ctx.Done():
			return
		case <-s.unannounced:
		case <-retry:
		}
		if b := s.Image().Broker(s.options.NodeID); b != nil && !b.Registry {
			// The retry finds out from the image whether the command took effect.
			_, _ = s.settings.Controller.Submit(ctx, &clusterv1.Command{Kind: &clusterv1.Command_AnnounceRegistry{
				AnnounceRegistry: &clusterv1.AnnounceRegistry{BrokerId: b.ID, BrokerEpoch: b.Epoch},
			}})
			retry = time.After(time.Second)
		}
	}
}

// NewTopic returns the request that creates __schema_registry. An unclean election would assign IDs twice.
func (s *Schemas) NewTopic() *clusterv1.CreateTopics_Topic { return s.NewCleanTopic(0) }

// Problems implements problem.Source.
func (s *Schemas) Problems() []problem.Problem {
	switch p := s.published.Load(); {
	case p == nil:
		return s.Coordinator.Problems()
	case p.corrupt != nil:
		return []problem.Problem{{Kind: problem.Registry, Message: fmt.Sprintf("node %d cannot serve schemas: %v", s.options.NodeID, p.corrupt)}}
	default:
		return append(s.sizeWarnings(p.state.Usage().Bytes), importWarnings(p.state, s.settings.Writable)...)
	}
}

// importWarnings reports what an interrupted copy leaves, which producers would notice only with their next schema. A mirrored
// subject has the mode of its source until the cutover.
func importWarnings(current *state.State, writable func(*state.State, string) error) []problem.Problem {
	importing := slices.DeleteFunc(current.SubjectsWithMode(), func(subject string) bool {
		return subject == state.Global || current.Mode(subject) != state.Import || writable(current, subject) != nil
	})
	if len(importing) == 0 {
		return nil
	}
	return []problem.Problem{{Kind: problem.Registry, Warning: true, Message: fmt.Sprintf(
		"the mode IMPORT rejects registrations in subjects such as %q (%d in total); if 'chronik-server schema copy' was interrupted, repeat it, "+
			"because they may lack their settings; after a manual import, end that mode", importing[0], len(importing))}}
}

// sizeWarnings allows the schemas a quarter of the memory, because a mirror and the topic of another registry add further copies.
func (s *Schemas) sizeWarnings(used int64) (warnings []problem.Problem) {
	if limit := s.settings.MaxBytes; used > limit-limit/10 {
		warnings = append(warnings, problem.Problem{Kind: problem.Registry, Warning: true, Message: fmt.Sprintf(
			"the schema registry uses %d bytes of registry.max.bytes=%d; raise the limit. %s", used, limit, state.DeletionAdvice)})
	}
	if limit := s.settings.MemoryLimit; limit > 0 && used > limit/4 {
		warnings = append(warnings, problem.Problem{Kind: problem.Registry, Warning: true, Message: fmt.Sprintf(
			"the schema registry uses %d bytes, more than a quarter of memory.limit=%d on node %d; "+
				"give the brokers more memory, or delete subjects permanently", used, limit, s.options.NodeID)})
	}
	return warnings
}

// Served returns the committed state if this node serves the registry's requests, and otherwise nil. It may be stale.
func (s *Schemas) Served() *state.State {
	if p := s.published.Load(); p != nil {
		return p.state
	}
	if s.settings.Listens && !hasSchemas(s.settings.Controller.Image()) {
		return s.empty
	}
	return nil
}

func hasSchemas(img *metadata.Image) bool {
	return img.HasRegistry() && img.TopicByName(state.Topic) != nil
}

// Read returns a state with every acknowledged write. It succeeds on the leader and, until the first write, on every node
// that reaches the quorum.
func (s *Schemas) Read(ctx context.Context) (*state.State, error) {
	if absent, err := s.absent(ctx); absent || err != nil {
		return s.empty, err
	}
	return binding.Await(ctx, s.Submit, "", func(m *state.Machine, _ coordinator.Now, done func(*state.State, error)) coordinator.Result {
		return m.Read(done)
	})
}

// absent reports whether it is certain that the topic does not exist. This node's image alone may be stale.
func (s *Schemas) absent(ctx context.Context) (bool, error) {
	if hasSchemas(s.settings.Controller.Image()) {
		return false, nil
	}
	if err := s.options.Quorum.Sync(ctx); err != nil {
		return false, fmt.Errorf("cannot reach the metadata quorum: %w", err)
	}
	return !hasSchemas(s.settings.Controller.Image()), nil
}

// Update applies a change on the leader. If wrote is set together with an error, the change may still take effect.
func (s *Schemas) Update(ctx context.Context, change state.Change) (wrote bool, _ error) {
	err := s.updates.Acquire(ctx, 1)
	if err != nil {
		return false, err
	}
	defer s.updates.Release(1)
	return s.update(ctx, change)
}

// Exclusive delays all calls of Update while it runs work, which must write with its argument. Reads continue.
func (s *Schemas) Exclusive(ctx context.Context, work func(state.Updater) error) error {
	err := s.updates.Acquire(ctx, math.MaxInt64)
	if err != nil {
		return err
	}
	defer s.updates.Release(math.MaxInt64)
	return work(s.update)
}

func (s *Schemas) update(ctx context.Context, change state.Change) (wrote bool, _ error) {
	switch absent, err := s.absent(ctx); {
	case err != nil:
		return false, err
	case absent:
		return false, s.createFor(ctx, change)
	}
	change = s.limitToSpace(change)
	write := func(m *state.Machine, now coordinator.Now, done func(bool, error)) coordinator.Result {
		return m.Update(now, change, done)
	}
	wrote, err := binding.Await(ctx, s.SubmitWrite, "", write)
	if id, unreserved := errors.AsType[unreservedID](err); unreserved {
		if err := s.reserve(ctx, int32(id)); err != nil {
			return false, err
		}
		wrote, err = binding.Await(ctx, s.SubmitWrite, "", write)
	}
	if errors.Is(err, coordinator.ErrTooLarge) {
		return false, state.Errorf(state.CodeTooLarge, "The change exceeds %d bytes; split it into smaller ones.", s.options.Topic.MaxEventBytes())
	}
	return wrote || errors.Is(err, coordinator.ErrTimedOut), err
}

// createFor creates the topic if a change of the empty registry has records. The request must then be sent to the leader.
func (s *Schemas) createFor(ctx context.Context, change state.Change) error {
	if records, err := change(s.empty, 0); err != nil || len(records) == 0 {
		return err
	}
	if err := s.CheckEnabled(); err != nil {
		return err
	}
	if _, err := binding.CreateTopic(ctx, s.settings.Controller, s.NewTopic()); err != nil {
		return fmt.Errorf("cannot create %s: %w", state.Topic, err)
	}
	return coordinator.ErrLoading
}

// CheckEnabled returns an error until the feature level permits schemas.
func (s *Schemas) CheckEnabled() error {
	if err := s.settings.Controller.Image().RequireFeature("schemas", metadata.RegistryVersion, 1); err != nil {
		return state.Errorf(state.CodeNotPermitted, "The registry is read-only: %s.", err.Message)
	}
	return nil
}
