package controller

import (
	"cmp"
	"slices"

	"github.com/chronik-stream/chronik/internal/metadata"
	"github.com/chronik-stream/chronik/internal/platform/invariant"
	metadatav1 "github.com/chronik-stream/chronik/proto/metadata/v1"
)

// election derives the new state of a partition from the state of the brokers.
type election struct {
	// broker looks up a broker in the state after the command.
	broker func(id int32) *metadata.Broker
	// absent is Env.Absent, the set of unfenced brokers whose heartbeats have stopped arriving.
	absent map[int32]bool
	// minISR is the partition's effective min.insync.replicas. It is 0 below metadata.LevelReplication, where
	// partitions have no ELR (eligible leader replicas, KIP-966).
	minISR int
	// unclean allows the election of a replica that may lack records.
	unclean bool
	// requested means that an ElectLeaders command asks for the election; see uncleanCandidates.
	requested bool
	// preferred moves the leadership from the current leader to the first replica, if that replica is in sync.
	preferred bool
	// dropped is the broker that is registering, if it may have lost unflushed writes; otherwise nil. It may lack
	// acknowledged records, except in partitions with the Durable flag, whose ISR flushes before it acknowledges.
	dropped *metadata.Broker
	// returned is the broker that is registering, if it did not shut down cleanly; otherwise nil. Unlike
	// dropped, it is also set if only the process crashed, and the page cache survived.
	returned *metadata.Broker
	// rolledBack has the data directories that were replaced by an older copy. Their replicas may lack records
	// even of durable partitions.
	rolledBack []metadata.ID
	// logEnds calls Env.LogEnds with the topic, index and leader epoch of p filled in. It is nil if Env.LogEnds
	// is nil.
	logEnds func(p *metadata.Partition, q Inquiry) (map[int32]LogEnd, bool)
}

// next returns the state that p should have, and false if p already has it. The leader is the first of these
// replicas that is available:
//
//  0. with preferred, the first replica, if it is in the ISR and the partition has a leader;
//  1. the current leader, unless its disk is slow or nearly full and another ISR member has a healthy disk;
//  2. a member of the ISR, in replica order with unhealthy disks last, unless the partition is leaderless;
//  3. a member of the ISR or ELR, after a comparison of their logs;
//  4. the last known leader or a replica with a longer log, if the ISR and ELR are empty and the only last
//     known leader is available;
//  5. with unclean, a replica that may lack records.
//
// A replica is available if its broker is registered, neither fenced nor shutting down, and its directory is
// online. A broker in Env.Absent is not elected, but keeps a leadership that it has, unless leaderDeposed
// applies. A leader that is shutting down stays the leader while no other ISR member can take over. If
// e.logEnds is nil, no logs are compared, and rules 0 and 2 also apply to a leaderless partition.
//
// Elections by rules 4 and 5 are unclean (see electLongest), and so is one by rule 3 if the comparison is
// inconclusive. After an unclean election the ISR has only the leader, and the partition is marked as
// recovering.
//
// If there is a leader, followers that are fenced or shutting down leave the ISR. If the ISR falls below the
// min ISR they join the ELR, because nothing is committed then. Followers whose disks are slow or full also
// leave, as far as the min ISR allows. If there is no leader, members stay in the ISR and ELR unless they may
// have lost records (see intact): no record can be committed, so every member remains complete and may lead
// when it returns. A replica on a lost directory always leaves, even as the last member. When the ISR and ELR
// become empty, one former member is recorded as the last known leader, in case its disk comes back.
//
// Fenced followers also stay in the ISR while the leader is absent (see Env.Absent). After a power failure of
// all nodes, the first broker to return would otherwise leave the ISR, and the partition would needlessly
// depend on brokers that are still down.
//
// Logs are compared because a returning member may have lost records without knowing it: its disk may be an
// older copy. While there is a leader, every ISR member has been in sync since it last started, because a broker
// that registers leaves the ISR. If it cannot leave, the partition has no leader: either all members are down,
// or the absent leader is deposed when a member returns. After the comparison the leader is alone in the ISR,
// and the other replicas rejoin once they have its records.
func (e election) next(p *metadata.Partition) (n metadata.Partition, changed bool) {
	n = *p
	n.ISR, n.ELR = e.intact(p, p.ISR), e.intact(p, p.ELR)
	if len(n.ISR)+len(n.ELR) == 0 && len(p.ISR)+len(p.ELR) > 0 {
		n.LastKnownELR = lastKnownLeader(p)
	}
	isr, elr, unclean := n.ISR, n.ELR, false
	n.Leader, unclean = e.leader(&n)
	switch {
	case unclean:
		n.ISR, n.ELR, n.LastKnownELR, n.Recovering, n.Durable = []int32{n.Leader}, nil, nil, true, false
	case slices.Contains(n.ELR, n.Leader), p.Leader == metadata.NoLeader && n.Leader != metadata.NoLeader && e.logEnds != nil:
		invariant.Sometimes(slices.Contains(n.ELR, n.Leader), "an eligible replica that is not in sync is elected")
		if p.Restoring && len(isr)+len(elr) == 1 {
			// A cluster restore starts with an ISR of one, and followers join only when the download starts. The backup has
			// all records, so any of them can take over before that.
			elr = e.intact(p, replicasBefore(p))
		}
		n.ISR = []int32{n.Leader}
		n.ELR = e.eligible(&n, isr, elr)
	case n.Leader != metadata.NoLeader:
		if !e.absent[n.Leader] {
			n.ISR = e.activeISR(&n)
		}
		n.ELR = e.eligible(&n, isr, elr)
	}
	if n.Leader == p.Leader && !unclean && slices.Equal(n.ISR, p.ISR) && slices.Equal(n.ELR, p.ELR) && slices.Equal(n.LastKnownELR, p.LastKnownELR) {
		return n, false
	}
	if n.Leader != p.Leader || unclean {
		n.LeaderEpoch++
	}
	n.PartitionEpoch++
	return n, true
}

