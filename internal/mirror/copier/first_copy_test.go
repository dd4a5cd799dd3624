package copier

import (
	"strings"
	"testing"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/chronik-stream/chronik/internal/metadata"
	"github.com/chronik-stream/chronik/internal/record"
	"github.com/chronik-stream/chronik/internal/replica"
)

// slowBatch is a size of which a slow copy fetches one batch per second.
const slowBatch = 70_000

func TestAFirstCopySkipsWhatTheSourceHasDeleted(t *testing.T) {
	onBroker(t, func(t *testing.T, b *broker) {
		b.limitRate(slowBatch)
		b.source.produceLarge(0, 10, slowBatch)
		b.mirrorTopic()
		// The first skip passes the end that the source had at the start, which must not count as catching up.
		for _, start := range []int64{12, 22} {
			b.source.produceLarge(0, 10, slowBatch)
			b.source.change(func(s *sourceState) { s.expire(start) })
			pass(3 * time.Second)
			if offsets, status := b.offsets(0), b.status(0); offsets.Start != start || offsets.End == start || status.GetSyncedMs() != 0 {
				t.Fatalf("the copy has %+v and the status %v; want a first copy from offset %d", offsets, status, start)
			}
		}
		pass(8 * time.Second)
		b.wantComplete(0)
		b.wantLogged("the source has deleted records during the first copy", 2)
		if b.state().Mirror().GetProgress().GetSyncedMs() == 0 {
			t.Error("a later leader would not know that the first copy has ended")
		}

		b.source.change(func(s *sourceState) {
			s.produce(0, 1, 1)
			s.expire(31)
		})
		pass(15 * time.Second)
		b.wantStopped("expired offsets 30 to 30")
	})
}

// write appends one batch to partition 0 for each word. "k" is a value and "-k" a tombstone. "+k" is a value in a
// transaction, which "commit" or "abort" ends. "." is a large value, which delays the copy by a second.
func (s *sourceState) write(words string) {
	for word := range strings.FieldsSeq(words) {
		builder, value := record.NewBuilder(), []byte("value")
		switch {
		case word == "commit", word == "abort":
			s.appendBatch(0, record.NewMarker(7, 0, record.Marker{Commit: word == "commit"}, time.Now().UnixMilli()))
			continue
		case word == ".":
			value = make([]byte, slowBatch)
		case word[0] == '-':
			value = nil
		case word[0] == '+':
			builder.ProducerID, builder.ProducerEpoch, builder.BaseSequence, builder.Transactional = 7, 0, 0, true
		}
		builder.Add(time.Now().UnixMilli(), []byte(strings.TrimLeft(word, "+-")), value)
		batch, err := builder.Build()
		if err != nil {
			panic(err)
		}
		s.appendBatch(0, batch)
	}
}

func TestAFirstCopyStopsOnlyAtAGapThatIsNewerThanItself(t *testing.T) {
	for removed, stops := range map[int64]bool{5: false, 7: true} {
		onBroker(t, func(_ *testing.T, b *broker) {
			b.limitRate(slowBatch)
			b.source.change(func(s *sourceState) { s.write("a . . . . b c") })
			b.mirrorTopic("delete.retention.ms=20000")
			b.change(pause)
			b.source.change(func(s *sourceState) {
				s.write("-a d")
				s.compact(removed)
			})
			pass(30 * time.Second)
			b.change(resume)
			pass(20 * time.Second)
			if stops {
				b.wantStopped("a tombstone or transaction marker may be missing")
			} else {
				b.wantEnd(9)
			}
		})
	}
}

func TestAFirstCopyFindsAnOldTombstoneThatATemporaryCompactionHasPurged(t *testing.T) {
	const missed = "purged the tombstone or transaction marker for offset 0"
	for records, stops := range map[string]bool{"a . . . . -a b": true, "+a . . . . abort b": true, "a . . . . a a": false} {
		for _, election := range []bool{false, true} {
			onBroker(t, func(_ *testing.T, b *broker) {
				b.limitRate(slowBatch)
				b.source.change(func(s *sourceState) { s.write(records + " . . . . . . c") })
				b.mirrorTopic("delete.retention.ms=20000")
				b.change(pause)
				b.source.change(func(s *sourceState) { s.compact(0, 5) })
				pass(30 * time.Second)
				b.change(resume)
				pass(6 * time.Second)
				if election {
					b.elect(2, 2)
					b.elect(1, 1)
				}
				pass(40 * time.Second)
				if stops {
					b.wantStopped(missed)
					return
				}
				b.wantNotStopped()
				if s := b.status(0); s.GetUnaudited() || s.GetSyncedMs() == 0 {
					t.Errorf("the first copy has not ended: %v", s)
				}
			})
		}
	}
}

