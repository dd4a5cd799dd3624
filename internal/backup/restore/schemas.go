package restore

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/chronik-stream/chronik/internal/backup/archive"
	"github.com/chronik-stream/chronik/internal/backup/point"
	"github.com/chronik-stream/chronik/internal/metadata"
	"github.com/chronik-stream/chronik/internal/record"
	"github.com/chronik-stream/chronik/internal/schema"
	"github.com/chronik-stream/chronik/internal/schema/protobuf"
	"github.com/chronik-stream/chronik/internal/tier/object"
)

// Restored records keep their schema IDs, so consumers decode them with the schemas that have those IDs in this cluster.
// Usually, all of the point's IDs mean the same here. Otherwise, only the records show whether the topic is affected. They are
// also the faster way if the topic is small and the registry is large.

const (
	// maxSearchBytes bounds the records that a request reads to find their schema IDs.
	maxSearchBytes = 1 << 30
	// bytesPerLookup is the size of the records that take about as long to read as a schema takes to look up.
	bytesPerLookup = 16 << 10
	// concurrentLookups hides the latency of the registry's leader, which confirms its leadership for each lookup.
	concurrentLookups = 64
)

var (
	errOtherSchema   = errors.New("names another schema in this cluster")
	errUnknownSchema = errors.New("is unknown in this cluster")
	errLookup        = errors.New("cannot look up schema")
	errLostSchema    = errors.New("may be among the schemas that the point has lost")
)

// Schema is what a consumer decodes records with.
type Schema struct {
	Type         schema.Type
	Text         string
	Dependencies []schema.Dependency
}

// sameAs accepts another spelling of a Protobuf text, because a copy prints it again.
func (s *Schema) sameAs(other *Schema) bool {
	sameText := func(a, b string) bool { return a == b || s.Type == schema.Protobuf && protobuf.SameText(a, b) }
	return s.Type == other.Type && sameText(s.Text, other.Text) &&
		slices.EqualFunc(s.Dependencies, other.Dependencies, func(a, b schema.Dependency) bool {
			return a.Name == b.Name && sameText(a.Text, b.Text)
		})
}

// Schemas returns a schema of this cluster's registry, or nil if it is unknown.
type Schemas func(context.Context, schema.Key) (*Schema, error)

// Registry is the state that results from the records of metadata.SchemaRegistryTopic.
type Registry interface {
	// Apply adds a record. It returns the ID whose schema the record stores, or 0.
	Apply(key, value []byte) (id int32, err error)
	// GUID returns false for an ID that is unknown or deleted.
	GUID(id int32) (schema.GUID, bool)
	// LookUp returns nil if the schema is unknown. Calls can be concurrent.
	LookUp(schema.Key) (*Schema, error)
}

// checkSchemas returns an error unless consumers will decode the records of logs as they did at the point.
func (m *Manager) checkSchemas(ctx context.Context, s *source, c *contents, logs []*point.Log) (warnings []string, _ error) {
	registry := c.coordinatorLogs(metadata.SchemaRegistryTopic)
	if len(registry) == 0 {
		return nil, nil
	}
	img := m.o.Cluster.Image()
	check := &schemaCheck{archive: s.archive, ours: m.o.Schemas}
	check.theirs = pointRegistry{m.o.NewRegistry(), map[int32]bool{}}
	if ours := img.TopicByName(metadata.SchemaRegistryTopic); ours == nil {
		check.ours = func(context.Context, schema.Key) (*Schema, error) { return nil, nil }
	} else {
		check.own = ours.ID == registry[0].Topic && s.name.Cluster == img.ClusterID()
	}
	return check.verdict(ctx, check.run(ctx, registry[0], logs))
}

// verdict converts the result of run for the client.
func (c *schemaCheck) verdict(ctx context.Context, err error) (warnings []string, _ error) {
	switch {
	case err == nil:
		return c.missingWarnings(), nil
	case ctx.Err() != nil:
		return nil, clientError(fmt.Errorf("the check of schema IDs has not finished: %w; repeat the command with a longer --timeout", ctx.Err()))
	case c.own && !errors.Is(err, errOtherSchema): // an outage of the registry must not prevent the restore
		return []string{fmt.Sprintf("cannot compare the point's schemas with this cluster's: %v", err)}, nil
	case errors.Is(err, errLookup):
		return nil, clientError(fmt.Errorf("%w; repeat the command when the schema registry is available", err))
	default:
		return nil, metadata.Errorf(metadata.CodeInvalidRequest, "consumers may be unable to decode the topic, or decode it wrongly: %v; "+
			"restore the point on a temporary node and run 'chronik-server schema copy' from there, or add --allow-schema-mismatch "+
			"if the consumers use another registry or none", err)
	}
}

