package moves

import (
	"fmt"
	"slices"
	"sync"
	"time"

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
	at      time.Time
	message string
	// unreadable is set if the log has caused the failure. Otherwise it may be able to move to a directory that is not in targets.
	unreadable bool
	targets    [][16]byte
}

func (c *cancellations) add(move *storage.Move, unreadable bool, message string) {
	id, targets := move.ID, c.get(move.ID).targets
	if to := move.Destination().ID(); !slices.Contains(targets, to) {
		targets = append(slices.Clip(targets), to)
	}
	c.forget(func(other storage.MoveID) bool { return other == id })
	c.mu.Lock()
	defer c.mu.Unlock()
	c.list = append(c.list, cancellation{id, time.Now(), message, unreadable, targets})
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

// summary returns the newest message, or nil if there is none.
func (c *cancellations) summary() *string {
	c.mu.Lock()
	defer c.mu.Unlock()
	if len(c.list) == 0 {
		return nil
	}
	message := c.list[len(c.list)-1].message
	if len(c.list) > 1 {
		message += fmt.Sprintf("; its log has all %d canceled moves", len(c.list))
	}
	return &message
}
