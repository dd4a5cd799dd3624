package replica

import (
	"errors"
	"fmt"
	"slices"

	"github.com/chronik-stream/chronik/internal/metadata"
	"github.com/chronik-stream/chronik/internal/platform/invariant"
	"github.com/chronik-stream/chronik/internal/platform/vfs"
	"github.com/chronik-stream/chronik/internal/record"
	"github.com/chronik-stream/chronik/internal/storage"
)

// This file is the follower's side of replication: how the log of a partition follows that of its leader.

// ErrNotFollower means that this broker does not follow the partition in the leader epoch of a fetch, or that
// its log has changed since the fetch.
var ErrNotFollower = errors.New("replica: not a follower in the leader epoch of the fetch")

// Position returns the next fetch request for the partition, or false if this broker does not follow it in the
// given leader epoch or has no usable log.
func (p *Partition) Position(leaderEpoch int32) (FollowerFetch, bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if !p.followsLocked(leaderEpoch) {
		return FollowerFetch{}, false
	}
	flushed, end, last := p.log.Tail()
	return FollowerFetch{
		Broker: p.manager.opts.NodeID, LeaderEpoch: leaderEpoch, End: end, Flushed: flushed, Start: p.log.DurableStart(), LastEpoch: last, Watched: p.watchedLocked(),
		SkipsTiered: p.manager.opts.SkipsTiered != nil && p.manager.opts.SkipsTiered(),
	}, true
}

// WhenFlushed arranges for do to be called once the replica's current records are durable. It never calls do if
// they are already durable or need no flush. do must not wait for the disk.
func (p *Partition) WhenFlushed(do func()) {
	if log := p.LocalLog(); log != nil {
		log.Directory().WhenFlushed(log, do)
	}
}

// Joining reports whether a reassignment is adding this broker's replica. The other replicas then already
// provide the full replication factor.
func (p *Partition) Joining() bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return slices.Contains(p.want.state.Adding, p.manager.opts.NodeID)
}

func (p *Partition) followsLocked(leaderEpoch int32) bool {
	return p.log != nil && p.failed == nil && p.log.Err() == nil && !p.want.deleted && p.want.epoch == leaderEpoch &&
		p.want.leader != metadata.NoLeader && p.want.leader != p.manager.opts.NodeID
}

// Fetched is a leader's fetch response for one partition.
type Fetched struct {
	Partition   *Partition
	LeaderEpoch int32 // the leader epoch in which the fetch was sent
	FetchOffset int64 // the log end offset when the fetch was sent
	Leader      LeaderLog
	Batches     []record.Batch // already validated

	// Err is why the response was not applied: ErrNotFollower, or an error of the log.
	Err error

	reserved bool // this response has set Partition.applyingFetch, and must clear it
	noSpace  bool // the records continue the log, but did not fit on the disk
}

// TakeFetched applies fetch responses: each log appends the records, or is truncated where it diverges from the
// leader's. A partition may appear only once in list. TakeFetched reports whether a flush is pending. If so,
// flushed is called as in storage.Directories.AppendReplicated.
//
// It may wait for the disk, with no lock held. If a log enters a later leader epoch meanwhile, the rest of its
// response is rejected.
func (m *Manager) TakeFetched(list []Fetched, flushed func()) (waiting bool) {
	defer m.dirs.StartRound()
	return m.QueueFetched(list, flushed)
}

