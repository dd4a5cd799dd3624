package external

import (
	"context"
	"errors"
	"time"

	"github.com/chronik-stream/chronik/internal/coordinator"
	"github.com/chronik-stream/chronik/internal/metadata"
	"github.com/chronik-stream/chronik/internal/registry/state"
	"github.com/chronik-stream/chronik/internal/schema"
)

// reservePatience is how long the IDs of a deleted or truncated topic wait for the registry's log, before the metadata records them instead.
const reservePatience = 5 * time.Second

// roomAbove is schema.RoomAbove, except that it leaves no room if there is no ID.
func roomAbove(highest int32) int32 {
	if highest == 0 {
		return 0
	}
	return schema.RoomAbove(highest)
}

// reserveKnown stores the IDs that the topic has had, before an unclean election can lose them together with this node's memory.
// A mirror reserves the IDs of its copy itself. t may be nil.
func (g *Guard) reserveKnown(ctx context.Context, t *metadata.Topic) {
	f, current := g.latest.Load(), g.o.Served()
	if t == nil || t.Mirroring() || f == nil || current == nil || current.Floor(0) >= roomAbove(f.reservable) {
		return
	}
	if roomAbove(f.reservable) <= metadata.SchemaIDFloor(g.image.Load().RegistryEpoch()) { // as after a restore
		return
	}
	reserve := g.reserveInLog
	if f.shrunk {
		reserve = g.reserveOrSkip
	}
	if _, err := reserve(ctx, roomAbove(f.reservable)); err != nil {
		g.o.Logger.Debug("cannot reserve the schema ids of a topic yet", "topic", g.o.Topic, "error", err)
	}
}

// noticeDeletion remembers the IDs of a topic that an image lacks.
func (g *Guard) noticeDeletion(img *metadata.Image) {
	f := g.latest.Load()
	if f == nil || f.reservedByMirror {
		return
	}
	if t := img.TopicByName(g.o.Topic); t == nil || t.ID != f.topic {
		g.orphaned.Store(max(g.orphaned.Load(), f.reservable))
	}
}

// reserveOrphaned stores the IDs of a deleted topic, because only the memory of this node may have them.
func (g *Guard) reserveOrphaned(ctx context.Context) {
	highest := g.orphaned.Load()
	if highest == 0 {
		return
	}
	wrote, err := g.reserveOrSkip(ctx, roomAbove(highest))
	if err != nil {
		g.o.Logger.Debug("cannot reserve the schema ids of a deleted topic yet", "topic", g.o.Topic, "error", err)
		return
	}
	g.orphaned.CompareAndSwap(highest, 0)
	if wrote {
		g.o.Logger.Warn("reserved the schema ids of a deleted topic", "topic", g.o.Topic, "highest", highest)
	}
}

// reserveOrSkip lets the metadata record the IDs if the registry's log accepts no writes, as on a full disk or below the min ISR.
func (g *Guard) reserveOrSkip(ctx context.Context, id int32) (wrote bool, _ error) {
	if g.unreservedSince.IsZero() {
		g.unreservedSince = time.Now()
	}
	wrote, err := g.reserveInLog(ctx, id)
	if err != nil && time.Since(g.unreservedSince) >= reservePatience {
		ctx, cancel := context.WithTimeout(ctx, pollTimeout)
		defer cancel()
		wrote, err = g.o.Skip(ctx, id)
	}
	if err == nil {
		g.unreservedSince = time.Time{}
	}
	return wrote, err
}

func (g *Guard) reserveInLog(ctx context.Context, id int32) (wrote bool, _ error) {
	if g.o.Served() == nil {
		return false, errors.New("this node does not serve the registry")
	}
	ctx, cancel := context.WithTimeout(ctx, reservePatience)
	defer cancel()
	return g.o.Update(ctx, func(current *state.State, _ int64) ([]coordinator.Record, error) { return current.Reserve(id), nil })
}
