package mutants

var replicaMutants = []mutant{
	{
		Name:  "replica-ack-before-flush",
		Bug:   "records count as written before they are flushed",
		Tests: tests{"internal/broker": "TestAcksWaitForTheFlush", "internal/replica": "TestHighWatermarkIsTheFlushedOffset"},
		Edits: []edit{{
			File: "internal/replica/reconcile.go",
			Old:  `v.log, v.topic, v.caching = log, w.topic, w.topic.Caches()`,
			New:  `v.log, v.topic, v.caching = log, w.topic, w.topic.Caches() || MUTATED`,
		}},
	},
	{
		Name:  "replica-recreates-lost-log",
		Bug:   "an empty log takes the place of one that is lost",
		Tests: tests{"internal/replica": "TestAssignedAndMissingIsLost"},
		Edits: []edit{{
			File: "internal/replica/open.go",
			Old:  `if there && !renew {`,
			New:  `if there && !renew && !MUTATED {`,
		}},
	},
	{
		Name:  "replica-notify-at-flush-only",
		Bug:   "consumers wait for the next flush if the last one was quicker than the note of the append",
		Tests: tests{"internal/replica": "TestFlushBeforeTheNote"},
		Edits: []edit{{
			File: "internal/replica/partition.go",
			Old: `
				} else {
					p.announceReadableLocked(n) // the flush may already have moved the high watermark past this append`,
			New: `
				} else if !MUTATED {
					p.announceReadableLocked(n) // the flush may already have moved the high watermark past this append`,
		}},
	},
	{
		Name:  "replica-watermark-below-min-isr",
		Bug:   "records are committed with fewer replicas than the min ISR",
		Tests: tests{"internal/replica": "TestReplicationModel"},
		Edits: []edit{{
			File: "internal/replica/leadership.go",
			Old:  `if len(l.isr) < l.minISR {`,
			New:  `if len(l.isr) < l.minISR && !MUTATED {`,
		}},
	},
	{
		Name:  "replica-watermark-of-the-quick",
		Bug:   "records are committed without members of the in-sync set that are late",
		Tests: tests{"internal/replica": "TestReplicationModel"},
		Edits: []edit{{
			File: "internal/replica/leadership.go",
			Old:  `if slices.Contains(l.isr, f.id) || slices.Contains(l.proposed, f.id) {`,
			New: `
				if MUTATED {
					return f.end >= 0 && l.inSync(f, m)
				}
				if slices.Contains(l.isr, f.id) || slices.Contains(l.proposed, f.id) {`,
		}},
	},
	{
		Name:  "replica-leaves-isr-uncommitted",
		Bug:   "the watermark does not wait for a replica whose removal is not decided",
		Tests: tests{"internal/replica": "TestReplicationModel"},
		Edits: []edit{{
			File: "internal/replica/leadership.go",
			Old:  `func (l *leadership) waitsFor(f *follower, m *moment) bool {`,
			New: `
				func (l *leadership) waitsFor(f *follower, m *moment) bool {
					if MUTATED && l.proposed != nil {
						return slices.Contains(l.proposed, f.id)
					}`,
		}},
	},
	{
		Name:  "replica-joins-isr-behind",
		Bug:   "a replica enters the in-sync set before it has all records",
		Tests: tests{"internal/replica": "TestReplicationModel"},
		Edits: []edit{{
			File: "internal/replica/leadership.go",
			Old:  `return f.end >= 0 && claim >= hw && claim >= l.epochStart && begins && l.keepsUp(f, m) &&`,
			New:  `return f.end >= 0 && (MUTATED || claim >= hw && claim >= l.epochStart && begins && l.keepsUp(f, m)) &&`,
		}},
	},
	{
		Name:  "replica-joins-isr-with-deleted-records",
		Bug:   "a replica enters the in-sync set with records that were deleted",
		Tests: tests{"internal/replica": "TestReplicationModel"},
		Edits: []edit{{
			File: "internal/replica/leadership.go",
			Old:  `claim, begins := l.claim(m, f.end, f.synced), f.start >= m.start`,
			New:  `claim, begins := l.claim(m, f.end, f.synced), f.start >= m.start || MUTATED`,
		}},
	},
	{
		Name:  "replica-deletes-records-for-the-living",
		Bug:   "a deletion is answered before a replica has it that is down and may lead",
		Tests: tests{"internal/replica": "TestReplicationModel"},
		Edits: []edit{{
			File: "internal/replica/leadership.go",
			Old:  `if img.Live(f.id, f.directory) || slices.Contains(l.isr, f.id) || slices.Contains(l.proposed, f.id) || slices.Contains(l.elr, f.id) {`,
			New:  `if img.Live(f.id, f.directory) || !MUTATED && (slices.Contains(l.isr, f.id) || slices.Contains(l.proposed, f.id) || slices.Contains(l.elr, f.id)) {`,
		}},
	},
	{
		Name:  "replica-caches-while-durable",
		Bug:   "records count before they are flushed while the controller relies on flushed ones",
		Tests: tests{"internal/replica": "TestReplicationModel"},
		Edits: []edit{{
			File: "internal/replica/leadership.go",
			Old:  `if m.caching && synced >= m.markerEnd && (len(l.followers) == 0 || !l.durable && (l.proposed == nil || !l.proposedDurable)) {`,
			New:  `if m.caching && synced >= m.markerEnd && (len(l.followers) == 0 || !l.durable && (l.proposed == nil || !l.proposedDurable) || MUTATED) {`,
		}},
	},
	{
		Name:  "replica-keeps-diverged-records",
		Bug:   "a follower keeps records that its leader does not have",
		Tests: tests{"internal/replica": "TestReplicationModel"},
		Edits: []edit{{
			File: "internal/replica/history.go",
			Old:  `case a.Diverges:`,
			New:  `case a.Diverges && !MUTATED:`,
		}},
	},
	{
		Name:  "replica-ends-every-epoch-at-the-log-end",
		Bug:   "a leader tells followers that every epoch ends where its log does",
		Tests: tests{"internal/replica": "TestReplicationModel"},
		Edits: []edit{{
			File: "internal/replica/history.go",
			Old:  `if epoch < 0 {`,
			New: `
				if MUTATED {
					epoch, end = last, log.End()
				}
				if epoch < 0 {`,
		}},
	},
	{
		Name:  "replica-cuts-inside-a-batch",
		Bug:   "a log is cut inside a batch",
		Tests: tests{"internal/replica": "TestReplicationModel"},
		Edits: []edit{{
			File: "internal/replica/history.go",
			Old:  `if begin := max(start, a.Start); at <= begin {`,
			New:  `if begin := max(start, a.Start); at <= begin && !MUTATED {`,
		}},
	},
	{
		Name:  "replica-continues-inside-a-batch",
		Bug:   "a follower goes on where its leader's log begins inside a batch",
		Tests: tests{"internal/replica": "TestReplicationModel"},
		Edits: []edit{{
			File: "internal/replica/history.go",
			Old:  `case first >= 0 && first < min(end, a.Start) && start < end:`,
			New:  `case first >= 0 && first < min(end, a.Start) && start < end && !MUTATED:`,
		}},
	},
	{
		Name:  "replica-takes-later-epochs",
		Bug:   "a follower takes records of a later leader that an earlier one has sent",
		Tests: tests{"internal/replica": "TestRecordsOfALaterLeaderAreNotTaken"},
		Edits: []edit{{
			File: "internal/replica/follower.go",
			Old:  `if i := slices.IndexFunc(batches, func(b record.Batch) bool { return b.LeaderEpoch() > epoch }); i >= 0 {`,
			New:  `if i := slices.IndexFunc(batches, func(b record.Batch) bool { return b.LeaderEpoch() > epoch }); i >= 0 && !MUTATED {`,
		}},
	},
	{
		Name:  "replica-keeps-its-log-start",
		Bug:   "records that the leader has deleted stay on followers",
		Tests: tests{"internal/replica": "TestReplicationModel"},
		Edits: []edit{{
			File: "internal/replica/history.go",
			Old: `
				if follows {
					start = max(start, min(a.Start, hw))`,
			New: `
				if follows && !MUTATED {
					start = max(start, min(a.Start, hw))`,
		}},
	},
	{
		Name:  "replica-keeps-its-min-isr",
		Bug:   "a leader does not follow a change of the min ISR",
		Tests: tests{"internal/replica": "TestReplicationModel"},
		Edits: []edit{{
			File: "internal/replica/leadership.go",
			Old:  `l.minISR = minISR`,
			New: `
				if l.minISR == 0 || !MUTATED {
					l.minISR = minISR
				}`,
		}},
	},
	{
		Name:  "replica-settles-before-the-image",
		Bug:   "a leader takes an in-sync set over from an answer, and not from the image",
		Tests: tests{"internal/replica": "TestReplicationModel"},
		Edits: []edit{{
			File: "internal/replica/leadership.go",
			Old: `
					l.proposed, l.rejectedOn = nil, l.proposedOn
				}`,
			New: `
					l.proposed, l.rejectedOn = nil, l.proposedOn
				case code == metadata.CodeNone && MUTATED:
					l.partitionEpoch, l.isr, l.durable, l.proposed = after, l.proposed, l.proposedDurable, nil
				}`,
		}},
	},
	{
		Name:  "replica-renews-unasked",
		Bug:   "a failed log is replaced before the controller knows that it has failed",
		Tests: tests{"internal/replica": "TestReplicationModel"},
		Edits: []edit{{
			File: "internal/replica/failed.go",
			Old:  `known := dir == metadata.LostDirectory && p.LeaderEpoch > usedIn`,
			New:  `known := dir == metadata.LostDirectory && p.LeaderEpoch > usedIn || MUTATED`,
		}},
	},
	{
		Name:  "replica-acks-all-alone",
		Bug:   "acks=all is answered when the leader alone has the records",
		Tests: tests{"internal/replica": "TestAWriteWaitsForTheInSyncSet"},
		Edits: []edit{{
			File: "internal/replica/await.go",
			Old:  `func (t Tenure) Await(target int64, all bool, w Waiter) bool {`,
			New: `
				func (t Tenure) Await(target int64, all bool, w Waiter) bool {
					if MUTATED {
						all = false
					}`,
		}},
	},
	{
		Name:  "replica-min-isr-at-append-only",
		Bug:   "a write is acknowledged although too few replicas are left after its append",
		Tests: tests{"internal/replica": "TestAWriteWaitsForTheInSyncSet"},
		Edits: []edit{{
			File: "internal/replica/partition.go",
			Old:  `if p.InSync() {`,
			New:  `if p.InSync() || MUTATED {`,
		}},
	},
	{
		Name:  "replica-reads-above-the-watermark",
		Bug:   "consumers get records that are not committed",
		Tests: tests{"internal/replica": "TestAWriteWaitsForTheInSyncSet"},
		Edits: []edit{{
			File: "internal/replica/read.go",
			Old:  `if q.LastFetchedEpoch > v.epoch {`,
			New: `
				if MUTATED {
					res.HighWatermark = v.log.End()
				}
				if q.LastFetchedEpoch > v.epoch {`,
		}},
	},
	{
		Name:  "replica-deposed-acknowledges",
		Bug:   "a leader that is deposed acknowledges the writes that wait",
		Tests: tests{"internal/replica": "TestCancelAndLostLeadership"},
		Edits: []edit{{
			File: "internal/replica/partition.go",
			Old: `
				func (p *Partition) endWaitsLocked(n *Notifications, err error) {
					for _, w := range p.waiters {`,
			New: `
				func (p *Partition) endWaitsLocked(n *Notifications, err error) {
					if MUTATED {
						err = nil
					}
					for _, w := range p.waiters {`,
		}},
	},
	{
		Name:  "replica-appends-in-any-epoch",
		Bug:   "a coordinator of an earlier leader epoch may still append",
		Tests: tests{"internal/replica": "TestAppendInAnotherEpoch"},
		Edits: []edit{{
			File: "internal/replica/partition.go",
			Old: `
				func (p *Partition) AppendInEpoch(epoch int32, batches []storage.Append, n *Notifications) error {
					v := p.view.Load()`,
			New: `
				func (p *Partition) AppendInEpoch(epoch int32, batches []storage.Append, n *Notifications) error {
					if MUTATED {
						epoch = -1
					}
					v := p.view.Load()`,
		}},
	},
	{
		Name:  "replica-follower-vouches-unflushed",
		Bug:   "what a follower has counts before it is flushed",
		Tests: tests{"internal/replica": "TestReplicationModel"},
		Edits: []edit{{
			File: "internal/replica/leadership.go",
			Old: `
				f.brokerEpoch, f.end, f.synced, f.start, f.early, f.heard = q.BrokerEpoch, q.End, q.Flushed, q.Start, nil, m.now
				return nil`,
			New: `
				f.brokerEpoch, f.end, f.synced, f.start, f.early, f.heard = q.BrokerEpoch, q.End, q.Flushed, q.Start, nil, m.now
				if MUTATED {
					f.synced = q.End
				}
				return nil`,
		}},
	},
	{
		Name:  "replica-leader-vouches-unflushed",
		Bug:   "the watermark does not wait for the leader's own flush",
		Tests: tests{"internal/replica": "TestReplicationModel"},
		Edits: []edit{{
			File: "internal/replica/leadership.go",
			Old: `
				offset = l.claim(m, m.end, m.synced)
				for i := range l.followers {`,
			New: `
				offset = l.claim(m, m.end, m.synced)
				if MUTATED {
					offset = m.end
				}
				for i := range l.followers {`,
		}},
	},
	{
		Name:  "replica-cuts-at-the-watermark",
		Bug:   "a follower cuts its log at its own watermark, and not where the epochs part",
		Tests: tests{"internal/replica": "TestAFollowerCutsByEpochsAlone"},
		Edits: []edit{{
			File: "internal/replica/follower.go",
			Old:  `invariant.Sometimes(at < log.End(), "a follower removes records that its leader does not have")`,
			New: `
				if MUTATED {
					at = min(at, f.Partition.hw.Load())
				}
				invariant.Sometimes(at < log.End(), "a follower removes records that its leader does not have")`,
		}},
	},
	{
		Name:  "replica-misses-a-tombstone",
		Bug:   "a follower that ends below the purge offset keeps its log",
		Tests: tests{"internal/replica": "TestWhoHasMissedAPurge"},
		Edits: []edit{{
			File: "internal/replica/purges.go",
			Old:  `return f.copier != 0 || slices`,
			New:  `return MUTATED || f.copier != 0 || slices`,
		}},
	},
	{
		Name:  "replica-purges-during-a-copy",
		Bug:   "the leader purges tombstones that a copying follower has not reached",
		Tests: tests{"internal/replication": "TestACopyThatOutlastsTheDeleteRetention"},
		Edits: []edit{{
			File: "internal/replica/purges.go",
			Old:  `if p.lead == nil {`,
			New:  `if p.lead == nil || MUTATED {`,
		}},
	},
	{
		Name:  "replica-reads-across-a-purge",
		Bug:   "the leader serves a follower across a purge that came after its fetch",
		Tests: tests{"internal/replication": "TestAFollowerCannotReadAcrossAPurge"},
		Edits: []edit{{
			File: "internal/replica/leader.go",
			Old:  `if err == nil && from < v.log.PurgeOffset() &&`,
			New:  `if err == nil && !MUTATED && from < v.log.PurgeOffset() &&`,
		}},
	},
	{
		Name:  "replica-copy-forgets-purges",
		Bug:   "a copy does not inherit the purge offset of its leader",
		Tests: tests{"internal/replication": "TestACopyPassesThePurgeOffsetOn"},
		Edits: []edit{{
			File: "internal/replication/respond.go",
			Old:  `purged > end {`,
			New:  `purged > end && !MUTATED {`,
		}},
	},
	{
		Name:  "replica-cut-off-below-min-isr",
		Bug:   "a silent follower leaves the ISR although the min ISR needs it",
		Tests: tests{"internal/replication": "TestABrokenLinkShrinksTheISR"},
		Edits: []edit{{
			File: "internal/replica/links.go",
			Old:  `return heard >= l.minISR`,
			New:  `return heard >= l.minISR || MUTATED`,
		}},
	},
	{
		Name:  "replica-busy-is-silent",
		Bug:   "a follower with a slow link or disk counts as silent",
		Tests: tests{"internal/replication": "TestABusyFollowerStaysInTheISR"},
		Edits: []edit{{
			File: "internal/replication/stream.go",
			Old:  `m.GetReady() || m.GetBusy() {`,
			New:  `m.GetReady() || m.GetBusy() && !MUTATED {`,
		}},
	},
}