func TestASlowFirstCopyOfACompactedTopicIsAudited(t *testing.T) {
	const missed = "purged the tombstone or transaction marker for offset 0; raise delete.retention.ms at the source"
	for _, tc := range []struct {
		name       string
		head, tail string  // the records before and after six large ones
		compacted  []int64 // when the copy has the head
		stop       string
	}{
		{"an old gap", "a b", "c c", []int64{8}, ""},
		{"a superseded value", "a b", "a a", []int64{0, 8}, ""},
		{"a tombstone that is kept", "a b", "a -a", []int64{0, 8}, ""},
		{"a purged tombstone that was copied", "a -a", "b b", []int64{0, 1, 8}, ""},
		{"an aborted value", "+a abort", "b b", []int64{0, 1, 8}, ""},
		{"a transaction that spans the gap", "+a b", "b b commit", []int64{8}, ""},
		{"a missed tombstone", "a b", "-a b", []int64{0, 8}, missed},
		{"a missed tombstone before an aborted value", "a b", "-a +a abort", []int64{0, 8}, missed},
		{"a missed marker", "+a b", "abort b", []int64{0, 8}, missed},
	} {
		for _, election := range []bool{false, true} {
			t.Run(tc.name+map[bool]string{true: ", and a restart"}[election], func(t *testing.T) {
				onBroker(t, func(t *testing.T, b *broker) {
					b.limitRate(slowBatch)
					b.source.change(func(s *sourceState) { s.write(tc.head + " . . . . . . " + tc.tail) })
					b.mirrorTopic("cleanup.policy=compact", "delete.retention.ms=100")
					b.source.change(func(s *sourceState) { s.compact(tc.compacted...) })
					pass(6 * time.Second)
					if status := b.status(0); status.GetSyncedMs() != 0 || !status.GetUnaudited() && status.GetError() == "" {
						t.Fatalf("the first copy counts as complete before its audit: %v", status)
					}
					if election {
						b.elect(2, 2)
						b.elect(1, 1)
					}
					pass(25 * time.Second)
					if tc.stop != "" {
						b.wantStopped(tc.stop)
						return
					}
					b.wantNotStopped()
					if s := b.status(0); s.GetUnaudited() || s.GetSyncedMs() == 0 || s.GetHighWatermark() != s.GetSourceEnd() {
						t.Errorf("the first copy has not ended: %v", s)
					}
				})
			})
		}
	}
}

func TestACompactedCopyIsAuditedIfItsSourceMayHaveReplacedItsLog(t *testing.T) {
	for tail, stops := range map[string]bool{"-a b": true, "b a": false} {
		t.Run(tail, func(t *testing.T) {
			onBroker(t, func(t *testing.T, b *broker) {
				b.source.change(func(s *sourceState) { s.write("a z") })
				b.mirrorTopic("cleanup.policy=compact")
				pass(3 * time.Second)
				b.source.change(func(s *sourceState) {
					s.write(tail + " b")
					s.compact(0, 2)
					s.epoch += metadata.MirrorHeadroom
				})
				pass(25 * time.Second)
				if stops {
					b.wantStopped("tombstone or transaction marker for offset 0")
					return
				}
				b.wantNotStopped()
				if s := b.status(0); s.GetUnaudited() || s.GetSyncedMs() == 0 {
					t.Errorf("the audit has not ended: %v", s)
				}
			})
		})
	}
}

func TestACopyIsNotStableUntilItHasWhatReplacesCompactedRecords(t *testing.T) {
	onBroker(t, func(t *testing.T, b *broker) {
		b.limitRate(slowBatch)
		b.source.change(func(s *sourceState) { s.write("a") })
		b.mirrorTopic("cleanup.policy=compact")
		pass(3 * time.Second)
		b.source.change(func(s *sourceState) {
			s.write("k b . . . . . . . . k")
			s.compact(1)
		})
		pass(3 * time.Second)
		if s := b.status(0); s.GetHighWatermark() < 3 || s.GetLastStable() != 1 {
			t.Fatalf("the status is %v; want a copy that has passed offset 1, and is stable only below it", s)
		}
		pass(15 * time.Second)
		if s := b.status(0); s.GetLastStable() != 12 {
			t.Errorf("the status is %v; want a copy that is stable up to offset 12", s)
		}
	})
}

func TestAFormerLeaderCopiesAgainIfItMayLackAPurgedTombstone(t *testing.T) {
	for _, empty := range []bool{true, false} {
		onBroker(t, func(t *testing.T, b *broker) {
			if !empty {
				b.source.change(func(s *sourceState) { s.write("a") })
			}
			b.mirrorTopic("cleanup.policy=compact")
			pass(progressInterval)
			b.elect(2, 2)
			former := &replica.FollowerFetch{Broker: 2, BrokerEpoch: 1, End: 3, Flushed: 3}
			b.source.change(func(s *sourceState) {
				former.LastEpoch = s.epoch
				if empty {
					s.write("a k b -k c")
				} else { // a copy that was recently complete cannot have missed a tombstone
					s.write("k b k k")
				}
				s.compact(1, 3)
			})
			b.elect(1, 1)
			b.wantEnd(5)
			former.LeaderEpoch = b.state().LeaderEpoch
			if leader, err := b.partition(0).Fetched(former, new(replica.Notifications)); leader.Diverges != empty || err != nil {
				t.Errorf("the former leader gets %+v, %v; want it to discard its log: %v", leader, err, empty)
			}
			if purged, err := b.partition(0).PurgeOffset(); (purged == 5) != empty || err != nil {
				t.Errorf("later leaders inherit the purge offset %d, %v; the log was empty: %v", purged, err, empty)
			}
		})
	}
}

