package backup

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/spf13/cobra"

	"github.com/chronik-stream/chronik/internal/cli/command"
	"github.com/chronik-stream/chronik/internal/client/backups"
	"github.com/chronik-stream/chronik/internal/client/health"
	"github.com/chronik-stream/chronik/internal/client/restores"
	"github.com/chronik-stream/chronik/internal/platform/text"
	adminv1 "github.com/chronik-stream/chronik/proto/admin/v1"
)

// status is the result of backup status.
type status struct {
	ClusterID string `json:"clusterId"`
	Store     string `json:"store"`
	health.Backup
	IntervalMs     int64          `json:"intervalMs"`
	RetentionMs    int64          `json:"retentionMs"`
	Newest         *backups.Point `json:"newest"`
	NewestComplete *backups.Point `json:"newestComplete"`
	Coordinator    int32          `json:"coordinator"`  // the broker that writes the points; -1: none
	BacklogBytes   *int64         `json:"backlogBytes"` // nil if the coordinator does not respond
	Error          string         `json:"error,omitempty"`
	RestoredFrom   *origin        `json:"restoredFrom,omitempty"`
	Restores       []topicRestore `json:"restores"`
}

func (c *connection) status() *cobra.Command {
	var w command.WatchFlags
	cmd := &cobra.Command{
		Use:   "status",
		Short: "Show the newest restore point, and the progress of restores",
		Long: "Shows the newest restore point, the bytes that are not uploaded yet, and the restores that are in progress or\n" +
			"whose retention is still paused. After a cluster restore, it also reports whether the source is still needed.\n\n" +
			"The exit code is 3 if a restore is failing, or if backups are degraded or overdue. They are degraded while the\n" +
			"cluster reports an error about them, and overdue if they are enabled and the newest complete point is missing\n" +
			"or older than three intervals and 30 seconds.",
		Example: "  chronik-server backup status --watch",
		Args:    command.NoArgs,
	}
	w.Add(cmd)
	cmd.RunE = func(cmd *cobra.Command, _ []string) error {
		return c.Watch(cmd, w, func(ctx context.Context) (r command.Result, healthy bool, err error) {
			reported, err := health.BackupStatus(ctx, c.Kafka)
			if err != nil {
				return r, false, err
			}
			topics, err := restores.Describe(ctx, c.Kafka)
			if err != nil {
				return r, false, err
			}
			s := newStatus(reported, topics)
			r = command.Result{Value: s, Table: s.table}
			if s.Point != nil {
				r.Names = []string{fmt.Sprint(*s.Point)}
			}
			return r, s.succeeds(), nil
		})
	}
	return cmd
}

func newStatus(r *adminv1.BackupStatusResponse, topics []*adminv1.TopicRestore) *status {
	s := &status{
		ClusterID: r.GetClusterId(), Store: r.GetStore(), Backup: health.BackupOf(r), IntervalMs: r.GetIntervalMs(), RetentionMs: r.GetRetentionMs(),
		Newest: backups.PointOf(r.GetNewest()), NewestComplete: backups.PointOf(r.GetNewestComplete()),
		Coordinator: r.GetCoordinator(), BacklogBytes: r.BacklogBytes, Error: r.GetError(),
		RestoredFrom: newOrigin(r.GetRestoredFrom()), Restores: []topicRestore{},
	}
	for _, t := range topics {
		s.Restores = append(s.Restores, newTopicRestore(t))
	}
	return s
}

// uploadGrace is the time that a scheduled point may take to reach the store.
const uploadGrace = 30 * time.Second

// behind reports whether a scheduled point is missing or partial, which precedes Overdue by two intervals.
func (s *status) behind() bool {
	if s.AgeSeconds == nil || s.Newest != nil && s.Newest.Partial {
		return true
	}
	return *s.AgeSeconds*1000-uploadGrace.Milliseconds() > s.IntervalMs
}

func (s *status) healthy() bool { return !s.Overdue && !s.Degraded }

// succeeds reports whether the command exits with 0.
func (s *status) succeeds() bool {
	return s.healthy() && !slices.ContainsFunc(s.Restores, func(r topicRestore) bool { return len(r.Errors) > 0 })
}

func (s *status) table(t *command.Table) {
	switch {
	case !s.Enabled:
		t.Line("backups of cluster %s: disabled; 'chronik-server config set backup.enable=true' enables them", s.ClusterID)
	case s.Overdue:
		t.Line("backups of cluster %s: overdue", s.ClusterID)
	case s.Error != "":
		t.Line("backups of cluster %s: degraded", s.ClusterID)
	case s.behind():
		t.Line("backups of cluster %s: behind schedule", s.ClusterID)
	default:
		t.Line("backups of cluster %s: up to date", s.ClusterID)
	}
	if s.Error != "" {
		t.Line("  %s", s.Error)
	}
	t.Line("store: %s", command.OrDash(s.Store))
	t.Line("interval: %s, retention: %s", formatMillis(s.IntervalMs), formatMillis(s.RetentionMs))
	if p := s.NewestComplete; p != nil {
		t.Line("newest complete point: %d at %s, %v ago", p.ID, formatTime(p.Time), time.Duration(*s.AgeSeconds)*time.Second)
	} else {
		t.Line("newest complete point: none")
	}
	if p := s.Newest; p != nil && p.Partial {
		t.Line("newest partial point: %d at %s", p.ID, formatTime(p.Time))
	}
	if s.Enabled && s.BacklogBytes != nil {
		backlog := text.FormatBytes(*s.BacklogBytes)
		if *s.BacklogBytes == 0 && !s.healthy() { // only uploads that succeed report a backlog
			backlog = "unknown"
		}
		t.Line("backlog: %s, coordinated by node %d", backlog, s.Coordinator)
	}
	if s.RestoredFrom != nil {
		s.RestoredFrom.table(t, s)
	}
	if len(s.Restores) == 0 {
		return
	}
	t.Head("RESTORED TOPIC", "FROM", "POINT", "STATE")
	for _, r := range s.Restores {
		t.Row(r.Topic, r.ClusterID, r.Point, r.state())
	}
	for _, r := range s.Restores {
		for _, line := range r.failures() {
			t.Line("%s", line)
		}
	}
}

// formatMillis formats a setting in the largest unit that divides it, as 'config set' accepts it.
func formatMillis(ms int64) string {
	for _, unit := range []struct {
		ms   int64
		name string
	}{{86_400_000, "d"}, {3_600_000, "h"}, {60_000, "m"}, {1000, "s"}} {
		if ms%unit.ms == 0 {
			return fmt.Sprint(ms/unit.ms, unit.name)
		}
	}
	return fmt.Sprint(ms, "ms")
}
