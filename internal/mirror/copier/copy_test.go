package copier

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/chronik-stream/chronik/internal/metadata"
	"github.com/chronik-stream/chronik/internal/mirror"
	"github.com/chronik-stream/chronik/internal/record"
	clusterv1 "github.com/chronik-stream/chronik/proto/cluster/v1"
)

func TestBatchesAreCopiedUnchangedByAConsumer(t *testing.T) {
	for name, id := range map[string]metadata.ID{"with topic IDs": {7}, "without topic IDs": {}} {
		t.Run(name, func(t *testing.T) {
			onBroker(t, func(t *testing.T, b *broker) {
				b.source.change(func(s *sourceState) { s.topicID = id })
				b.source.produce(0, 3, 1)
				b.mirrorTopic()
				b.source.produce(0, 2)
				b.source.produce(1, 5)
				pass(time.Second)
				b.wantComplete(0)
				b.wantComplete(1)
				if s := b.status(0); s.GetSourceEnd() != 6 || s.GetHighWatermark() != 6 || s.GetLastEpoch() != 5 {
					t.Errorf("got the status %v, want offset 6 in epoch 5 on both sides", s)
				}
				// A replica would need CLUSTER_ACTION, and read_committed would stall at an open transaction.
				for _, f := range b.source.takeFetches() {
					if f.ReplicaID != -1 || f.IsolationLevel != 0 || f.Topics[0].Partitions[0].CurrentLeaderEpoch != 5 {
						t.Fatalf("got %+v, want the fetch of a read_uncommitted consumer in leader epoch 5", f)
					}
				}
			})
		})
	}
}

func TestTheLogStartFollowsTheSource(t *testing.T) {
	onBroker(t, func(t *testing.T, b *broker) {
		b.source.produce(0, 3, 3, 3)
		b.source.change(func(s *sourceState) { s.expire(3) })
		b.mirrorTopic()
		b.wantComplete(0)
		if start := b.offsets(0).Start; start != 3 {
			t.Errorf("a new copy starts at offset %d, want 3", start)
		}

		b.source.change(func(s *sourceState) { s.expire(6) })
		pass(5 * time.Second)
		if start := b.offsets(0).Start; start != 6 {
			t.Errorf("the copy starts at offset %d, want 6", start)
		}
	})
}

func TestABadResponseIsRepeatedAndDelaysNoOtherPartition(t *testing.T) {
	type result = kmsg.FetchResponseTopicPartition
	for _, tc := range []struct {
		name   string
		tamper func(*result)
		want   string
	}{
		{"a log start beyond the copy", func(r *result) { r.LogStartOffset = 7 }, "corrupt"},
		{"a negative high watermark", func(r *result) { r.HighWatermark = -1 }, "corrupt"},
		{"a wrong checksum beside a new log start", func(r *result) {
			if len(r.RecordBatches) > 0 && record.Batch(r.RecordBatches).BaseOffset() == 6 {
				r.RecordBatches[len(r.RecordBatches)-1]++
				r.LogStartOffset = 3
			}
		}, "make another replica the partition's leader"},
		{"an omitted partition", func(r *result) { r.Partition = 9 }, "omits the partition"},
		{"another leader", func(r *result) { r.ErrorCode = kerr.NotLeaderForPartition.Code }, "NOT_LEADER"},
		{"a failed remote read", func(r *result) {
			if len(r.RecordBatches) > 0 && record.Batch(r.RecordBatches).BaseOffset() == 6 {
				r.ErrorCode, r.RecordBatches = kerr.UnknownServerError.Code, nil
			}
		}, "cannot read offset 6"},
		{"no permission", func(r *result) { r.ErrorCode = kerr.TopicAuthorizationFailed.Code }, "grant the mirror's user READ"},
	} {
		t.Run(tc.name, func(t *testing.T) {
			mirroring(t, func(t *testing.T, b *broker) {
				b.source.change(func(s *sourceState) {
					s.tamper = tc.tamper
					s.produce(0, 1)
					s.produce(1, 1)
				})
				pass(15 * time.Second)
				b.wantError(tc.want)
				b.wantNotStopped()
				b.wantComplete(1)
				if offsets := b.offsets(0); offsets.Start != 0 || offsets.End != 6 {
					t.Fatalf("the copy has changed: %+v", offsets)
				}

				b.source.change(func(s *sourceState) { s.tamper = nil })
				pass(5 * time.Second)
				b.wantComplete(0)
			})
		})
	}
}

