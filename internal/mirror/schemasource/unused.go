package schemasource

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/chronik-stream/chronik/internal/client/mirrors"
	"github.com/chronik-stream/chronik/internal/metadata"
	"github.com/chronik-stream/chronik/internal/schema/schemalog"
)

// A Chronik source creates __schema_registry to reserve the IDs of an external registry, even if no application uses the built-in one.

// peekTimeout keeps a registry that is offline from delaying the copy of the other one.
const peekTimeout = 2 * time.Second

// usage is the last result of isUnused.
type usage struct {
	topic  metadata.ID
	known  bool
	unused bool
}

// isUnused reports whether the source's own registry has stored nothing but reservations.
func (r *Reader) isUnused(ctx context.Context, own location) (bool, error) {
	known := r.usage.known && r.usage.topic == own.id
	if known && !r.usage.unused || metadata.SchemaIDFloor(own.leaderEpoch) > 0 { // a registry that has lost records can be empty
		return false, nil
	}
	unused, err := r.peek(ctx, own)
	switch {
	case err == nil:
		r.usage = usage{topic: own.id, known: true, unused: unused}
	case errors.Is(err, kerr.TopicAuthorizationFailed), errors.Is(err, kerr.OffsetOutOfRange):
		return false, nil // Read explains these
	case !known:
		return false, fmt.Errorf("cannot read the source's %s: %w", own.topic, err)
	}
	return r.usage.unused, nil
}

func (r *Reader) peek(ctx context.Context, own location) (unused bool, _ error) {
	ctx, cancel := context.WithTimeout(ctx, peekTimeout)
	defer cancel()
	if err := r.connect(); err != nil {
		return false, err
	}
	resp, err := r.peeker.Fetch(ctx, r.own, mirrors.Log{ClusterID: r.o.ClusterID, Topic: own.topic, TopicID: own.id[:]}, 0, false)
	if err != nil {
		return false, err
	}
	records, next, err := decode(resp.GetBatches(), 0)
	isContent := func(record schemalog.Record) bool { return !r.o.IsReservation(record.Key) }
	return next >= resp.GetHighWatermark() && !slices.ContainsFunc(records, isContent), err
}
