package moves

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/chronik-stream/chronik/internal/platform/clock"
	"github.com/chronik-stream/chronik/internal/storage"
)

// canceledAge is how long a failed move is reported, unless its log moves. It is the last choice of automatic
// moves for as long, so that it does not keep other logs on a dying disk.
const canceledAge = time.Hour

// cancellations lists the logs whose last move was canceled after a failure, oldest first.
type cancellations struct {
	mu   sync.Mutex
	list []cancellation
}

type cancellation struct {
	id      storage.MoveID
	from    string // the path of the source, if message names it
	at      time.Time
	message string
	cause   error
	// unreadable is set if the log has caused the failure. Otherwise it may be able to move to a directory that is not in targets.
	unreadable bool
	targets    [][16]byte
}

// recordFailure remembers and reports that a log could not move.
func (m *Mover) recordFailure(log *storage.Log, to *storage.Directory, err error) {
	from := log.Directory().Path()
	m.canceled.add(to, cancellation{
		id: log.ID().MoveID(), from: from, cause: err, unreadable: errors.Is(err, storage.ErrMoveSource),
		message: fmt.Sprintf("node %d canceled the move of %s from %s to %s: %v", m.o.NodeID, log, from, to.Path(), err),
	})
}

// recordCancellation logs and reports that the node has ended a waiting move, unless its replica is gone.
func (m *Mover) recordCancellation(move *storage.Move, reason string) {
	p, err := m.o.Replicas.ByID(move.ID.TopicID, move.ID.Partition)
	if err != nil {
		return
	}
	name, to := storage.LogID{Topic: p.Topic, Partition: p.Index}.String(), move.Destination()
	m.o.Logger.Warn("canceled waiting move of log", "log", name, "to", to.Path(), "reason", reason)
	m.canceled.add(to, cancellation{id: move.ID, message: fmt.Sprintf("node %d canceled the move of %s to %s: %s", m.o.NodeID, name, to.Path(), reason)})
}

// recheck finds the logs that have become readable, until ctx ends. Their retries would otherwise wait for all other moves,
// even on a full disk.
func (m *Mover) recheck(ctx context.Context) {
	for clock.Sleep(ctx, failurePause) == nil {
		for _, e := range m.canceled.unreadable() {
			p, err := m.o.Replicas.ByID(e.id.TopicID, e.id.Partition)
			if err != nil || ctx.Err() != nil {
				continue
			}
			if log := p.MovableLog(); log != nil && log.RecheckSource(e.cause) == nil {
				m.canceled.setReadable(e)
			}
		}
	}
}

func (c *cancellations) unreadable() []cancellation {
	c.mu.Lock()
	defer c.mu.Unlock()
	return slices.DeleteFunc(slices.Clone(c.list), func(e cancellation) bool { return !e.unreadable })
}

// setReadable does nothing if a later failure has replaced the entry.
func (c *cancellations) setReadable(e cancellation) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if at := slices.IndexFunc(c.list, func(other cancellation) bool { return other.id == e.id && other.at.Equal(e.at) }); at >= 0 {
		c.list[at].unreadable = false
	}
}

// add replaces the entry of a log, and sets its time and targets.
func (c *cancellations) add(to *storage.Directory, e cancellation) {
	e.at, e.targets = time.Now(), c.get(e.id).targets
	if !slices.Contains(e.targets, to.ID()) {
		e.targets = append(slices.Clip(e.targets), to.ID())
	}
	c.forget(func(other storage.MoveID) bool { return other == e.id })
	c.mu.Lock()
	defer c.mu.Unlock()
	c.list = append(c.list, e)
}

// forget removes the entries that match, and the expired ones.
func (c *cancellations) forget(matches func(storage.MoveID) bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.list = slices.DeleteFunc(c.list, func(e cancellation) bool { return time.Since(e.at) > canceledAge || matches(e.id) })
}

// get returns the entry of a log, or the zero value.
func (c *cancellations) get(id storage.MoveID) cancellation {
	c.mu.Lock()
	defer c.mu.Unlock()
	if i := slices.IndexFunc(c.list, func(e cancellation) bool { return e.id == id }); i >= 0 {
		return c.list[i]
	}
	return cancellation{}
}

// summary returns the newest message of each source, because 'node drain' shows only the problems that name its directory.
func (c *cancellations) summary() []string {
	c.mu.Lock()
	defer c.mu.Unlock()
	newest, counts := map[string]string{}, map[string]int{}
	for _, e := range c.list {
		newest[e.from] = e.message
		counts[e.from]++
	}
	for from, count := range counts {
		if count > 1 {
			newest[from] += fmt.Sprintf("; its log has all %d canceled moves", count)
		}
	}
	return slices.Sorted(maps.Values(newest))
}
