package backup

import (
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/chronik-stream/chronik/internal/client"
	"github.com/chronik-stream/chronik/internal/client/restores"
	adminv1 "github.com/chronik-stream/chronik/proto/admin/v1"
)

// topicRestore is the state of one restored topic.
type topicRestore struct {
	Topic            string      `json:"topic"`
	ClusterID        string      `json:"clusterId"` // of the source
	Point            int64       `json:"point"`
	PointTime        time.Time   `json:"pointTime"`
	Finished         bool        `json:"finished"`
	Partitions       int32       `json:"partitions"`
	OpenPartitions   int32       `json:"openPartitions"`
	OffsetsLeft      int64       `json:"offsetsLeft"`      // in the partitions whose leaders have reported
	RetentionResumes *time.Time  `json:"retentionResumes"` // nil until the restore has finished
	Errors           []string    `json:"errors"`
	Lost             []lostRange `json:"lost"` // at which partitions have stopped
	// CopyingPartitions counts the open partitions whose tiered records are still in the source.
	CopyingPartitions int `json:"copyingPartitions"`

	uncounted int // the partitions that OffsetsLeft omits
}

func newTopicRestore(t *adminv1.TopicRestore) topicRestore {
	r := topicRestore{
		Topic: t.GetTopic(), ClusterID: t.GetCluster(), Point: t.GetPointId(), PointTime: time.UnixMilli(t.GetPointTimeMs()).UTC(),
		Finished: t.GetFinishedMs() > 0, Partitions: t.GetPartitions(), OpenPartitions: t.GetPartitions() - int32(len(t.GetPending())),
		Errors: []string{}, Lost: lostRanges(restores.StalledIn(t)), CopyingPartitions: len(t.GetCopying()),
	}
	if r.Finished {
		r.RetentionResumes = new(time.UnixMilli(t.GetRetentionResumesMs()).UTC())
	}
	for _, p := range t.GetPending() {
		if p.GetEnd() == 0 && (p.GetState() == "" || p.GetState() == "queued") {
			r.uncounted++
		}
	}
	affected := map[string][]string{} // by error; the partitions of a topic usually share their objects
	for _, p := range slices.Concat(t.GetPending(), t.GetCopying()) {
		r.OffsetsLeft += max(0, p.GetEnd()-max(p.GetPosition(), p.GetStart()))
		cause := p.GetError()
		if p.GetLeader() < 0 {
			cause = "no leader; check 'chronik-server cluster status'"
			if slices.Contains(t.GetPending(), p) {
				cause += "; its remedies lose no records here, because the next leader reads them from the backup"
			}
		}
		if cause != "" {
			affected[cause] = append(affected[cause], fmt.Sprintf("%s-%d", r.Topic, p.GetPartition()))
		}
	}
	for _, cause := range slices.Sorted(maps.Keys(affected)) {
		r.Errors = append(r.Errors, client.Some(affected[cause])+": "+cause)
	}
	return r
}

// failures returns the lines that explain why the restore has stopped.
func (r topicRestore) failures() []string {
	lines := slices.Clone(r.Errors)
	for _, l := range r.Lost {
		lines = append(lines, l.String())
	}
	if len(r.Lost) > 0 {
		lines = append(lines, skipAdvice)
	}
	return lines
}

func (r topicRestore) state() string {
	if r.Finished && r.CopyingPartitions > 0 {
		return "restored; the source still has the tiered records of " + client.Plural(r.CopyingPartitions, "partition")
	}
	if r.Finished {
		return "restored; retention is paused until " + formatTime(*r.RetentionResumes)
	}
	open := fmt.Sprintf("%d of %s open, ", r.OpenPartitions, client.Plural(r.Partitions, "partition"))
	left, uncounted := client.Plural(r.OffsetsLeft, "offset")+" left", client.Plural(r.uncounted, "partition")+" not counted yet"
	switch {
	case r.uncounted == 0:
		return open + left
	case r.OffsetsLeft == 0:
		return open + uncounted
	}
	return open + left + ", and " + uncounted
}