// intact filters members, which is p's ISR or ELR, down to the replicas that cannot have lost records. A
// replica on a lost directory is always removed. A replica is also removed if its directory was rolled back, or
// if its broker or its offline directory may have lost unflushed writes and p is not Durable, with two exceptions. The only replica of a
// partition stays, because what it has lost exists nowhere else. Below metadata.LevelReplication, the last
// member of the ISR stays too.
func (e election) intact(p *metadata.Partition, members []int32) []int32 {
	members = without(members, func(b int32) bool { return e.lost(p, b) })
	if len(p.Replicas) == 1 || e.minISR == 0 && len(members) == 1 {
		return members
	}
	return without(members, func(b int32) bool {
		dir, _ := p.Directory(b)
		unflushedLost := e.dropped != nil && b == e.dropped.ID || e.offline(p, b)
		return unflushedLost && !p.Durable || slices.Contains(e.rolledBack, dir)
	})
}

// lost reports whether b's replica of p is lost: its data directory is missing from b's current registration,
// or is metadata.LostDirectory because the log has failed. An offline replica is not lost.
func (e election) lost(p *metadata.Partition, b int32) bool {
	dir, ok := p.Directory(b)
	broker := e.broker(b)
	return ok && broker != nil && !broker.Online(dir) && !e.offline(p, b)
}

// offline reports whether b's replica of p is in a directory that may return. Like the replica of a fenced broker, it
// stays in the ISR or ELR while nothing can be committed without it. The broker reports it as failed when it gives
// the directory up.
func (e election) offline(p *metadata.Partition, b int32) bool {
	dir, ok := p.Directory(b)
	broker := e.broker(b)
	return ok && broker != nil && broker.Offline(dir)
}

// lastKnownLeader returns the LastKnownELR to record when the ISR and ELR of p become empty. The list has one
// broker: p's leader or, if p is leaderless, the first member of its ISR and ELR.
func lastKnownLeader(p *metadata.Partition) []int32 {
	if p.Leader != metadata.NoLeader {
		return []int32{p.Leader}
	}
	return slices.Concat(p.ISR, p.ELR)[:1]
}

