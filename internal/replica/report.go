package replica

import (
	"context"
	"errors"
	"maps"
	"slices"
	"time"

	"github.com/chronik-stream/chronik/internal/platform/chans"
	"github.com/chronik-stream/chronik/internal/storage"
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
	var created []Created
	reported := map[*Partition]*storage.Log{} // also has the logs of failed directories, which need no report
	syncs := map[*storage.Directory]error{}
	for _, p := range parts {
		log := p.LocalLog()
		dir := log.Directory()
		err, synced := syncs[dir]
		if !synced {
			if err = dir.Try(dir.SyncCreated); err != nil && dir.Err() == nil && !errors.Is(err, storage.ErrBlocked) {
				m.opts.Logger.Error("cannot sync new logs; they stay unassigned", "data_dir", dir.Path(), "error", err)
			}
			syncs[dir] = err
		}
		if err == nil {
			created = append(created, Created{p.Topic, p.TopicID, p.Index, dir.ID()})
		} else if dir.Err() == nil {
			continue
		}
		reported[p] = log
	}
	if len(created) > 0 {
		if err := m.opts.Created(ctx, created); err != nil {
			if ctx.Err() == nil {
				m.opts.Logger.Warn("cannot report new logs to the controller; retrying", "logs", len(created), "error", err, "retry_in", reportPause)
			}
			return false
		}
	}
	done := len(reported) == len(parts)
	for p, log := range reported {
		p.mu.Lock()
		if p.log == log {
			m.mu.Lock()
			delete(m.unreported, p)
			m.mu.Unlock()
		} else {
			done = false // another log has replaced the reported one
		}
		p.mu.Unlock()
	}
	return done
}