func TestAStalledPartitionIsReportedAndGivesWay(t *testing.T) {
	mirroring(t, func(t *testing.T, b *broker) {
		b.source.change(func(s *sourceState) {
			s.stalls = 6
			s.produce(0, 1)
		})
		pass(5 * time.Second)
		if got := b.status(0).GetError(); got != "" {
			t.Fatalf("a download is reported as %q", got)
		}
		fetched := b.status(0).GetFetchedMs()
		pass(10 * time.Second)
		for range 60 { // the error also lasts while other partitions fill the responses
			b.wantError("remote.fetch.max.wait.ms")
			b.source.produceLarge(1, 1, smallestFetch)
			pass(250 * time.Millisecond)
		}
		pass(time.Second)
		b.wantComplete(1)
		b.wantNotStopped()
		b.wantLogged("cannot mirror partitions", 1)
		if b.status(0).GetFetchedMs() != fetched {
			t.Fatal("an empty response counts as a successful fetch, so the cluster stays healthy")
		}
		if !mirror.Verified(b.status(0)) {
			t.Fatal("the group offsets in the copied records are no longer stored")
		}

		b.source.change(func(s *sourceState) { s.stalls = 0 })
		pass(longestRetry)
		b.wantComplete(0)
	})
}

func TestAThrottledFetchIsNoError(t *testing.T) {
	mirroring(t, func(_ *testing.T, b *broker) {
		b.source.change(func(s *sourceState) { s.throttled = 30 })
		pass(2 * time.Second)
		b.wantComplete(0)
		b.source.produce(0, 1)
		pass(2 * time.Second)
		b.wantComplete(0)
	})
}

func TestAThrottledFetchShrinksUntilTheQuotaAdmitsIt(t *testing.T) {
	mirroring(t, func(t *testing.T, b *broker) {
		b.source.change(func(s *sourceState) { s.admits = 30_000 })
		b.source.produceLarge(0, 100, 5000)
		pass(10 * time.Second)
		b.wantComplete(0)

		b.source.change(func(s *sourceState) { s.admits = 0 })
		b.source.produceLarge(0, 200, 20_000)
		pass(2 * time.Second)
		b.wantComplete(0)
		if !slices.ContainsFunc(b.source.takeFetches(), func(f *kmsg.FetchRequest) bool { return f.MaxBytes > 256<<10 }) {
			t.Error("the fetches do not grow again without the quota")
		}
	})
}

func TestALeaderThatPrefersAFollowerIsStillRead(t *testing.T) {
	mirroring(t, func(_ *testing.T, b *broker) {
		b.source.change(func(s *sourceState) {
			s.redirects = true
			s.produce(0, 1)
		})
		pass(2 * time.Second)
		b.wantComplete(0)
	})
}

func TestAHungBrokerCostsSeconds(t *testing.T) {
	for _, election := range []time.Duration{time.Second, 9 * time.Second, 12 * time.Second} {
		t.Run(fmt.Sprint("an election after ", election), func(t *testing.T) {
			onBroker(t, func(_ *testing.T, b *broker) {
				b.source.change(func(s *sourceState) { s.brokers = 2 })
				b.source.produce(0, 3)
				b.mirrorTopic()
				b.source.change(func(s *sourceState) { s.hung = true })
				pass(election)
				b.source.change(func(s *sourceState) {
					s.leader, s.epoch = 2, s.epoch+1
					s.produce(0, 1)
				})
				pass(9 * time.Second)
				b.wantComplete(0)
			})
		})
	}
}

func TestACopyLeavesADeposedLeaderThatStillResponds(t *testing.T) {
	onBroker(t, func(_ *testing.T, b *broker) {
		b.source.change(func(s *sourceState) { s.brokers = 2 })
		b.source.produce(0, 3)
		b.mirrorTopic()
		pass(time.Minute)
		b.source.change(func(s *sourceState) {
			s.stale = new(*s)
			s.leader, s.epoch = 2, s.epoch+1
			s.produce(0, 1)
		})
		pass(80 * leaderCheckInterval) // each request goes to a random broker
		b.wantComplete(0)
	})
}

