package health

import (
	"context"
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/chronik-stream/chronik/internal/client"
	adminv1 "github.com/chronik-stream/chronik/proto/admin/v1"
)

// The newest complete point is overdue after some intervals and the time of a failover. Nodes warn from the same age on.
const (
	overdueIntervals = 3
	overdueGrace     = 30 * time.Second
)

// Backup describes the newest complete restore point.
type Backup struct {
	Enabled    bool   `json:"enabled"`
	Overdue    bool   `json:"overdue"`    // backups are enabled, and the point is missing or too old
	Degraded   bool   `json:"degraded"`   // the cluster has or writes points, and reports an error about them
	Point      *int64 `json:"point"`      // its ID; nil if there is none
	AgeSeconds *int64 `json:"ageSeconds"` // by the clock of the responding node
}

// BackupStatus requests the state of the cluster's backups.
func BackupStatus(ctx context.Context, to kmsg.Requestor) (*adminv1.BackupStatusResponse, error) {
	resp, err := client.Call(ctx, to, &adminv1.Request{Operation: &adminv1.Request_BackupStatus{BackupStatus: &adminv1.BackupStatusRequest{}}})
	return resp.GetBackupStatus(), err
}

// BackupOf summarizes the state of the backups.
func BackupOf(s *adminv1.BackupStatusResponse) Backup {
	b := Backup{Enabled: s.GetEnabled(), Overdue: s.GetEnabled()}
	if p := s.GetNewestComplete(); p != nil {
		age := max(0, s.GetNow()-p.GetTime())
		b.Point, b.AgeSeconds = new(p.GetId()), new(age/1000)
		b.Overdue = b.Enabled && (age-overdueGrace.Milliseconds())/overdueIntervals > s.GetIntervalMs()
	}
	b.Degraded = s.GetError() != "" && (b.Enabled || b.Point != nil)
	return b
}

// String returns the state in one line.
func (b Backup) String() string {
	line := "no complete restore point"
	if b.Point != nil {
		line = fmt.Sprintf("the newest complete restore point is %v old (ID %d)", time.Duration(*b.AgeSeconds)*time.Second, *b.Point)
	}
	if !b.Enabled {
		line += "; backup.enable is false"
	}
	if b.Degraded {
		line += "; 'chronik-server backup status' reports an error"
	}
	return line
}

// addBackup omits the backups of a cluster that does not use them, or does not report them in time. A restored
// cluster counts as using them, so that the operator notices if they are disabled.
func (s *Status) addBackup(ctx context.Context, source kmsg.Requestor, patience time.Duration) {
	ctx, cancel := context.WithTimeout(ctx, patience)
	defer cancel()
	status, err := BackupStatus(ctx, source)
	if b := BackupOf(status); err == nil && (b.Enabled || b.Point != nil || status.GetRestoredFrom() != nil) {
		s.Backup = &b
	}
}
