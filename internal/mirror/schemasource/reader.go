// Package schemasource reads the topic in which the source of a mirror stores its schemas: __schema_registry of Chronik,
// or else the topic of Confluent Schema Registry or Karapace. The package registry/follower applies the records.
package schemasource

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/chronik-stream/chronik/internal/client/mirrors"
	"github.com/chronik-stream/chronik/internal/metadata"
	"github.com/chronik-stream/chronik/internal/mirror/source"
	"github.com/chronik-stream/chronik/internal/record"
	"github.com/chronik-stream/chronik/internal/schema/schemalog"
)

const (
	readTimeout = 15 * time.Second
	// locateInterval is how long a new topic, or an election that has truncated the topic, can go unnoticed.
	locateInterval = time.Second
	// recheckInterval limits the requests whose results rarely change. The source logs each request that it denies.
	recheckInterval = 30 * time.Second
	// maxPause is the longest interruption after which a reader continues. Later, compaction may have removed a tombstone.
	maxPause = 10 * time.Minute
	// maxBatchBytes bounds what a compressed batch may decompress to.
	maxBatchBytes = 64 << 20
)

// Node returns the node that copies the schemas of all mirrors: the leader of the registry or, until the registry has
// its topic, the controller. A dedicated controller need not have the registry's settings, so an active broker replaces it.
// The result may be metadata.NoLeader.
func Node(img *metadata.Image) int32 {
	if t := img.TopicByName(metadata.SchemaRegistryTopic); t != nil && img.HasRegistry() {
		return t.Partitions[0].Leader
	}
	controller, _ := img.Controller()
	if b := img.Broker(controller); b == nil || !b.ControllerOnly() {
		return controller
	}
	for _, b := range img.DataBrokers() {
		if !b.Fenced && !b.InControlledShutdown {
			return b.ID
		}
	}
	return metadata.NoLeader
}

// Options configure a Reader. All fields are required.
type Options struct {
	ClusterID string // of the source
	// ExternalTopic is registry.external.topic. If it is empty, only a Chronik registry is read.
	ExternalTopic string
	// Client returns the current client of the source.
	Client func() (*source.Client, error)
	// ServesRegistry reports whether a node of this cluster has registry.listeners.
	ServesRegistry func() bool
	// Promoting reports whether a topic of the source waits for its promotion.
	Promoting func() bool
	// IsReservation reports whether a key in the topic of a Chronik registry only reserves IDs.
	IsReservation func(key []byte) bool
	// IsSchema reports whether such a key belongs to a schema or a version.
	IsSchema func(key []byte) bool
	// Copies reads this cluster's registry.
	Copies func(context.Context) (Copies, error)
	// Siblings returns the other mirrors that copy the schemas of this cluster ID.
	Siblings func() []Sibling
}

// Reader follows the schemas of one source. It is not safe for concurrent use.
type Reader struct {
	o        Options
	shared   *source.Client
	own      *source.Client // has the settings of shared, whose fetches a waiting fetch would delay
	fetcher  mirrors.Fetcher
	peeker   mirrors.Fetcher // for currentUsage
	usage    usage
	usageOf  metadata.ID
	peekedAt time.Time

	isChronik    bool
	featureless  bool // the source lists no features, as behind a gateway that removes them
	identifiedAt time.Time
	deniedAt     map[string]time.Time // by topic
	sightings    map[string]sighting  // by mirror

	onlyExternal  bool
	listsExternal bool // the source's listing had ExternalTopic at listedAt
	listedAt      time.Time

	location  location
	locatedAt time.Time
	next      int64
	minEnd    int64     // the latest offset when the first chunk was read
	readAt    time.Time // zero if the topic must be read from its start
}

// New returns a Reader, which the caller must close.
func New(o Options) *Reader {
	return &Reader{o: o, deniedAt: map[string]time.Time{}, sightings: map[string]sighting{}}
}

// NewExternal returns a Reader of Options.ExternalTopic, which ignores the source's own registry.
func NewExternal(o Options) *Reader {
	o.Siblings = func() []Sibling { return nil }
	r := New(o)
	r.onlyExternal = true
	return r
}

// Close closes the reader's connections.
func (r *Reader) Close() {
	if r.own != nil {
		r.own.Close()
		r.own = nil
	}
}