func TestTheLocalEpochStaysAboveTheCopiedOnes(t *testing.T) {
	for name, above := range map[string]int32{"the same epoch": 0, "a higher epoch": 500} {
		t.Run(name, func(t *testing.T) {
			mirroring(t, func(t *testing.T, b *broker) {
				epoch := b.state().LeaderEpoch + above
				b.source.change(func(s *sourceState) {
					s.produce(0, 1)
					s.epoch = epoch
					s.produce(0, 1)
				})
				pass(3 * time.Second)
				b.wantComplete(0)
				if local := b.state().LeaderEpoch; local <= epoch {
					t.Errorf("the leader epoch is %d, but the log has records of epoch %d", local, epoch)
				}
			})
		})
	}
}

func TestAGapStopsATopicOnlyAfterALongLag(t *testing.T) {
	for _, tc := range []struct {
		name, policy string
		lag          time.Duration
		changed      map[string]string // at the source, during the lag
		stops        bool
	}{
		{"within delete.retention.ms", "compact", 10 * time.Second, nil, false},
		{"beyond delete.retention.ms", "compact", 30 * time.Second, nil, true},
		{"after a temporary compaction", "delete", 30 * time.Second, nil, true},
		{"after a recent temporary compaction", "delete", 10 * time.Second, nil, false},
		{"beyond a lowered delete.retention.ms", "compact", 10 * time.Second, map[string]string{deleteRetention: "1000"}, true},
		{"within a raised delete.retention.ms", "compact", 30 * time.Second, map[string]string{deleteRetention: "60000"}, false},
		{"after compaction was enabled", "delete", 30 * time.Second, map[string]string{cleanupPolicy: "compact"}, true},
	} {
		t.Run(tc.name, func(t *testing.T) {
			onBroker(t, func(_ *testing.T, b *broker) {
				b.source.produce(0, 3)
				b.mirrorTopic("cleanup.policy="+tc.policy, "delete.retention.ms=20000")
				b.change(pause)
				pass(tc.lag)
				b.source.change(func(s *sourceState) {
					maps.Copy(s.configs, tc.changed)
					s.logs[0].end += 2
					s.produce(0, 1)
				})
				b.change(resume)
				pass(15 * time.Second)
				if tc.stops {
					b.wantStopped("a tombstone or transaction marker may be missing")
					b.wantEnd(3)
				} else {
					b.wantNotStopped()
					b.wantEnd(6)
				}
			})
		})
	}
}

func TestAWrongBaseOffsetIsNoGap(t *testing.T) {
	for name, tc := range map[string]struct {
		size         int // a response has one batch of 40 kB, or two of 30 kB
		right, wrong int64
	}{
		"lower":                 {40_000, 2, 0},
		"higher":                {40_000, 2, 6},
		"higher, after a batch": {30_000, 3, 7},
	} {
		t.Run(name, func(t *testing.T) {
			onBroker(t, func(_ *testing.T, b *broker) {
				b.source.produce(0, 1, 1)
				b.mirrorTopic()
				b.limitRate(4 * smallestFetch)
				b.change(pause)
				pass(time.Second)
				b.source.produceLarge(0, 8, tc.size)
				b.source.change(func(s *sourceState) {
					s.logs[0].cuts = true
					s.logs[0].batches[tc.right].SetBaseOffset(tc.wrong)
				})
				b.change(resume)
				pass(15 * time.Second)
				b.wantEnd(2)
				b.wantError("the source sent corrupt records")

				b.source.change(func(s *sourceState) {
					s.logs[0].batches[tc.right].SetBaseOffset(tc.right)
					s.compact(4, 6)
				})
				pass(15 * time.Second)
				b.wantEnd(10)
			})
		})
	}
}