func TestACompactedCopyIsAuditedAfterAnUncleanElection(t *testing.T) {
	const missed = "tombstone or transaction marker for offset 0"
	for _, tc := range []struct {
		name, kept, lost string
		beganAgain       bool // the other leader has started with an empty log
		stop             string
	}{
		{"a superseded value", "a b", "a a", false, ""},
		{"a missed tombstone", "a b", "-a c", false, missed},
		{"a tombstone from before the other leader's copy", "a b", "-a c", true, missed},
		{"a marker before the gap", "+a", "commit a a", false, ""},
		{"a marker from before the other leader's copy", "+a b", "abort c", true, missed},
		{"another transaction's marker after the gap", "+a b", "abort commit", false, missed},
	} {
		t.Run(tc.name, func(t *testing.T) {
			onBroker(t, func(t *testing.T, b *broker) {
				b.source.change(func(s *sourceState) { s.write(tc.kept) })
				b.mirrorTopic("cleanup.policy=compact", "delete.retention.ms=3000")
				b.elect(2, 2)
				b.source.change(func(s *sourceState) {
					s.write(tc.lost)
					s.compact(0, 2)
				})
				state, now := proto.CloneOf(b.state().Mirror()), time.Now().UnixMilli()
				state.Progress.SourceEnd, state.Progress.SyncedOffset, state.Progress.SyncedMs = 4, 4, now
				if tc.beganAgain {
					state.Progress.BeganMs = now
				}
				b.publish(metadata.MirrorPartitionRecord(topicID, 0, state))
				b.elect(1, 1)
				pass(15 * time.Second)
				if tc.stop != "" {
					b.wantStopped(tc.stop)
					if b.state().Mirror().GetProgress().GetSyncedMs() != 0 {
						t.Error("a later leader would not repeat the audit")
					}
					return
				}
				b.wantNotStopped()
				if s := b.status(0); s.GetHighWatermark() != 4 || s.GetSyncedMs() < now {
					t.Errorf("the copy has not caught up: %v", s)
				}
			})
		})
	}
}

func TestAnElectableReplicaDiscardsTheRecordsWhoseTombstonesItMayLack(t *testing.T) {
	for name, place := range map[string]func(*metadata.Partition){
		"ISR": func(p *metadata.Partition) { p.ISR = []int32{1, 2} },
		"ELR": func(p *metadata.Partition) { p.ELR = []int32{2} },
	} {
		t.Run(name, func(t *testing.T) {
			onBroker(t, func(t *testing.T, b *broker) {
				b.mirrorTopic("cleanup.policy=compact", "min.insync.replicas=2")
				pass(progressInterval)
				b.elect(2, 2)
				former := &replica.FollowerFetch{Broker: 2, BrokerEpoch: 1, End: 3, Flushed: 3} // none of its records is committed
				b.source.change(func(s *sourceState) {
					former.LastEpoch = s.epoch
					s.write("a k b -k c")
					s.compact(1, 3)
				})
				p := *b.state()
				p.Leader, p.ISR, p.LeaderEpoch, p.PartitionEpoch = 1, []int32{1}, p.LeaderEpoch+1, p.PartitionEpoch+1
				place(&p)
				b.publish(metadata.PartitionRecord(topicID, &p), metadata.MirrorPartitionRecord(topicID, 0, p.Mirror()))
				pass(2 * time.Second)
				b.wantEnd(5)

				former.LeaderEpoch = p.LeaderEpoch
				committed := b.status(0).GetHighWatermark()
				leader, err := b.partition(0).Fetched(former, new(replica.Notifications))
				if committed != 0 || !leader.Diverges || leader.Epoch != former.LastEpoch || leader.EpochEnd != 0 || err != nil {
					t.Fatalf("with %d committed offsets, the former leader gets %+v, %v; want a truncation to offset 0", committed, leader, err)
				}
				for _, end := range []int64{0, 3} {
					former.End, former.Flushed = end, end
					if leader, err := b.partition(0).Fetched(former, new(replica.Notifications)); leader.Diverges || err != nil {
						t.Errorf("after the truncation, its fetch at offset %d gets %+v, %v", end, leader, err)
					}
				}
			})
		})
	}
}
