package schemasource

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/chronik-stream/chronik/internal/client/mirrors"
	"github.com/chronik-stream/chronik/internal/metadata"
)

// A Chronik source can have __schema_registry although its applications use another registry: the topic then has only settings,
// or reserves the IDs of that registry.

// peekTimeout keeps a registry that is briefly offline from delaying the copy of the other one.
const peekTimeout = 2 * time.Second

// Copies describes the versions that this cluster has copied from a source.
type Copies struct {
	Any bool
	// BuiltIn means that some were from the source's own registry. If that loses them, another registry's topic is no substitute.
	BuiltIn bool
}

// usage is what the source's own registry has stored.
type usage int

const (
	unknownUsage usage = iota
	onlyReservations
	onlySettings
	hasSchemas
)

// locateBeside returns the location of the source's own registry, unless the schemas are in the topic of another one.
func (r *Reader) locateBeside(ctx context.Context, t *kmsg.MetadataResponseTopic) (location, error) {
	own, err := r.locationOf(t)
	if own.topic == "" || r.o.ExternalTopic == "" || !r.o.ServesRegistry() {
		return own, err
	}
	used, err := r.currentUsage(ctx, own)
	if err != nil || used == hasSchemas {
		return own, err
	}
	copies, err := r.o.Copies(ctx)
	if err != nil || copies.BuiltIn {
		return own, err
	}
	mayHaveLost := metadata.SchemaIDFloor(own.leaderEpoch) > 0
	other, err := r.locateOther(ctx)
	if err == nil && other.topic == "" && !copies.Any && (mayHaveLost || used == onlySettings) {
		return own, nil
	}
	return other, err
}

// locateWithoutOwn returns the location for a source that seems to be Chronik, but lacks __schema_registry.
func (r *Reader) locateWithoutOwn(ctx context.Context) (location, error) {
	if !r.o.ServesRegistry() {
		return r.locateOther(ctx)
	}
	copies, err := r.o.Copies(ctx)
	if err != nil {
		return location{}, err
	}
	if copies.BuiltIn {
		r.isChronik, r.identifiedAt = false, time.Time{} // the undo of an import also removes the topic
		if err := r.identify(ctx); err != nil || r.isChronik {
			return location{absent: true}, err
		}
	}
	return r.locateOther(ctx)
}

// currentUsage returns a recent result if the topic is unavailable.
func (r *Reader) currentUsage(ctx context.Context, own location) (usage, error) {
	if r.usageOf != own.id {
		r.usage, r.usageOf, r.peekedAt = unknownUsage, own.id, time.Time{}
	}
	if r.usage == hasSchemas {
		return hasSchemas, nil
	}
	hasFallback := r.isRecent(r.peekedAt)
	if hasFallback {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, peekTimeout)
		defer cancel()
	}
	found, err := r.peek(ctx, own)
	switch {
	case err == nil:
		r.usage, r.peekedAt = found, time.Now()
	case errors.Is(err, kerr.TopicAuthorizationFailed), errors.Is(err, kerr.OffsetOutOfRange):
		return hasSchemas, nil // Read explains these
	case !hasFallback:
		return unknownUsage, fmt.Errorf("cannot read the source's %s: %w", own.topic, err)
	}
	return r.usage, nil
}

// maxPeekBytes is the size from which a topic is assumed to have schemas.
const maxPeekBytes = 4 << 20

func (r *Reader) peek(ctx context.Context, own location) (usage, error) {
	if err := r.connect(); err != nil {
		return unknownUsage, err
	}
	found, log := onlyReservations, mirrors.Log{ClusterID: r.o.ClusterID, Topic: own.topic, TopicID: own.id[:]}
	for offset, size := int64(0), 0; size < maxPeekBytes; {
		resp, err := r.peeker.Fetch(ctx, r.own, log, offset, false)
		if err != nil {
			return unknownUsage, err
		}
		records, next, err := decode(resp.GetBatches(), offset)
		if err != nil {
			return hasSchemas, err
		}
		for _, record := range records {
			if r.o.IsSchema(record.Key) {
				return hasSchemas, nil
			}
			if !r.o.IsReservation(record.Key) {
				found = onlySettings
			}
		}
		if next >= resp.GetHighWatermark() {
			return found, nil
		}
		if next == offset {
			break
		}
		offset, size = next, size+len(resp.GetBatches())
	}
	return hasSchemas, nil
}