func TestPartitionsShareTheFetchesThatConfirmTheirGaps(t *testing.T) {
	for name, corrupt := range map[string]bool{"intact": false, "wrong offset": true} {
		t.Run(name, func(t *testing.T) {
			onBroker(t, func(t *testing.T, b *broker) {
				b.source.produce(0, 1, 1)
				b.source.produce(1, 1, 1)
				b.mirrorTopic()
				b.wantEnd(2)
				b.source.takeFetches()
				b.source.change(func(s *sourceState) {
					for i := range s.logs {
						s.produce(int32(i), 1, 1)
						s.logs[i].cuts = true
						if corrupt && i == 0 {
							s.logs[i].batches[2].SetBaseOffset(0)
						} else {
							s.logs[i].batches = slices.Delete(s.logs[i].batches, 2, 3)
						}
					}
				})
				pass(15 * time.Second)
				b.wantComplete(1)
				if corrupt {
					b.wantEnd(2)
					b.wantError("the source sent corrupt records")
					return
				}
				b.wantComplete(0)
				for _, req := range b.source.takeFetches() {
					if asked := req.Topics[0].Partitions; len(asked) < 2 {
						t.Errorf("a fetch requests only %+v", asked)
					}
				}
			})
		})
	}
}

func TestAnEmptyBatchThatTheSourceSkipsIsAGap(t *testing.T) {
	onBroker(t, func(_ *testing.T, b *broker) {
		b.source.produce(0, 2)
		b.mirrorTopic()
		b.wantEnd(2)
		b.source.change(func(s *sourceState) {
			s.logs[0].skipsEmpty = true
			s.appendBatch(0, record.Empty(2, 4, s.epoch))
			s.produce(0, 1)
		})
		pass(time.Second)
		b.wantEnd(6)
	})
}

func TestARepairAtTheSourceDoesNotStopALaggingTopic(t *testing.T) {
	for _, before := range []int{0, 1} { // the records between the copy and the lost range
		onBroker(t, func(_ *testing.T, b *broker) {
			b.source.produce(0, 2)
			b.mirrorTopic("delete.retention.ms=20000")
			b.change(pause)
			pass(30 * time.Second)
			b.source.change(func(s *sourceState) {
				s.logs[0].skipsEmpty = true
				for range before {
					s.produce(0, 1)
				}
				s.appendBatch(0, record.Empty(s.logs[0].end, s.logs[0].end+2, s.epoch))
				s.produce(0, 1)
			})
			b.change(resume)
			pass(15 * time.Second)
			b.wantNotStopped()
			b.wantEnd(int64(6 + before))
		})
	}
}

func TestAGapInOnlyOneResponseIsNotCopied(t *testing.T) {
	onBroker(t, func(_ *testing.T, b *broker) {
		b.source.produceLarge(0, 6, 40_000)
		b.source.change(func(s *sourceState) {
			s.tamper = func(r *kmsg.FetchResponseTopicPartition) {
				record.Batch(r.RecordBatches).SetBaseOffset(2)
				s.tamper = nil
			}
		})
		b.mirrorTopic()
		pass(5 * time.Second)
		b.wantComplete(0)
	})
}

func TestAResponseWithoutRoomForAPartitionKeepsItsError(t *testing.T) {
	onBroker(t, func(_ *testing.T, b *broker) {
		b.source.produceLarge(0, 1, 70_000)
		b.source.change(func(s *sourceState) { s.logs[0].batches[0][record.SizePrefix-1] = 1 })
		b.mirrorTopic()
		b.limitRate(4 * smallestFetch)
		b.source.produceLarge(1, 100, 70_000)
		pass(20 * time.Second)
		b.wantStopped("message format 1")
	})
}

func TestAResponseWithoutRoomForAPartitionKeepsTheReadErrorOfTheSource(t *testing.T) {
	for _, failure := range []*kerr.Error{kerr.CorruptMessage, kerr.KafkaStorageError, kerr.UnknownServerError} {
		t.Run(failure.Message, func(t *testing.T) {
			onBroker(t, func(_ *testing.T, b *broker) {
				b.source.produceLarge(0, 1, 70_000)
				b.source.change(func(s *sourceState) {
					s.tamper = func(r *kmsg.FetchResponseTopicPartition) {
						if len(r.RecordBatches) > 0 {
							r.RecordBatches, r.ErrorCode = nil, failure.Code
						}
					}
				})
				b.mirrorTopic()
				b.limitRate(4 * smallestFetch)
				b.source.produceLarge(1, 100, 70_000)
				pass(15 * time.Second)
				b.wantError(failure.Message)
				b.wantLogged("cannot mirror partitions", 1)

				b.source.change(func(s *sourceState) { s.tamper = nil })
				pass(2 * longestRetry)
				b.wantComplete(0)
			})
		})
	}
}

