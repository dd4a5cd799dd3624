package binding

import (
	"context"
	"sync"
)

// groupLocks has one lock for each group ID. The zero value is ready for use.
type groupLocks struct {
	mu   sync.Mutex
	held map[string]chan struct{} // closed by unlock
}

// lock waits until it holds the lock of a group, or ctx is done.
func (l *groupLocks) lock(ctx context.Context, groupID string) (unlock func(), _ error) {
	for {
		released, acquired := l.try(groupID)
		if acquired {
			return func() { l.unlock(groupID) }, nil
		}
		select {
		case <-released:
		case <-ctx.Done():
			return nil, ctx.Err()
		}
	}
}

func (l *groupLocks) try(groupID string) (released <-chan struct{}, acquired bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if released, held := l.held[groupID]; held {
		return released, false
	}
	if l.held == nil {
		l.held = map[string]chan struct{}{}
	}
	l.held[groupID] = make(chan struct{})
	return nil, true
}

func (l *groupLocks) unlock(groupID string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	close(l.held[groupID])
	delete(l.held, groupID)
}