func (c *schemaCheck) missingWarnings() []string {
	if c.unknownGUID != nil {
		return []string{fmt.Sprintf("%v, and the topic is too large to check whether its records use that GUID; "+
			`if its serializers write GUIDs, see "Schema IDs" in docs/operations/restore-checks.md`, c.unknownGUID)}
	}
	key := c.missing.Load()
	if key == nil {
		return nil
	}
	return []string{fmt.Sprintf("this cluster has deleted or lost schemas of the point, such as schema %s, so consumers cannot decode the records "+
		`that use them; if you need those records, follow "Recover lost schemas" in docs/applications/schemas.md`, key)}
}

// schemaCheck compares the registry of a point with this cluster's.
type schemaCheck struct {
	archive *archive.Archive
	ours    Schemas
	// own is set if the point has an earlier state of this very registry. Only a reverted disk can give an ID another
	// meaning then, and a schema that is unknown may have been deleted on purpose.
	own bool

	theirs      pointRegistry
	incomplete  bool                       // theirs may lack schemas
	same        sync.Map                   // has each schema.Key that compare has accepted
	missing     atomic.Pointer[schema.Key] // a schema that the point's own cluster no longer has
	unknownGUID error                      // a GUID that this cluster lacks, if the topic is too large to search for it
}

func (c *schemaCheck) run(ctx context.Context, registry *point.Log, logs []*point.Log) error {
	r := newReplay(registry, &c.theirs)
	if err := r.run(ctx, c.archive); err != nil {
		return fmt.Errorf("cannot read the point's %s: %w", metadata.SchemaRegistryTopic, err)
	}
	c.incomplete = !c.own && (registry.Stale || len(r.lost) > 0)
	return c.compareLogs(ctx, logs)
}

func (c *schemaCheck) compareLogs(ctx context.Context, logs []*point.Log) error {
	var size int64
	for _, l := range logs {
		size += l.Bytes()
	}
	if size <= min(maxSearchBytes, int64(len(c.theirs.assigned))*bytesPerLookup) {
		// Records that cannot be searched are no obstacle if the registries are equal. A GUID can be unknown even then.
		err := c.searchAll(ctx, logs)
		if err == nil || !errors.Is(err, errLookup) && !errors.Is(err, errUnknownSchema) && c.compareAll(ctx) == nil {
			return nil
		}
		return err
	}
	difference := c.compareAll(ctx)
	if difference == nil {
		difference = c.compareGUIDs(ctx)
		// Most records have IDs, and an unknown GUID cannot select a wrong schema.
		if size > maxSearchBytes && errors.Is(difference, errUnknownSchema) {
			c.unknownGUID = difference
			return nil
		}
	}
	switch {
	case difference == nil, size > maxSearchBytes && errors.Is(difference, errLookup):
		return difference
	case size > maxSearchBytes:
		return fmt.Errorf("%w, and the topic is too large to check whether its records use it", difference)
	}
	return c.searchAll(ctx, logs)
}

func (c *schemaCheck) searchAll(ctx context.Context, logs []*point.Log) error {
	for _, l := range logs {
		if err := c.search(ctx, l); err != nil {
			return fmt.Errorf("partition %d: %w", l.Index, err)
		}
	}
	return nil
}

// compareAll returns the first difference between the IDs of the registries.
func (c *schemaCheck) compareAll(ctx context.Context) error {
	for ids := range slices.Chunk(slices.Sorted(maps.Keys(c.theirs.assigned)), concurrentLookups) {
		if err := cmp.Or(concurrently(ids, func(id int32) error { return c.compare(ctx, schema.Key{ID: id}) })...); err != nil {
			return err
		}
	}
	if c.incomplete {
		return fmt.Errorf("a schema %w", errLostSchema)
	}
	return nil
}