func (e election) leader(p *metadata.Partition) (leader int32, unclean bool) {
	sound := func(b int32) bool { return e.inSync(p, b) && e.broker(b).SoundFor(p) }
	leads := slices.Contains(p.ISR, p.Leader) && !e.leaderDeposed(p)
	compare := p.Leader == metadata.NoLeader && e.logEnds != nil
	switch {
	case compare:
	case e.preferred && e.inSync(p, p.Replicas[0]):
		return p.Replicas[0], false
	case leads && e.available(p, p.Leader) && (e.broker(p.Leader).SoundFor(p) || !slices.ContainsFunc(p.Replicas, sound)):
		return p.Leader, false
	}
	for _, may := range []func(int32) bool{sound, func(b int32) bool { return e.inSync(p, b) }} {
		if i := slices.IndexFunc(p.Replicas, may); i >= 0 && !compare {
			return p.Replicas[i], false
		}
	}
	if b := e.broker(p.Leader); leads && b != nil && !b.Fenced && !e.offline(p, p.Leader) {
		return p.Leader, false // the leader is shutting down, but no other ISR member can take over
	}
	members := slices.Concat(p.ISR, p.ELR)
	if available := without(inOrder(p.Replicas, members), func(b int32) bool { return !e.mayLead(p, b) }); len(available) > 0 {
		offline := without(members, func(b int32) bool { return !e.offline(p, b) || !e.broker(b).Active() || e.absent[b] })
		return e.electComplete(p, available, offline, len(members)-len(available)-len(offline))
	}
	if len(members) == 0 && len(p.LastKnownELR) == 1 && e.mayLead(p, p.LastKnownELR[0]) {
		return e.electLongest(p, p.LastKnownELR)
	}
	if e.unclean {
		return e.electLongest(p, e.uncleanCandidates(p))
	}
	return metadata.NoLeader, false
}

// uncleanCandidates returns the original replicas of p that are not lost, as candidates for an unclean
// election. It omits the replicas that a reassignment is adding, because they may have only the start of the
// log, and a reassignment must not cause additional data loss. It returns all replicas if an operator requested
// the election, or if all original replicas are lost.
func (e election) uncleanCandidates(p *metadata.Partition) []int32 {
	original := without(replicasBefore(p), func(b int32) bool { return e.lost(p, b) })
	if e.requested || len(original) == 0 {
		return p.Replicas
	}
	return original
}

// leaderDeposed reports whether p's leader must lose its leadership, because it is absent while another ISR
// member registers after an unclean shutdown. The logs are then compared; see next.
func (e election) leaderDeposed(p *metadata.Partition) bool {
	return e.returned != nil && e.absent[p.Leader] && p.Leader != e.returned.ID && slices.Contains(p.ISR, e.returned.ID)
}

// electComplete elects a member of the ISR or ELR that has all records. available lists the members that may
// lead, offline those whose brokers can report that their directories have failed, and down counts the others. If
// there is only one member, or e.logEnds is nil, it elects available[0].
//
// Otherwise it returns no leader while the log ends are pending; with e.unclean, it does not wait for members
// that are down. It then elects the best available member (see better), uncleanly unless Inquiry.Enough holds.
// If that member has reported a failed log, it elects no leader, unless e.unclean allows it to fall back to
// electLongest.
func (e election) electComplete(p *metadata.Partition, available, offline []int32, down int) (leader int32, unclean bool) {
	if e.logEnds == nil || len(available)+len(offline)+down == 1 {
		return available[0], false
	}
	q := Inquiry{Replicas: slices.Concat(available, offline), Members: true, Patient: !e.unclean, Down: down}
	if e.unclean {
		q.Down = 0
	}
	ends, known := e.logEnds(p, q)
	if !known {
		return metadata.NoLeader, false
	}
	leader = available[0]
	for _, b := range available[1:] {
		if e.better(p, ends, b, leader) {
			leader = b
		}
	}
	switch {
	case ends[leader].Failed && e.unclean:
		return e.electLongest(p, e.uncleanCandidates(p))
	case ends[leader].Failed:
		return metadata.NoLeader, false
	}
	return leader, !q.Enough(ends)
}

// better reports whether broker a is a better leader than broker b. In order of priority, it prefers a broker
// that has reported a usable log, has LogEnd.Kept set, has the higher log end, and has a healthy disk. Log ends
// are not compared if both have Kept set, because both logs then have every committed record.
func (e election) better(p *metadata.Partition, ends map[int32]LogEnd, a, b int32) bool {
	x, responded := ends[a]
	y, other := ends[b]
	x.Failed, y.Failed = x.Failed || !responded, y.Failed || !other
	switch {
	case x.Failed != y.Failed:
		return y.Failed
	case x.Kept != y.Kept:
		return x.Kept
	case !x.Kept && x.compareMembers(y) != 0:
		return x.compareMembers(y) > 0
	}
	return e.broker(a).SoundFor(p) && !e.broker(b).SoundFor(p)
}

