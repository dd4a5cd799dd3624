package backup

import (
	"cmp"
	"context"
	"fmt"
	"strings"
	"sync"
	"time"

	"github.com/chronik-stream/chronik/internal/metadata"
	"github.com/chronik-stream/chronik/internal/platform/problem"
	adminv1 "github.com/chronik-stream/chronik/proto/admin/v1"
	backupv1 "github.com/chronik-stream/chronik/proto/backup/v1"
)

const (
	statusTimeout = 2 * time.Second
	// confirmTimeout is the part of statusTimeout in which the store must confirm the points.
	confirmTimeout = time.Second
	// overdueGrace keeps an ordinary failover from being a problem when the interval is short.
	overdueGrace = 30 * time.Second
)

// status is what this node reports about backups.
type status struct {
	mu           sync.Mutex
	backlog      int64
	failure      string    // of the coordinator's last attempt
	waitingSince time.Time // for the first complete point
}

func (s *status) set(backlog int64, failure error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.backlog, s.failure = backlog, ""
	if failure != nil {
		s.failure = strings.ToValidUTF8(failure.Error(), "?")
	}
}

func (s *status) get() (backlog int64, failure string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.backlog, s.failure
}

// age returns the age of the newest complete point or, without one, the time since age was first asked for it.
func (m *Manager) age() time.Duration {
	s, complete, enabled := &m.status, m.o.Cluster.Image().Backup().Complete, m.Enabled()
	s.mu.Lock()
	defer s.mu.Unlock()
	if !enabled || complete.ID > 0 {
		s.waitingSince = time.Time{}
	}
	switch {
	case !enabled:
		return 0
	case complete.ID > 0:
		return time.Duration(max(m.o.Clock.NowMillis()-complete.Time, 0)) * time.Millisecond
	case s.waitingSince.IsZero():
		s.waitingSince = time.Now()
	}
	return time.Since(s.waitingSince)
}

// Status describes the cluster's backups, with the coordinator's part if that responds.
func (m *Manager) Status(ctx context.Context) *adminv1.BackupStatusResponse {
	ctx, cancel := context.WithTimeout(ctx, statusTimeout)
	defer cancel()
	_ = m.o.Cluster.Sync(ctx) // without a quorum, the last known state is the best answer
	img, settings := m.o.Cluster.Image(), m.o.Settings()
	s := &adminv1.BackupStatusResponse{
		Enabled: settings.Enabled, IntervalMs: settings.Interval.Milliseconds(), RetentionMs: settings.Retention.Milliseconds(),
		ClusterId: img.ClusterID(), Now: m.o.Clock.NowMillis(), Coordinator: coordinatorOf(img),
	}
	unconfirmed := m.addPoints(ctx, img, s)
	if b := img.Broker(m.o.NodeID); b != nil {
		s.Store = b.Store
	}
	if err := m.available(img); err != nil {
		s.Error = err.Error()
		return s
	}
	if s.Coordinator < 0 {
		s.Error = errNotOwned.Error()
		return s
	}
	if resp, err := m.client(s.Coordinator).Status(ctx, &backupv1.StatusRequest{}); err != nil {
		s.Error = fmt.Sprintf("the coordinator, broker %d, does not respond: %v", s.Coordinator, plain(err))
	} else {
		s.BacklogBytes, s.Error = new(resp.GetBacklogBytes()), resp.GetError()
		s.RetentionMs = cmp.Or(resp.GetRetentionMs(), s.GetRetentionMs()) // the nodes' files may differ, and the coordinator's applies
	}
	if s.GetError() == "" && unconfirmed != nil {
		s.Error = strings.ToValidUTF8("cannot confirm that the store has the newest restore point: "+unconfirmed.Error(), "?")
	}
	if s.GetError() == "" && !m.o.Owner.Owned() { // no attempt reports that while backups are disabled
		s.Error = errNotOwned.Error()
	}
	return s
}

// addPoints adds the parts of a status that depend on the store. With an error, the points are those of the metadata.
func (m *Manager) addPoints(ctx context.Context, img *metadata.Image, s *adminv1.BackupStatusResponse) (err error) {
	ctx, cancel := context.WithTimeout(ctx, confirmTimeout)
	defer cancel()
	state := img.Backup()
	switch {
	case m.store == nil:
	case state.Latest.ID == 0 && !m.o.Owner.Owned(): // the disks may have lost the points that the store has
		state, err = m.listedState(ctx, state)
	default:
		state, err = m.storedState(ctx, state)
	}
	s.Newest, s.NewestComplete = describe(state.Latest), describe(state.Complete)
	s.RestoredFrom = m.describeOrigin(ctx, img, state.Complete)
	return err
}

func describe(p metadata.BackupPoint) *adminv1.RestorePoint {
	if p == (metadata.BackupPoint{}) {
		return nil
	}
	return &adminv1.RestorePoint{Id: p.ID, Time: p.Time, Partial: p.Partial}
}

// available returns an error if the cluster cannot have backups.
func (m *Manager) available(img *metadata.Image) error {
	if err := img.RequireBackup(); err != nil {
		return err
	}
	if m.store == nil {
		return metadata.Errorf(metadata.CodeInvalidConfig, "node %d has no object store; set remote.storage.url on all brokers", m.o.NodeID)
	}
	return nil
}

// Problems implements problem.Source. Its problems are warnings, because they are no reason to stop a rolling restart.
func (m *Manager) Problems() []problem.Problem {
	img, age := m.o.Cluster.Image(), m.age()
	var message string
	switch err := img.RequireBackup(); {
	case !m.Enabled():
		message = m.keptLoss() // an operator can keep a point without a schedule
	case err != nil:
		message = "backup.enable is true, but no restore points are written: " + err.Message
	case coordinatorOf(img) == m.o.NodeID && (age-overdueGrace)/missedIntervals > m.o.Settings().Interval:
		message = fmt.Sprintf("the newest complete restore point is %v old", age.Round(time.Second))
		if img.Backup().Complete.ID == 0 {
			message = "there is no complete restore point yet"
		}
		backlog, failure := m.status.get()
		progress := "the next point is not finished yet" // a running upload has not reported its backlog
		if backlog > 0 {
			progress = fmt.Sprintf("%d MiB remain to be uploaded", backlog>>20)
		}
		message += ": " + cmp.Or(failure, progress)
	case coordinatorOf(img) == m.o.NodeID:
		message = cmp.Or(m.loss(), m.keptLoss(), m.overdraft())
	}
	if message == "" {
		return nil
	}
	return []problem.Problem{{Kind: problem.Backup, Warning: true, Message: message}}
}