// Read returns the next records. At the end of the topic, it waits briefly for some. It can be repeated after an error.
func (r *Reader) Read(ctx context.Context) (schemalog.Chunk, error) {
	ctx, cancel := context.WithTimeout(ctx, readTimeout)
	defer cancel()
	if err := r.relocate(ctx); err != nil {
		return schemalog.Chunk{}, err
	}
	if r.location.topic == "" {
		return schemalog.Chunk{Skipped: r.location.skipped, Obstacle: r.location.obstacle, Absent: r.location.absent}, nil
	}
	chunk, err := r.fetch(ctx)
	switch {
	case errors.Is(err, kerr.TopicAuthorizationFailed) && r.onlyExternal: // like a topic that the listing omits
		r.listsExternal, r.location = false, location{}
		return schemalog.Chunk{}, nil
	case errors.Is(err, kerr.TopicAuthorizationFailed):
		return r.denied(r.location.topic)
	case errors.Is(err, kerr.OffsetOutOfRange) && r.next == 0 && r.onlyExternal: // retention has trimmed a retired topic
		return schemalog.Chunk{}, nil
	case errors.Is(err, kerr.OffsetOutOfRange) && r.next == 0:
		return chunk, fmt.Errorf("the source has deleted the first records of %s; keep its registry running, and "+
			`follow "Trimmed source topic" in docs/operations/mirrored-schemas.md`, r.location.topic)
	case errors.Is(err, record.ErrUnsupportedMagic):
		return chunk, fmt.Errorf("the source's %s has records in message format 0 or 1; add __schema_registry to --exclude-topics, "+
			"and copy the schemas with 'chronik-server schema copy'", r.location.topic)
	case errors.Is(err, kerr.OffsetOutOfRange):
		r.readAt = time.Time{}
	}
	if err != nil {
		return chunk, fmt.Errorf("cannot read the source's %s: %w", r.location.topic, source.Explain(r.shared.Attribute(err)))
	}
	return chunk, nil
}

func (r *Reader) connect() (err error) {
	if r.own == nil {
		r.own, err = r.shared.Dedicated()
	}
	return err
}

func (r *Reader) fetch(ctx context.Context) (chunk schemalog.Chunk, err error) {
	if err := r.connect(); err != nil {
		return chunk, err
	}
	chunk = schemalog.Chunk{Topic: r.location.topic, First: time.Since(r.readAt) > maxPause}
	if chunk.First {
		r.next = 0
	}
	log := mirrors.Log{ClusterID: r.o.ClusterID, Topic: r.location.topic, TopicID: r.location.id[:]}
	resp, err := r.fetcher.Fetch(ctx, r.own, log, r.next, false)
	if err != nil {
		return chunk, err
	}
	if chunk.First {
		r.minEnd, err = r.latest(ctx)
		if err != nil {
			return chunk, err
		}
	}
	records, next, err := decode(resp.GetBatches(), r.next)
	if err != nil {
		return chunk, err
	}
	if hasGap(resp.GetBatches(), max(r.next, r.minEnd)) { // a short delete.retention.ms can remove a tombstone before maxPause
		r.readAt = time.Time{}
		return chunk, errors.New("compaction has removed unread records, so the mirror reads the topic again")
	}
	r.next, r.readAt = next, time.Now()
	chunk.Records, chunk.Last = records, next >= max(resp.GetHighWatermark(), r.minEnd)
	return chunk, nil
}

// latest returns the end of the committed records. The high watermark in a new leader's fetch response can be lower, which would
// look like a loss of schemas. ListOffsets fails instead (KIP-207).
func (r *Reader) latest(ctx context.Context) (int64, error) {
	ends, err := kadm.NewClient(r.own.Client).ListEndOffsets(ctx, r.location.topic)
	if err := cmp.Or(err, ends.Error()); err != nil {
		return 0, err
	}
	end, found := ends.Lookup(r.location.topic, 0)
	if !found {
		return 0, errors.New("the ListOffsets response lacks the partition")
	}
	return end.Offset, nil
}

// hasGap reports whether compaction has removed records from an offset on, up to the end of the complete batches.
func hasGap(batches []byte, from int64) bool {
	for {
		b, rest, err := record.Next(batches)
		if err != nil {
			return false
		}
		if b.LastOffset() >= from && (b.BaseOffset() > from || int64(b.Count()) <= b.LastOffset()-b.BaseOffset()) {
			return true
		}
		batches, from = rest, max(from, b.LastOffset()+1)
	}
}

// decode returns the records of a fetch response from an offset on, and the offset after its last complete batch.
func decode(batches []byte, from int64) (records []schemalog.Record, next int64, _ error) {
	for next = from; ; {
		b, rest, err := record.Next(batches)
		if errors.Is(err, io.EOF) || errors.Is(err, record.ErrIncomplete) {
			return records, next, nil
		}
		if err == nil {
			err = b.Check()
		}
		if err == nil && !b.IsControl() {
			err = b.Walk(maxBatchBytes, func(one record.Record) error {
				if offset := b.BaseOffset() + int64(one.OffsetDelta); offset >= from {
					records = append(records, schemalog.Record{
						Offset: offset, Millis: b.Timestamp(one), Key: bytes.Clone(one.Key), Value: bytes.Clone(one.Value),
						Writer: string(one.Headers.Last(schemalog.WriterHeader)),
					})
				}
				return nil
			})
		}
		if err != nil {
			return nil, from, fmt.Errorf("the batch at offset %d: %w", next, err)
		}
		batches, next = rest, max(next, b.LastOffset()+1)
	}
}
