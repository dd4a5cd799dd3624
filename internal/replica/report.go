package replica

import (
	"context"
	"maps"
	"slices"
	"time"

	"github.com/chronik-stream/chronik/internal/platform/chans"
)

// reportPause is how long the reporter waits before it tries again.
const reportPause = time.Second

// reporter is the goroutine of Run that reports the directories of new logs to the controller.
func (m *Manager) reporter(ctx context.Context) {
	for {
		select {
		case <-ctx.Done():
			return
		case <-m.reportWake:
		}
		if m.report(ctx) {
			continue
		}
		select {
		case <-ctx.Done():
			return
		case <-time.After(reportPause):
			chans.Signal(m.reportWake)
		}
	}
}

// report syncs all new logs to disk in one batch, and reports them to the controller. It returns false if it
// must be called again.
func (m *Manager) report(ctx context.Context) bool {
	m.mu.Lock()
	parts := slices.SortedFunc(maps.Keys(m.unreported), comparePartitions)
	m.mu.Unlock()
	if len(parts) == 0 {
		return true
	}
	if err := m.dir.SyncCreated(); err != nil {
		m.opts.Logger.Error("cannot sync new logs; they stay unassigned", "logs", len(parts), "error", err)
		return false
	}
	created := make([]Created, len(parts))
	for i, p := range parts {
		created[i] = Created{p.Topic, p.TopicID, p.Index}
	}
	if err := m.opts.Created(ctx, created); err != nil {
		if ctx.Err() == nil {
			m.opts.Logger.Warn("cannot report new logs to the controller; retrying", "logs", len(parts), "error", err, "retry_in", reportPause)
		}
		return false
	}
	m.mu.Lock()
	for _, p := range parts {
		delete(m.unreported, p)
	}
	m.mu.Unlock()
	return true
}