// electLongest runs an unclean election. It compares the logs of all replicas that may lead, not only those in
// candidates, and returns the replica with the highest usable log end. It returns no leader while the log ends
// are pending. With e.unclean, it does not wait for replicas that are down. If e.logEnds is nil, p has one
// replica, or no log is usable, it returns the first of candidates that may lead, if any.
//
// A replica that a reassignment is adding may have only the start of the log, so it does not win the comparison
// in two cases:
//
//   - e.unclean is false, and an original replica has reported a failed log. No leader is elected.
//   - None of uncleanCandidates has a usable log. The leader is then the first of candidates that may lead and
//     has not reported a failed log, if any.
func (e election) electLongest(p *metadata.Partition, candidates []int32) (leader int32, found bool) {
	if e.logEnds != nil && len(p.Replicas) > 1 {
		asked := without(p.Replicas, func(b int32) bool { return e.lost(p, b) || e.unclean && !e.mayLead(p, b) })
		ends, complete := e.logEnds(p, Inquiry{Replicas: asked, Patient: !e.unclean})
		if !complete {
			return metadata.NoLeader, false
		}
		usable := func(b int32) bool {
			end, ok := ends[b]
			return ok && !end.Failed && e.mayLead(p, b)
		}
		leader = metadata.NoLeader
		for _, b := range p.Replicas {
			if usable(b) && (leader == metadata.NoLeader || ends[b].compare(ends[leader]) > 0) {
				leader = b
			}
		}
		added := func(b int32) bool { return slices.Contains(p.Adding, b) }
		if !e.unclean && leader != metadata.NoLeader && added(leader) && slices.ContainsFunc(asked, func(b int32) bool { return ends[b].Failed && !added(b) }) {
			// The longest usable log is on a replica that is being added, and an original replica's log has failed.
			// Elect no leader: the new replica may have only the start of the failed log, which a restart may still
			// recover.
			return metadata.NoLeader, false
		}
		if slices.ContainsFunc(e.uncleanCandidates(p), usable) {
			return leader, true
		}
		// No original replica is usable. If a replica that is being added is usable, an operator can elect it, but
		// only while the partition is leaderless. In that case, do not fall back to a failed log.
		if leader != metadata.NoLeader {
			candidates = without(candidates, func(b int32) bool { return ends[b].Failed })
		}
	}
	for _, b := range candidates {
		if e.mayLead(p, b) {
			return b, true
		}
	}
	return metadata.NoLeader, false
}

// inSync reports whether b is in the ISR of p and may lead (see mayLead).
func (e election) inSync(p *metadata.Partition, b int32) bool {
	return slices.Contains(p.ISR, b) && e.mayLead(p, b)
}

// mayLead reports whether b can be elected as a new leader of p: its replica is available, and b is not absent.
func (e election) mayLead(p *metadata.Partition, b int32) bool {
	return !e.absent[b] && e.available(p, b)
}

func (e election) available(p *metadata.Partition, b int32) bool {
	dir, ok := p.Directory(b)
	broker := e.broker(b)
	return ok && broker != nil && broker.Active() && broker.Online(dir)
}

// activeISR returns the ISR without the followers that are fenced, shutting down or offline, so that the leader
// need not wait for them. It also removes followers whose disks are slow or full, as far as the min ISR allows.
func (e election) activeISR(p *metadata.Partition) []int32 {
	isr := without(p.ISR, func(b int32) bool {
		broker := e.broker(b)
		return b != p.Leader && (broker == nil || !broker.Active() || e.offline(p, b))
	})
	for i := len(isr) - 1; i >= 0 && len(isr) > max(e.minISR, 1); i-- {
		slow := isr[i]
		if dir, _ := p.Directory(slow); slow != p.Leader && !e.broker(slow).KeepsUpAt(dir) {
			isr = without(isr, func(b int32) bool { return b == slow })
		}
	}
	return isr
}

// eligible returns the ELR of p: the members of the previous isr and elr that are not in p's ISR. The ELR is
// empty while the ISR has at least the min ISR, because records are then committed without the other replicas.
func (e election) eligible(p *metadata.Partition, isr, elr []int32) (list []int32) {
	if len(p.ISR) >= e.minISR {
		return nil
	}
	for _, b := range p.Replicas {
		if !slices.Contains(p.ISR, b) && (slices.Contains(isr, b) || slices.Contains(elr, b)) {
			list = append(list, b)
		}
	}
	return list
}