func TestAPausedCopyFetchesAtMostOneBatch(t *testing.T) {
	mirroring(t, func(t *testing.T, b *broker) {
		const batchBytes = 1000
		dir := b.replicas.Directories().All()[0]
		dir.LimitCopies(0, 1<<20, mirror.NoRoomError{Node: 1, Reserve: 1 << 20})
		b.source.produceLarge(0, 20, batchBytes)
		pass(time.Minute)
		b.source.takeFetches()
		b.source.change(func(s *sourceState) {
			s.tamper = func(r *kmsg.FetchResponseTopicPartition) {
				if len(r.RecordBatches) > 2*batchBytes {
					t.Errorf("a fetch has %d bytes that cannot be appended", len(r.RecordBatches))
				}
				r.RecordBatches = nil // as if another partition had come first
			}
		})
		const retries = 3
		pass(retries * longestRetry)
		fetches := 0
		for _, f := range b.source.takeFetches() {
			if slices.ContainsFunc(f.Topics[0].Partitions, func(p kmsg.FetchRequestTopicPartition) bool { return p.Partition == 0 }) {
				fetches++
			}
		}
		if fetches == 0 || fetches > retries {
			t.Errorf("the paused partition was fetched %d times, want 1 to %d", fetches, retries)
		}
		b.wantError("the copy is paused")

		b.source.change(func(s *sourceState) { s.tamper = nil })
		dir.LimitCopies(1<<30, 1<<20, nil)
		pass(15 * time.Second)
		b.wantComplete(0)
	})
}

func TestShortPausesOfACopyRepeatFewBatches(t *testing.T) {
	mirroring(t, func(t *testing.T, b *broker) {
		const pauses, batchBytes = 6, 70_000
		dir, noRoom := b.replicas.Directories().All()[0], mirror.NoRoomError{Node: 1}
		dir.LimitCopies(0, 0, noRoom)
		before := [2]int64{b.offsets(0).End, b.offsets(1).End}
		b.source.produceLarge(0, pauses, batchBytes)
		b.source.produceLarge(1, pauses, batchBytes)
		pass(time.Second)
		b.source.takeFetches()
		for range pauses {
			dir.LimitCopies(batchBytes, 0, noRoom) // admits one batch
			pass(time.Second)
		}
		if fetches := len(b.source.takeFetches()); fetches > 3*pauses {
			t.Errorf("%d batches took %d fetches", pauses, fetches)
		}
		for index, end := range before {
			if copied := b.offsets(int32(index)).End - end; copied != pauses/2 {
				t.Errorf("partition %d has copied %d of the %d batches", index, copied, pauses)
			}
		}
		b.wantLogged("cannot mirror partitions", 0)
		pass(time.Minute)
		b.wantLogged("cannot mirror partitions", 1)
	})
}

// produceLarge appends batches of one record of a size.
func (f *fakeSource) produceLarge(index int32, batches, size int) {
	f.change(func(s *sourceState) {
		for range batches {
			s.append(index, record.NewBuilder(), 1, size)
		}
	})
}

func (b *broker) limitRate(bytesPerSecond int64) {
	b.t.Helper()
	b.do(&clusterv1.Command{Kind: &clusterv1.Command_PutMirror{PutMirror: &clusterv1.PutMirror{
		Mirror: &clusterv1.Mirror{Name: mirrorName, MaxBytesPerSecond: bytesPerSecond},
	}}})
}

func TestPartitionsShareTheRateLimit(t *testing.T) {
	onBroker(t, func(t *testing.T, b *broker) {
		b.limitRate(100_000)
		b.mirrorTopic()
		// Each batch exceeds the limits of a fetch, so only the first partition of a request gets one.
		b.source.produceLarge(0, 10, 100_000)
		b.source.produceLarge(1, 10, 100_000)
		pass(10 * time.Second)
		for index := range int32(2) {
			if end := b.offsets(index).End; end < 4 || end > 6 {
				t.Errorf("partition %d has %d batches after ten seconds, want about 5", index, end)
			}
		}

		b.limitRate(0)
		b.wantComplete(0)
		b.wantComplete(1)
	})
}

