package health

import (
	"context"
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/chronik-stream/chronik/internal/client"
	adminv1 "github.com/chronik-stream/chronik/proto/admin/v1"
	clusterv1 "github.com/chronik-stream/chronik/proto/cluster/v1"
)

// MirrorLag is how far a copy is behind its source. A nil field is unknown.
type MirrorLag struct {
	Records *int64 `json:"lagRecords"` // as of the last contact with the source
	Seconds *int64 `json:"lagSeconds"` // since the copy last had all records
}

// MirrorLagOf returns the total lag in records and the largest in time. Each is unknown if it is for any partition.
func MirrorLagOf(partitions ...*adminv1.MirroredPartition) MirrorLag {
	lag := MirrorLag{new(int64), new(int64)}
	for _, p := range partitions {
		if p.GetLagRecords() < 0 {
			lag.Records = nil
		} else if lag.Records != nil {
			*lag.Records += p.GetLagRecords()
		}
		if p.GetLagMs() < 0 {
			lag.Seconds = nil
		} else if lag.Seconds != nil {
			*lag.Seconds = max(*lag.Seconds, p.GetLagMs()/1000)
		}
	}
	return lag
}

// RecordsText returns the lag in records, or "unknown".
func (l MirrorLag) RecordsText() string {
	if l.Records == nil {
		return "unknown"
	}
	return fmt.Sprint(*l.Records)
}

// TimeText returns the lag in time, or "unknown".
func (l MirrorLag) TimeText() string {
	if l.Seconds == nil {
		return "unknown"
	}
	return (time.Duration(*l.Seconds) * time.Second).String()
}

// Mirror summarizes a mirror.
type Mirror struct {
	Name            string `json:"name"`
	SourceClusterID string `json:"sourceClusterId"`
	State           string `json:"state"`          // active, paused, or closed after a cutover of all topics was requested
	ReadOnlyTopics  int    `json:"readOnlyTopics"` // before their cutover
	StoppedTopics   int    `json:"stoppedTopics"`  // among those
	CutOverTopics   int    `json:"cutOverTopics"`
	HiddenTopics    int32  `json:"hiddenTopics"` // on which the user lacks DESCRIBE; no other field includes them
	MirrorLag              // of the read-only topics; unknown if there is none
}

// DescribeMirrors requests the state of one mirror, or of all for "".
func DescribeMirrors(ctx context.Context, to kmsg.Requestor, name string) ([]*adminv1.MirrorDescription, error) {
	describe := &adminv1.DescribeMirrorsRequest{Mirror: name}
	resp, err := client.Call(ctx, to, &adminv1.Request{Operation: &adminv1.Request_DescribeMirrors{DescribeMirrors: describe}})
	return resp.GetDescribeMirrors().GetMirrors(), err
}

// MirrorOf summarizes a description.
func MirrorOf(d *adminv1.MirrorDescription) Mirror {
	m := Mirror{Name: d.GetMirror().GetName(), SourceClusterID: d.GetMirror().GetSourceClusterId(), State: "active", HiddenTopics: d.GetHiddenTopics()}
	m.CutOverTopics = len(d.GetFormerTopics())
	if d.GetMirror().GetPaused() {
		m.State = "paused"
	} else if d.GetMirror().GetClosed() {
		m.State = "closed"
	}
	var partitions []*adminv1.MirroredPartition
	for _, t := range d.GetTopics() {
		switch t.GetOrigin().GetState() {
		case clusterv1.MirrorState_MIRROR_STATE_PROMOTED, clusterv1.MirrorState_MIRROR_STATE_FAILED_OVER:
			m.CutOverTopics++
			continue
		case clusterv1.MirrorState_MIRROR_STATE_STOPPED:
			m.StoppedTopics++
		}
		m.ReadOnlyTopics++
		partitions = append(partitions, t.GetPartitions()...)
	}
	if len(partitions) > 0 {
		m.MirrorLag = MirrorLagOf(partitions...)
	}
	return m
}

// String returns the state in one line.
func (m Mirror) String() string {
	line := fmt.Sprintf("%s, %s", m.State, client.Plural(m.ReadOnlyTopics, "read-only topic"))
	if m.StoppedTopics > 0 {
		line += fmt.Sprintf(" (%d stopped)", m.StoppedTopics)
	}
	if m.CutOverTopics > 0 {
		line += fmt.Sprintf(", %d cut over", m.CutOverTopics)
	}
	if m.ReadOnlyTopics > 0 {
		records := m.RecordsText()
		if m.Records != nil && *m.Records == 0 && (m.Seconds == nil || *m.Seconds > 0) {
			records += " at the last contact"
		}
		line += fmt.Sprintf("; lag in records: %s, in time: %s", records, m.TimeText())
	}
	return line
}

// addMirrors omits the mirrors of a cluster that does not report them in time. Their problems arrive separately.
func (s *Status) addMirrors(ctx context.Context, source kmsg.Requestor, patience time.Duration) {
	ctx, cancel := context.WithTimeout(ctx, patience)
	defer cancel()
	list, _ := DescribeMirrors(ctx, source, "")
	for _, d := range list {
		s.Mirrors = append(s.Mirrors, MirrorOf(d))
	}
}