// compareGUIDs returns a difference between the GUIDs of the registries, and errUnknownSchema only if there is no other. Equal IDs
// do not imply equal GUIDs, which also cover the metadata and the spelling of a schema.
func (c *schemaCheck) compareGUIDs(ctx context.Context) (unknown error) {
	compare := func(id int32) error {
		if guid, found := c.theirs.GUID(id); found {
			return c.compare(ctx, schema.Key{GUID: guid})
		}
		return nil
	}
	for ids := range slices.Chunk(slices.Sorted(maps.Keys(c.theirs.assigned)), concurrentLookups) {
		for _, err := range concurrently(ids, compare) {
			if err != nil && !errors.Is(err, errUnknownSchema) {
				return err
			}
			unknown = cmp.Or(unknown, err)
		}
	}
	return unknown
}

func concurrently(ids []int32, compare func(id int32) error) []error {
	var lookups sync.WaitGroup
	differences := make([]error, len(ids))
	for i, id := range ids {
		lookups.Go(func() { differences[i] = compare(id) })
	}
	lookups.Wait()
	return differences
}

// compare returns an error if a key has another meaning here. A key that the point's registry has never assigned is just
// data that resembles a prefix.
func (c *schemaCheck) compare(ctx context.Context, key schema.Key) error {
	if _, known := c.same.Load(key); known {
		return nil
	}
	theirs, err := c.theirs.LookUp(key)
	deleted := theirs == nil && !c.own && c.theirs.assigned[key.ID]
	switch {
	case err != nil:
		return fmt.Errorf("cannot read schema %s of the point: %w", key, err)
	case theirs != nil, deleted:
	case c.incomplete:
		return fmt.Errorf("schema %s %w", key, errLostSchema)
	default:
		return nil
	}
	switch ours, err := c.ours(ctx, key); {
	case err != nil:
		return fmt.Errorf("%w %s in this cluster: %w", errLookup, key, err)
	case ours == nil && !c.own && !deleted:
		return fmt.Errorf("schema %s %w", key, errUnknownSchema)
	case ours == nil && c.own:
		c.missing.CompareAndSwap(nil, &key)
	case ours == nil:
	case deleted:
		return fmt.Errorf("schema %s was deleted before the point, so its ID may name another schema in this cluster", key)
	case !ours.sameAs(theirs):
		return fmt.Errorf("ID %s %w", key, errOtherSchema)
	}
	c.same.Store(key, true)
	return nil
}

// search compares the schemas of a log's records.
func (c *schemaCheck) search(ctx context.Context, l *point.Log) error {
	ranges := c.archive.Ranges(l, 0)
	if !l.Tier.Empty() {
		history, err := c.archive.HistoryReader(l).Read(ctx)
		if err != nil {
			return err
		}
		ranges = append(history.Ranges, ranges...)
	}
	for b, err := range c.archive.Salvage(ctx, ranges, l.Start, l.End) {
		if _, isLoss := errors.AsType[object.Loss](err); isLoss { // the restore reports it
			continue
		}
		if err == nil && !b.IsControl() {
			err = b.Walk(maxCoordinatorBatch, func(r record.Record) error { return c.compareRecord(ctx, r) })
		}
		if err != nil {
			return err
		}
	}
	return nil
}

func (c *schemaCheck) compareRecord(ctx context.Context, r record.Record) error {
	if err := c.compareField(ctx, r.Headers.Last(schema.KeyHeader), r.Key); err != nil {
		return err
	}
	return c.compareField(ctx, r.Headers.Last(schema.ValueHeader), r.Value)
}

func (c *schemaCheck) compareField(ctx context.Context, header, data []byte) error {
	frame, _, err := schema.ParseFrame(header, data)
	if errors.Is(err, schema.ErrNoFrame) {
		return nil
	}
	return c.compare(ctx, frame.Key)
}

// pointRegistry is the coordinatorState of metadata.SchemaRegistryTopic.
type pointRegistry struct {
	Registry
	assigned map[int32]bool
}

func (p *pointRegistry) apply(_ record.Batch, r record.Record) error {
	id, err := p.Apply(r.Key, r.Value)
	if id != 0 {
		p.assigned[id] = true
	}
	return err
}

func (*pointRegistry) end(int64, bool) {}

func (*pointRegistry) skip() {}
