package export

import (
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/chronik-stream/chronik/internal/config"
	"github.com/chronik-stream/chronik/internal/kafkadata"
	"github.com/chronik-stream/chronik/internal/kafkadata/kraft"
	"github.com/chronik-stream/chronik/internal/storage"
)

// A follower that has missed a purged tombstone or marker must copy its log again. Chronik detects that at the next fetch, but
// Kafka only appends to the log. An export therefore sets such a log aside. It does not delete the log, because the leader's
// export can still fail.

// longestShutdown distinguishes a node that was down from one that only stopped first.
const longestShutdown = time.Hour

// Purges is what the node that writes a snapshot knows about the compaction of its replicas.
type Purges struct {
	Node    int32
	Offsets map[string]int64 // the purge offsets above 0, by log
	// Assumed has the end offsets of the compacted logs whose purge offsets are unknown.
	Assumed map[string]int64 `json:",omitempty"`
	// ConfigIndex comes from Metadata. A node that stopped earlier may have missed a period with a lower delete.retention.ms.
	ConfigIndex uint64 `json:",omitempty"`
	// Divergent comes from Metadata. Such a replica may have compacted a record in favor of one that Kafka will truncate.
	// It may also have deleted offsets at which the leader has records, and would impose its log start when it leads.
	Divergent map[string][]int32 `json:",omitempty"`
	// ConfigMillis and OutOfSync come from Metadata. A node that has run without a log's leader has current metadata, but a stale log.
	ConfigMillis int64                      `json:",omitempty"`
	OutOfSync    map[string]map[int32]int64 `json:",omitempty"`
}

// Purges returns the value for Snapshot.Purges.
func (n *Node) Purges(image *kraft.Image) *Purges {
	purges := &Purges{
		Node: n.ID, Offsets: map[string]int64{}, ConfigIndex: n.Metadata.ConfigIndex, Divergent: n.Metadata.Divergent,
		ConfigMillis: n.Metadata.ConfigMillis, OutOfSync: n.Metadata.OutOfSync,
	}
	for _, l := range n.Logs {
		if image.TopicIDs[l.ID.Topic] != l.ID.TopicID {
			continue
		}
		if l.PurgeOffset > 0 {
			purges.Offsets[l.ID.String()] = l.PurgeOffset
		}
		if l.PurgesUnknown {
			if purges.Assumed == nil {
				purges.Assumed = map[string]int64{}
			}
			purges.Assumed[l.ID.String()] = l.End
		}
	}
	return purges
}

// PlanFollowers selects the logs that Convert sets aside, and reports them. If the snapshot is not from a partition's leader,
// the replica's absence decides too. A short one with unchanged settings is only reported, because a low delete.retention.ms
// elapses during any shutdown.
func (n *Node) PlanFollowers(s *Snapshot, c *config.Config) kafkadata.Findings {
	var doubtful []string
	c = withDynamic(c, s.Image)
	for _, l := range n.Logs {
		name, p := l.ID.String(), s.Image.Topics[l.ID.TopicID].Partitions[l.ID.Partition]
		if l.End == 0 || !slices.Contains(p.Replicas, n.ID) || slices.Contains(p.ISR, n.ID) || n.isStale(l.ID) {
			continue
		}
		topic := c.Topic(s.Image.Configs[kraft.Resource{Type: int8(config.KindTopic), Name: l.ID.Topic}])
		switch down, missedSetting := n.absence(s, name); {
		case p.Directories != nil && n.assigned(p) == kraft.UUID{}:
			// The log may be from an earlier assignment, which neither a mirror's truncation nor Divergent covers.
			n.Stale = append(n.Stale, name)
		case s.Purges != nil && (l.Compacted || l.Start > 0) && slices.Contains(s.Purges.Divergent[name], n.ID):
			n.Stale = append(n.Stale, name)
		case s.Stamps[name] > 0 && !l.HasStamp(n.fs, n.home(l.ID), s.Stamps[name]):
			// Kafka compares only leader epochs, which do not reveal the records that a mirror has discarded.
			n.Stale = append(n.Stale, name)
		case l.Start > 0 && l.Start <= s.DisabledEnds[name] && missedSetting:
			// It may have been down when tiering was disabled, so the leader may still have the records that it has evicted or
			// skipped. Kafka would delete them on all replicas as soon as this one leads.
			n.Stale = append(n.Stale, name)
		case l.End == l.Start:
		case s.Purges != nil && l.HighWatermark < s.Purges.Offsets[name]: // the records above the watermark may be divergent
			n.Stale = append(n.Stale, name)
		case s.Purges != nil && l.HighWatermark < s.Purges.Assumed[name] && n.Millis != 0 &&
			(down > min(topic.DeleteRetentionMillis, longestShutdown.Milliseconds()) || missedSetting):
			// A follower that only stopped first also lags, so the absence decides whether it could have missed a purge.
			n.Stale = append(n.Stale, name)
		case s.Purges != nil && slices.Contains(p.ISR, s.Purges.Node), n.Millis == 0, !topic.Compacted() && !l.Compacted:
		case down > longestShutdown.Milliseconds(), missedSetting:
			n.Stale = append(n.Stale, name)
		case down > topic.DeleteRetentionMillis:
			doubtful = append(doubtful, name)
		}
	}
	var r report
	for _, name := range n.Stale {
		r.add(kafkadata.Dropped, "log "+name, "this replica may have missed tombstones, transaction markers or a truncation, or may lack "+
			"formerly tiered records, so it is set aside, and Kafka copies it from the leader",
			"leave room for the copy, and delete the -stray directory when all replicas are in sync")
	}
	if len(doubtful) > 0 {
		r.add(kafkadata.Changed, fmt.Sprint("node ", n.ID),
			"it was down or out of sync for longer than delete.retention.ms, so its compacted logs may keep deleted keys and "+
				"aborted records in Kafka",
			restartRemedy+"; or, when all nodes are exported and before you start Kafka, remove this node's cleaner-offset-checkpoint and "+
				"its log directories "+strings.Join(doubtful, ", "))
	}
	return r.findings()
}

// absence returns for how long a follower's log has not followed its leader, and whether a setting may have changed meanwhile.
func (n *Node) absence(s *Snapshot, log string) (millis int64, missedSetting bool) {
	if s.Purges == nil {
		return s.Millis - n.Millis, false
	}
	missedSetting = n.Position.Index < s.Purges.ConfigIndex
	since, found := s.Purges.OutOfSync[log][n.ID]
	if !found {
		return s.Millis - n.Millis, missedSetting
	}
	return s.Millis - min(n.Millis, since), missedSetting || since < s.Purges.ConfigMillis
}

func (n *Node) isStale(id storage.LogID) bool { return slices.Contains(n.Stale, id.String()) }

// setAside renames a log to a directory that neither broker serves. writeCheckpoints makes that durable.
func (n *Node) setAside(id storage.LogID) error {
	err := n.fs.Rename(n.logPath(id), filepath.Join(n.home(id), id.StrayName()))
	if errors.Is(err, fs.ErrNotExist) { // an earlier run has renamed it
		return nil
	}
	return err
}
