package copier

import (
	"bytes"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/chronik-stream/chronik/internal/metadata"
	"github.com/chronik-stream/chronik/internal/mirror"
	"github.com/chronik-stream/chronik/internal/record"
)

// replaceTail replaces the offsets from 3 on with other records, and adds more.
func replaceTail(s *sourceState) {
	s.truncate(3)
	s.produce(0, 3, 3)
}

func TestALossStopsTheTopicAndKeepsTheCopy(t *testing.T) {
	const truncated = "truncated or replaced copied records below offset 6"
	for _, tc := range []struct {
		name   string
		loss   func(*sourceState)
		reason string
	}{
		{"a shorter log", func(s *sourceState) { s.truncate(3) }, truncated},
		{"a restored log that has grown back in the same epoch", replaceTail, truncated},
		{"an unclean election", func(s *sourceState) {
			s.epoch++
			replaceTail(s)
		}, truncated},
		{"an unclean election that only the epochs reveal", func(s *sourceState) {
			s.epoch++
			s.truncate(3)
			s.produce(0, 1)
			s.logs[0].end = 6 // compacted away
			s.produce(0, 1)
		}, truncated},
		{"records that expired before they were copied", func(s *sourceState) {
			s.produce(0, 3, 3)
			s.expire(9)
		}, "expired offsets 6 to 8"},
		{"a deleted topic", func(s *sourceState) { s.topicErr = kerr.UnknownTopicOrPartition.Code }, "deleted the topic"},
		{"a recreated topic", func(s *sourceState) {
			s.topicID = metadata.ID{8}
			s.produce(0, 1)
		}, "recreated the topic"},
		{"another cluster", func(s *sourceState) {
			s.cluster = "staging"
			s.produce(0, 1)
		}, `cluster ID "staging" instead of "primary"`},
	} {
		t.Run(tc.name, func(t *testing.T) {
			mirroring(t, func(t *testing.T, b *broker) {
				before := b.log(0)
				b.source.restart(tc.loss)
				pass(9 * time.Second)
				b.wantNotStopped()
				pass(6 * time.Second)
				b.wantStopped(tc.reason)
				if !bytes.Equal(b.log(0), before) {
					t.Errorf("the copy has changed: %+v", b.offsets(0))
				}

				b.source.takeFetches()
				pass(5 * time.Second)
				if fetches := b.source.takeFetches(); len(fetches) > 0 {
					t.Errorf("the stopped topic is fetched %d more times", len(fetches))
				}
			})
		})
	}
}

func TestTheComparisonWaitsForTheLastBatch(t *testing.T) {
	for name, highWatermark := range map[string]int64{"above the high watermark": 3, "in a slow object store": 9} {
		for outcome, replaced := range map[string]bool{"replaced": true, "intact": false} {
			t.Run(outcome+" "+name, func(t *testing.T) {
				mirroring(t, func(_ *testing.T, b *broker) {
					b.source.restart(func(s *sourceState) {
						if replaced {
							replaceTail(s)
						}
						s.produce(0, 3)
						s.tamper = func(r *kmsg.FetchResponseTopicPartition) { r.RecordBatches, r.HighWatermark = nil, highWatermark }
					})
					pass(15 * time.Second)
					b.wantNotStopped()
					b.wantError("does not return the last copied batch")

					b.source.change(func(s *sourceState) { s.tamper = nil })
					pass(20 * time.Second)
					if replaced {
						b.wantEnd(6)
						b.wantStopped("truncated or replaced")
					} else {
						b.wantComplete(0)
					}
				})
			})
		}
	}
}

func TestAnIntactSourceIsFollowed(t *testing.T) {
	for name, event := range map[string]func(*sourceState){
		"a restart":                  func(*sourceState) {},
		"an election":                func(s *sourceState) { s.epoch++ },
		"all copied records expired": func(s *sourceState) { s.expire(6) },
	} {
		t.Run(name, func(t *testing.T) {
			mirroring(t, func(_ *testing.T, b *broker) {
				b.source.restart(func(s *sourceState) {
					event(s)
					s.produce(0, 1)
				})
				pass(5 * time.Second)
				b.wantComplete(0)
			})
		})
	}
}