func TestTheLeaderStays16MiBAheadOfItsFollowersAtMost(t *testing.T) {
	mirroring(t, func(t *testing.T, b *broker) {
		b.elect(1, 1, 2)
		b.source.produceLarge(0, 5, 4<<20)
		b.source.produce(1, 1)
		pass(2 * time.Second)
		b.wantEnd(6 + 4)
		b.wantComplete(1)

		// The followers may wait for disk space, which only a new log start frees.
		b.source.change(func(s *sourceState) {
			s.expire(6)
			s.produce(0, 1)
		})
		pass(longestRetry + time.Second)
		b.wantEnd(6 + 4)
		if s := b.status(0); s.GetLogStart() != 6 || s.GetSourceEnd() != 6+6 {
			t.Errorf("the waiting leader does not follow the source's offsets: %v", s)
		}

		b.elect(1, 1)
		b.wantEnd(6 + 6)
	})
}

func TestAPausedFollowerReportsTheCause(t *testing.T) {
	mirroring(t, func(t *testing.T, b *broker) {
		b.elect(2, 2)
		if problems := b.manager.Problems(); len(problems) != 0 {
			t.Errorf("a follower with space reports %+v", problems)
		}
		b.replicas.Directories().All()[0].LimitCopies(0, 0, mirror.NoRoomError{Node: 1})
		problems := b.manager.Problems()
		if len(problems) != 1 || problems[0].Partition != 0 || !strings.Contains(problems[0].Message, "mirror.disk.reserve.bytes") {
			t.Errorf("a paused follower reports %+v", problems)
		}
	})
}

func TestTheWindowOpensWithTheHighWatermark(t *testing.T) {
	var w window
	w.add(10, 8<<20)
	w.add(20, 8<<20)
	if !w.full(9) {
		t.Error("the window is open with 16 MiB uncommitted")
	}
	if w.full(10) {
		t.Error("the window is full with 8 MiB uncommitted")
	}
}

func TestAFetchGrowsWithItsResponsesAndShrinksWhenIdle(t *testing.T) {
	mirroring(t, func(t *testing.T, b *broker) {
		b.source.produceLarge(0, 60, 50_000)
		pass(10 * time.Second)
		b.wantComplete(0)
		var largest int32
		for _, f := range b.source.takeFetches() {
			largest = max(largest, f.MaxBytes)
		}
		if idle := b.memory.Used(); largest <= 1<<20 || largest > 8<<20 || idle != 64<<10 {
			t.Errorf("the largest fetch has %d bytes, and an idle one reserves %d; want 1 to 8 MiB, and 64 KiB", largest, idle)
		}
	})
}

func TestManyWorkersLeaveMemoryToTheLocalClients(t *testing.T) {
	mirroring(t, func(t *testing.T, b *broker) {
		const workers = 256
		b.manager.busy.Add(workers - 1)
		b.source.produceLarge(0, 1, 400_000)
		b.source.produceLarge(1, 1, 400_000)
		pass(2 * time.Second)
		b.source.restart(func(*sourceState) {}) // the comparison fetches both batches again
		pass(5 * time.Second)
		b.wantComplete(0)
		b.wantComplete(1)
		for _, f := range b.source.takeFetches() {
			if total := workers * int64(f.MaxBytes); total > b.memory.Limit()/2 {
				t.Fatalf("all workers would reserve %d of %d bytes", total, b.memory.Limit())
			}
		}
	})
}

func TestOnlyALastingChangeOfTheLeaderIsAnError(t *testing.T) {
	mirroring(t, func(t *testing.T, b *broker) {
		b.source.change(func(s *sourceState) {
			s.tamper = func(p *kmsg.FetchResponseTopicPartition) { p.ErrorCode = kerr.NotLeaderForPartition.Code }
		})
		pass(errorPatience / 2)
		if s := b.status(0); s.GetError() != "" || mirror.Verified(s) {
			t.Errorf("got the status %v, want neither an error nor a verified log", s)
		}
		pass(errorPatience)
		b.wantError("NOT_LEADER")
	})
}
