package point

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/chronik-stream/chronik/internal/metadata"
)

var (
	// ErrUnknown means that no point matches a Selector.
	ErrUnknown = errors.New("no such restore point")
	// ErrPartial means that the selected point is partial, and the operator has not allowed that.
	ErrPartial = errors.New("the restore point is partial")
)

// Compare orders points from the oldest to the newest. It does not depend on clocks.
func Compare(a, b metadata.BackupPoint) int {
	return cmp.Or(cmp.Compare(a.ID, b.ID), cmp.Compare(a.Time, b.Time), cmp.Compare(a.Nonce, b.Nonce))
}

// Selector chooses among a cluster's points. The zero value accepts all.
type Selector struct {
	ID     int64     // only this point
	Latest time.Time // only the points up to this time
}

var timeLayouts = []string{
	time.RFC3339, "2006-01-02T15:04:05Z0700", "2006-01-02T15:04:05Z07",
	"2006-01-02T15:04Z07:00", "2006-01-02T15:04Z0700", "2006-01-02T15:04Z07",
}

// ParseSelector parses a point ID or a time. A time needs a zone, because the nodes may be in different ones.
func ParseSelector(s string) (Selector, error) {
	if s = strings.TrimSpace(s); s == "" {
		return Selector{}, nil
	}
	if id, err := strconv.ParseInt(s, 10, 64); err == nil && id > 0 {
		return Selector{ID: id}, nil
	}
	// Logs and the date command separate the parts with spaces, and spell the zone in several ways.
	compact := strings.ToUpper(s)
	if date := len(time.DateOnly); len(compact) > date && compact[date] == ' ' {
		compact = compact[:date] + "T" + compact[date+1:]
	}
	compact = strings.NewReplacer(" ", "", "UTC", "Z", "GMT", "Z").Replace(compact)
	for _, layout := range timeLayouts {
		if t, err := time.Parse(layout, compact); err == nil {
			if !strings.ContainsAny(s, ".,") { // the time that a listing shows for a point selects that point
				t = t.Add(time.Second - time.Millisecond)
			}
			return Selector{Latest: t}, nil
		}
	}
	return Selector{}, fmt.Errorf("%q is neither a point ID nor a time with a zone, such as 2026-03-01T12:00:00Z", metadata.Clip(s))
}

// Candidates returns the matching points, the newest first. Without an error, there is at least one. points is sorted.
func (s Selector) Candidates(points []metadata.BackupPoint, allowPartial bool) ([]metadata.BackupPoint, error) {
	var matches []metadata.BackupPoint
	var partial int64
	for _, p := range slices.Backward(points) {
		switch {
		case s.ID != 0 && p.ID != s.ID, !s.Latest.IsZero() && p.Time > s.Latest.UnixMilli():
		case p.Partial && !allowPartial:
			partial = max(partial, p.ID)
		default:
			matches = append(matches, p)
		}
	}
	switch {
	case len(matches) > 0:
		return matches, nil
	case partial > 0:
		return nil, fmt.Errorf("%w: some partitions of point %d have an earlier state", ErrPartial, partial)
	case len(points) == 0:
		return nil, fmt.Errorf("%w: the cluster has none in the store", ErrUnknown)
	}
	oldest, newest := points[0], points[len(points)-1]
	return nil, fmt.Errorf("%w: the points range from %d (%s) to %d (%s); 'chronik-server backup list' shows them",
		ErrUnknown, oldest.ID, FormatTime(oldest), newest.ID, FormatTime(newest))
}

// FormatTime returns the time of a point in a form that ParseSelector accepts.
func FormatTime(p metadata.BackupPoint) string {
	return time.UnixMilli(p.Time).UTC().Format(time.RFC3339)
}