func TestAnOutageIsNoLoss(t *testing.T) {
	for _, tc := range []struct {
		name   string
		outage func(*sourceState)
		want   string
	}{
		{"an unreachable source", func(s *sourceState) { s.down = true }, "check that the source is running"},
		{"no leader", func(s *sourceState) { s.topicErr = kerr.LeaderNotAvailable.Code }, "LEADER_NOT_AVAILABLE"},
		{"a deposed leader with a shorter log", func(s *sourceState) {
			s.epoch, s.logs[0] = 4, sourceLog{}
		}, `stale metadata, or it was restored from a backup or by 'kafka undo'; if this lasts, follow "Stalled topics"`},
	} {
		t.Run(tc.name, func(t *testing.T) {
			mirroring(t, func(_ *testing.T, b *broker) {
				var intact sourceState
				b.source.restart(func(s *sourceState) {
					intact = *s
					tc.outage(s)
				})
				pass(30 * time.Second)
				b.wantNotStopped()
				b.wantError(tc.want)

				b.source.restart(func(s *sourceState) { *s = intact })
				b.source.produce(0, 1)
				pass(10 * time.Second)
				b.wantComplete(0)
			})
		})
	}
}

func TestALossMustLastTenSecondsWithoutInterruption(t *testing.T) {
	for name, between := range map[string]int16{"a success": 0, "another error": kerr.LeaderNotAvailable.Code} {
		t.Run(name, func(t *testing.T) {
			mirroring(t, func(_ *testing.T, b *broker) {
				for _, code := range []int16{kerr.UnknownTopicOrPartition.Code, between, kerr.UnknownTopicOrPartition.Code} {
					b.source.change(func(s *sourceState) { s.topicErr = code })
					pass(8 * time.Second)
				}
				b.wantNotStopped()
			})
		})
	}
}

func TestAStoppedTopicResumesOnlyOnRequest(t *testing.T) {
	mirroring(t, func(_ *testing.T, b *broker) {
		b.source.restart(func(s *sourceState) { s.cluster = "staging" })
		pass(15 * time.Second)
		b.source.restart(func(s *sourceState) { s.cluster = sourceCluster })
		b.source.produce(0, 1)
		pass(10 * time.Second)
		b.wantStopped("cluster ID")
		b.wantEnd(6)

		b.change(resume, topicName)
		b.wantComplete(0)
	})
}

func TestAReconnectWithoutAnErrorIsNotTrusted(t *testing.T) {
	mirroring(t, func(_ *testing.T, b *broker) {
		// While the next fetch waits for memory, the client closes its idle connections.
		b.memory.Force(b.memory.Limit())
		pass(2 * time.Minute)
		b.source.change(replaceTail)
		b.memory.Give(b.memory.Limit())
		pass(15 * time.Second)
		b.wantEnd(6)
		b.wantStopped("truncated or replaced")
	})
}

func TestARecreatedTopicIsRecognizedWithoutTopicIDs(t *testing.T) {
	onBroker(t, func(_ *testing.T, b *broker) {
		b.source.change(func(s *sourceState) { s.topicID = metadata.ID{} })
		b.source.produce(0, 3)
		b.mirrorTopic()
		b.source.change(func(s *sourceState) {
			s.epoch, s.logs[0] = 0, sourceLog{}
			s.produce(0, 3, 3)
		})
		pass(15 * time.Second)
		b.wantStopped("recreated the topic")
		b.wantEnd(3)
	})
}

// Kafka 2.8 has topic IDs, but a fetch cannot name them.
func TestARecreatedTopicIsRecognizedAfterAFetchByName(t *testing.T) {
	onBroker(t, func(_ *testing.T, b *broker) {
		b.source.change(func(s *sourceState) { s.fetchVersion = 12 })
		b.source.produce(0, 3)
		b.mirrorTopic()
		b.source.change(func(s *sourceState) {
			s.topicID, s.logs[0] = metadata.ID{8}, sourceLog{}
			s.produce(0, 3, 3)
		})
		pass(15 * time.Second)
		b.wantEnd(3)
		b.wantStopped("recreated the topic")
	})
}