// election returns an election for p, which is a current or proposed state of a partition of t.
func (d *decision) election(t *metadata.Topic, p *metadata.Partition) election {
	e := election{broker: d.img.Broker, absent: d.env.Absent, unclean: d.uncleanElection(t), dropped: d.dropped, returned: d.returned, rolledBack: d.rolledBack}
	e.unclean = e.unclean && !d.awaitsImportedReplica(p)
	if d.img.Replicates() {
		e.minISR = d.img.MinISR(t, p)
	}
	if d.env.LogEnds != nil {
		e.logEnds = func(p *metadata.Partition, q Inquiry) (map[int32]LogEnd, bool) {
			q.Topic, q.Partition, q.LeaderEpoch = t.ID, p.Index, p.LeaderEpoch
			if p.Leader != metadata.NoLeader {
				q.LeaderEpoch++ // this decision removes the leader, which starts a new epoch
			}
			return d.env.LogEnds(q)
		}
	}
	return e
}

// elect runs an election for p, and emits the change, if any. It returns false if the change does not fit into
// the entry.
func (d *decision) elect(t *metadata.Topic, p *metadata.Partition) bool {
	n, changed := d.election(t, p).next(p)
	return !changed || d.change(t, p, &n)
}

// change emits the record that turns p into n. It returns false if the entry is full.
func (d *decision) change(t *metadata.Topic, p, n *metadata.Partition) bool {
	r := d.changeRecord(t.ID, p, *n)
	if !d.fits(r) {
		return false
	}
	d.emit(r)
	return true
}

// changeRecord returns the record with the fields in which n differs from p. For an unclean election in the
// schema registry's topic, it also raises the leader epoch to metadata.Image.RegistryEpochAfterLoss.
func (d *decision) changeRecord(topic metadata.ID, p *metadata.Partition, n metadata.Partition) *metadatav1.Record {
	unclean := n.Recovering && (!p.Recovering || n.Leader != metadata.NoLeader && !slices.Contains(p.ISR, n.Leader) && !slices.Contains(p.ELR, n.Leader))
	if unclean && d.img.HasRegistry() && d.img.TopicByID(topic).Name == metadata.SchemaRegistryTopic {
		n.LeaderEpoch = d.img.RegistryEpochAfterLoss(n.LeaderEpoch)
	}
	c := &metadatav1.PartitionChange{TopicId: topic[:], Index: p.Index, PartitionEpoch: &n.PartitionEpoch}
	if n.Leader != p.Leader {
		c.Leader = &n.Leader
	}
	if n.LeaderEpoch != p.LeaderEpoch {
		c.LeaderEpoch = &n.LeaderEpoch
	}
	if !slices.Equal(n.Replicas, p.Replicas) {
		c.Replicas = &metadatav1.PartitionChange_Nodes{Ids: n.Replicas}
	}
	if !slices.Equal(n.Directories, p.Directories) {
		c.Directories = &metadatav1.PartitionChange_Directories{}
		for i := range n.Directories {
			c.Directories.Ids = append(c.Directories.Ids, n.Directories[i][:])
		}
	}
	if !slices.Equal(n.ISR, p.ISR) {
		c.Isr = &metadatav1.PartitionChange_Nodes{Ids: n.ISR}
	}
	if !slices.Equal(n.LastKnownELR, p.LastKnownELR) {
		c.LastKnownElr = &metadatav1.PartitionChange_Nodes{Ids: n.LastKnownELR}
	}
	// The record of every unclean election sets Recovery, even if the partition was already recovering, so that
	// readers of the metadata log can detect each unclean election.
	if n.Recovering != p.Recovering || unclean {
		state := metadatav1.Recovery_RECOVERY_NONE
		if n.Recovering {
			state = metadatav1.Recovery_RECOVERY_RECOVERING
		}
		c.Recovery = &state
	}
	if !slices.Equal(n.ELR, p.ELR) {
		c.Elr = &metadatav1.PartitionChange_Nodes{Ids: n.ELR}
	}
	if !slices.Equal(n.Adding, p.Adding) {
		c.Adding = &metadatav1.PartitionChange_Nodes{Ids: n.Adding}
	}
	if !slices.Equal(n.Removing, p.Removing) {
		c.Removing = &metadatav1.PartitionChange_Nodes{Ids: n.Removing}
	}
	if n.Durable != p.Durable {
		c.Durable = &n.Durable
	}
	if n.Pinned != p.Pinned {
		c.Pinned = &n.Pinned
	}
	if n.Balancing != p.Balancing {
		c.Balancing = &n.Balancing
	}
	if n.Restoring != p.Restoring {
		c.Restoring = &n.Restoring
	}
	if n.Barrier != p.Barrier {
		c.Barrier = cmp.Or(n.Barrier.Message(), &metadatav1.ProducerBarrier{})
	}
	return &metadatav1.Record{Kind: &metadatav1.Record_PartitionChange{PartitionChange: c}}
}