// QueueFetched is TakeFetched for a caller that starts the flush itself, for example with
// storage.Directories.StartRound.
func (m *Manager) QueueFetched(list []Fetched, flushed func()) (waiting bool) {
	defer releaseLogs(list)
	appends, appendOf := make([]storage.Replicated, 0, len(list)), make([]*Fetched, 0, len(list))
	var cuts []storage.Truncation
	var cutOf []*Fetched
	for i := range list {
		f := &list[i]
		f.Batches = f.Batches[:ofEpoch(f.Batches, f.LeaderEpoch)]
		log := f.begin()
		if f.Err == nil && f.Leader.Prefix != nil {
			f.Err = f.Partition.checkRestart(log, f.Leader.Prefix.End)
		}
		if f.Err != nil {
			continue
		}
		first := int64(-1)
		if len(f.Batches) > 0 {
			first = f.Batches[0].BaseOffset()
		}
		act, at := follow(log, &f.Leader, first)
		if act == takeRecords && first >= 0 && mayLackStart(log, &f.Leader, f.Batches[0]) {
			act, at = resetLog, f.Leader.Start
		}
		if act == truncate && f.Partition.truncationLeavesGaps(log, at) {
			act, at = resetLog, f.Leader.Start
			m.noteRecopy(f, "replica may have compacted records in favor of lost ones; copying the log again")
		}
		switch {
		case act != takeRecords:
			invariant.Sometimes(at < log.End(), "a follower removes records that its leader does not have")
			invariant.Sometimes(f.Leader.Prefix != nil, "a follower restarts with the state of remote records")
			if f.Leader.recopies() {
				invariant.Sometimes(true, "a replica that may have missed a tombstone copies the log again")
				m.noteRecopy(f, "replica may have missed a tombstone or transaction marker; copying the log again")
			}
			cuts = append(cuts, storage.Truncation{Log: log, Offset: at, Reset: act == resetLog, Prefix: f.Leader.Prefix, LeaderEpoch: f.LeaderEpoch})
			cutOf = append(cutOf, f)
		case len(f.Batches) > 0 || log.InheritsReach(f.Leader.CompactedTo):
			appends = append(appends, storage.Replicated{
				Log: log, Batches: f.Batches, LeaderEpoch: f.LeaderEpoch, PurgeOffset: f.Leader.PurgeOffset, CompactedTo: f.Leader.CompactedTo,
			})
			appendOf = append(appendOf, f)
		}
	}
	if len(appends) > 0 { // append before truncating, so that the flush runs during the truncations
		waiting = m.dirs.AppendReplicated(appends, flushed)
	}
	for i := range appends {
		appendOf[i].end(appends[i].Err)
		appendOf[i].noSpace = vfs.OutOfSpace(appends[i].Err)
	}
	if len(cuts) > 0 { // a failover may cause thousands of truncations, so start the flush before them
		m.dirs.StartRound()
		m.dirs.TruncateTo(cuts)
	}
	for i := range cuts {
		cutOf[i].end(cuts[i].Err)
	}
	m.followBounds(list)
	return waiting
}

// ofEpoch returns the number of batches before the first batch of a later leader epoch. While a response is
// being sent from the leader's files, that broker can lose the leadership, truncate its log and follow a new
// leader. The batches that it then sends have not been compared with this log (KAFKA-18723).
func ofEpoch(batches []record.Batch, epoch int32) int {
	if i := slices.IndexFunc(batches, func(b record.Batch) bool { return b.LeaderEpoch() > epoch }); i >= 0 {
		return i
	}
	return len(batches)
}

// begin reserves the partition's log for this response and returns it, or sets f.Err.
func (f *Fetched) begin() *storage.Log {
	p := f.Partition
	p.mu.Lock()
	defer p.mu.Unlock()
	f.Err, f.reserved, f.noSpace = nil, false, false
	if !p.followsLocked(f.LeaderEpoch) || p.log.End() != f.FetchOffset || p.applyingFetch {
		f.Err = f.notFollower()
		return nil
	}
	p.applyingFetch, f.reserved = true, true
	if f.Leader.Legacy {
		p.checkPurgesLocked(f)
	}
	return p.log
}

// end records the result of the append or truncation.
func (f *Fetched) end(err error) {
	f.Err = err
	if errors.Is(err, storage.ErrFencedEpoch) {
		f.Err = f.notFollower()
	}
}

func (f *Fetched) notFollower() error {
	return fmt.Errorf("%w: %s-%d, epoch %d, offset %d", ErrNotFollower, f.Partition.Topic, f.Partition.Index, f.LeaderEpoch, f.FetchOffset)
}

// releaseLogs releases the logs that begin has reserved. Without the reservation, a late response from an earlier
// stream could truncate records that a later stream has appended.
func releaseLogs(list []Fetched) {
	for i := range list {
		if f := &list[i]; f.reserved {
			f.Partition.mu.Lock()
			f.Partition.applyingFetch = false
			f.Partition.mu.Unlock()
		}
	}
}

// followBounds adopts the leaders' high watermarks and log start offsets, up to the end of each local log, and
// notifies the consumers of these replicas.
func (m *Manager) followBounds(list []Fetched) {
	n := new(Notifications)
	for i := range list {
		f := &list[i]
		p := f.Partition
		p.mu.Lock()
		switch {
		case p.followsLocked(f.LeaderEpoch) && (f.Err == nil || f.noSpace): // a later log start can free the space
			before := p.hw.Load()
			hw, start := bounds(p.log, &f.Leader, before)
			if hw != before {
				p.hw.Store(hw)
				p.log.SetRetentionBound(hw)
				n.moved(p.subs, Everything)
			}
			if start > p.log.DurableStart() {
				m.followStart(p, leaderStart{p.want.leader, start})
			}
		case p.lead != nil:
			p.advanceLocked(n) // a truncation may have flushed the log after the leadership began
		}
		p.mu.Unlock()
	}
	n.Send()
}