func TestALargerBatchCannotHideBehindAnotherPartition(t *testing.T) {
	onBroker(t, func(t *testing.T, b *broker) {
		b.source.produce(0, 3)
		b.source.produce(1, 3)
		b.mirrorTopic()
		b.source.restart(func(s *sourceState) {
			for index := range int32(2) {
				s.logs[index] = sourceLog{}
				s.append(index, record.NewBuilder(), 3, 1000)
				s.produce(index, 1)
			}
		})
		pass(5 * time.Second)
		b.wantEnd(3)
		if end := b.offsets(1).End; end != 3 {
			t.Errorf("partition 1 ends at offset %d, want 3", end)
		}
	})
}

func TestAnEmptyCopyDoesNotSkipRecordsThatItHasMissed(t *testing.T) {
	onBroker(t, func(t *testing.T, b *broker) {
		b.mirrorTopic()
		b.source.change(func(s *sourceState) {
			s.produce(0, 3, 3)
			s.expire(3)
		})
		pass(15 * time.Second)
		b.wantStopped("expired offsets 0 to 2")
		b.wantEnd(0)
		if end := b.status(0).GetSourceEnd(); end < 3 {
			t.Errorf("the lag omits the expired records: the source ends at offset %d", end)
		}
	})
}

// The group offsets of a verified partition are copied, and would refer to the source's new records.
func TestAResumedCopyIsUnverifiedUntilItIsCompared(t *testing.T) {
	for _, topics := range [][]string{nil, {topicName}} {
		mirroring(t, func(t *testing.T, b *broker) {
			b.change(pause, topics...)
			b.source.restart(func(s *sourceState) { s.hung = true })
			b.change(resume, topics...)
			if s := b.status(0); mirror.Verified(s) {
				t.Errorf("the copy counts as verified before the source has responded: %v", s)
			}
			b.source.restart(func(s *sourceState) { s.hung = false })
			pass(10 * time.Second)
			if s := b.status(0); !mirror.Verified(s) {
				t.Errorf("the copy is still unverified: %v", s)
			}
		})
	}
}

func TestACompactedSourceLacksTheLastCopiedEpoch(t *testing.T) {
	for name, step := range map[string]int32{"its batches are compacted": 1, "a former leader has returned": -1} {
		t.Run(name, func(t *testing.T) {
			onBroker(t, func(_ *testing.T, b *broker) {
				b.source.change(func(s *sourceState) {
					s.write("a")
					s.epoch++
					s.write("k")
				})
				b.mirrorTopic("cleanup.policy=compact")
				b.source.restart(func(s *sourceState) {
					s.compact(1)
					s.epoch += step
					s.write("k")
					s.epoch += 2
				})
				pass(15 * time.Second)
				if step < 0 {
					b.wantStopped("truncated or replaced copied records below offset 2")
				} else {
					b.wantEnd(3)
				}
			})
		})
	}
}

func TestACopyContinuesAfterAWaitForTheRateThatOutlastsItsConnection(t *testing.T) {
	onBroker(t, func(_ *testing.T, b *broker) {
		b.limitRate(10_000)
		b.mirrorTopic()
		b.source.produceLarge(0, 2, 900_000)
		pass(4 * time.Minute)
		b.wantEnd(2)
	})
}

func TestOnlyANewConnectionForFetchesRequiresAComparison(t *testing.T) {
	mirroring(t, func(t *testing.T, b *broker) {
		pass(time.Second)
		b.source.takeFetches()
		shared, err := b.manager.o.Sources.Client(mirrorName)
		b.must(err)
		other, err := shared.Dedicated()
		b.must(err)
		defer other.Close()
		_, err = other.Broker(1).Request(t.Context(), newFetchRequest(0).FetchRequest)
		b.must(err)
		pass(2 * time.Minute)
		for _, f := range b.source.takeFetches() {
			for _, topic := range f.Topics {
				if offset := topic.Partitions[0].FetchOffset; offset == 5 {
					t.Fatal("the last batch was downloaded again")
				}
			}
		}
	})
}
