package moves

import (
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/chronik-stream/chronik/internal/storage"
)

// canceledAge is how long a failed move is reported, unless its log moves. Automatic moves prefer other logs for as
// long, so that an unreadable one does not keep them on a dying disk.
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
}

func (c *cancellations) add(id storage.MoveID, message string) {
	c.forget(func(other storage.MoveID) bool { return other == id })
	c.mu.Lock()
	defer c.mu.Unlock()
	c.list = append(c.list, cancellation{id, time.Now(), message})
}

// forget removes the entries that match, and the expired ones.
func (c *cancellations) forget(matches func(storage.MoveID) bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.list = slices.DeleteFunc(c.list, func(e cancellation) bool { return time.Since(e.at) > canceledAge || matches(e.id) })
}

func (c *cancellations) has(id storage.MoveID) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return slices.ContainsFunc(c.list, func(e cancellation) bool { return e.id == id })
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
