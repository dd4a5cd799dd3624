package replication

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/chronik-stream/chronik/internal/metadata"
	"github.com/chronik-stream/chronik/internal/record"
	"github.com/chronik-stream/chronik/internal/replica"
	"github.com/chronik-stream/chronik/internal/storage"
)

// accounts is a compacted topic with one partition, in which the key "closed" gets deleted.
type accounts struct {
	*brokers
	id metadata.ID
}

func newAccounts(b *brokers) *accounts {
	a := &accounts{b, b.topic("accounts", map[string]string{
		"cleanup.policy": "compact", "delete.retention.ms": "1000", "segment.ms": "200", "min.cleanable.dirty.ratio": "0",
		"leader.replication.throttled.replicas": "*", "min.insync.replicas": "1",
	})}
	a.put("closed", []byte("1"))
	a.put("open", []byte("1"))
	return a
}

func (a *accounts) put(key string, value []byte) {
	a.t.Helper()
	build := record.NewBuilder()
	build.Add(a.clock.NowMillis(), []byte(key), value)
	a.append(build)
}

func (a *accounts) append(build *record.Builder) {
	a.t.Helper()
	batch, err := build.Build()
	a.must(err)
	leader := a.partition(a.leaderOf(a.id), "accounts")
	n, appends := new(replica.Notifications), []storage.Append{{Batch: batch}}
	if build.Transactional && !build.Control {
		appends[0].Rules.Guard, err = leader.Guard(build.ProducerID, build.ProducerEpoch, build.BaseSequence)
		a.must(err)
	}
	a.must(leader.AppendLeader(appends, n))
	a.must(appends[0].Err)
	n.Send()
	synctest.Wait()
}

// age lets every cleaner run several times, with more than delete.retention.ms between the passes.
func (a *accounts) age() {
	for range 4 {
		a.clock.Add(2 * time.Second)
		a.put("busy", []byte("1"))
		time.Sleep(20 * time.Second)
	}
}

// state returns the keys that a replica's log ends up with, and its tombstones and markers.
func (a *accounts) state(id int32) (keys, deletions string) {
	a.t.Helper()
	live, deleted := map[string]bool{}, []string{}
	for _, batch := range a.batches(id, "accounts") {
		for r, err := range batch.Records(1 << 22) {
			a.must(err)
			switch {
			case batch.IsControl():
				deleted = append(deleted, "marker")
			case r.Value == nil:
				delete(live, string(r.Key))
				deleted = append(deleted, string(r.Key))
			default:
				live[string(r.Key)] = true
			}
		}
	}
	return strings.Join(slices.Sorted(maps.Keys(live)), ","), strings.Join(deleted, ",")
}

func (a *accounts) wantPurged(id int32) {
	a.t.Helper()
	if _, deletions := a.state(id); deletions != "" {
		a.t.Fatalf("broker %d has not purged: %s", id, deletions)
	}
}

// wantRecopies waits for the ISR, then checks the keys of a replica and how often it has discarded its log.
func (a *accounts) wantRecopies(id int32, recopies float64, keys string) {
	a.t.Helper()
	a.untilInSync(a.id)
	if got, _ := a.state(id); got != keys {
		a.t.Errorf("broker %d has the keys %s, want %s", id, got, keys)
	}
	if got := a.metric(id, "chronik_replica_logs_recopied_total"); got != recopies {
		a.t.Errorf("broker %d copied the log again %v times, want %v", id, got, recopies)
	}
}

func TestAReplicaThatMissedATombstoneCopiesTheLogAgain(t *testing.T) {
	for name, meanwhile := range map[string]func(a *accounts){
		"same leader":   func(*accounts) {},
		"leader change": func(a *accounts) { a.lead(a.id, 2) },
		"leader restart": func(a *accounts) {
			a.start(1, a.kill(1))
			time.Sleep(5 * time.Second)
			a.lead(a.id, 1)
		},
	} {
		t.Run(name, func(t *testing.T) {
			threeBrokers(t, func(t *testing.T, b *brokers) {
				a := newAccounts(b)
				disk := b.kill(3)
				a.put("closed", nil)
				a.age()
				a.wantPurged(1)
				a.wantPurged(2)
				meanwhile(a)
				b.start(3, disk)
				a.wantRecopies(3, 1, "busy,open")
			})
		})
	}
}

func TestAReplicaThatMissedAMarkerCopiesTheLogAgain(t *testing.T) {
	threeBrokers(t, func(t *testing.T, b *brokers) {
		a := newAccounts(b)
		data, abort := record.NewBuilder(), record.NewBuilder()
		data.ProducerID, data.ProducerEpoch, data.BaseSequence, data.Transactional = 7, 0, 0, true
		data.Add(1, []byte("aborted"), []byte("1"))
		abort.ProducerID, abort.ProducerEpoch, abort.Transactional, abort.Control = 7, 0, true, true
		abort.Add(1, []byte{0, 0, 0, 0}, []byte{0, 0, 0, 0, 0, 1})
		a.append(data)
		disk := b.kill(3)
		a.append(abort)
		a.age()
		a.wantPurged(1)
		b.start(3, disk)
		a.wantRecopies(3, 1, "busy,closed,open")
	})
}

func TestAReplicaThatCompactedForLostRecordsCopiesTheLogAgain(t *testing.T) {
	for name, value := range map[string][]byte{"replaced": []byte("2"), "deleted": nil} {
		t.Run(name, func(t *testing.T) {
			threeBrokers(t, func(t *testing.T, b *brokers) {
				a := newAccounts(b)
				disk2, disk3 := b.kill(2), b.kill(3)
				a.put("closed", value)
				a.age()
				disk1 := b.kill(1)
				b.start(2, disk2)
				b.electUncleanly(a.id, 2)
				b.start(1, disk1)
				b.start(3, disk3)
				a.wantRecopies(1, 1, "closed,open")
				a.wantRecopies(3, 0, "closed,open")
			})
		})
	}
}

// Compaction alone is no reason to copy the log again, and neither is a purge that the replica has seen.
func TestAReplicaThatMissedNoTombstoneKeepsItsLog(t *testing.T) {
	threeBrokers(t, func(t *testing.T, b *brokers) {
		a := newAccounts(b)
		a.put("closed", nil)
		disk := b.kill(3)
		a.age()
		a.wantPurged(1)
		b.start(3, disk)
		a.wantRecopies(3, 0, "busy,open")
	})
}

func TestTheLeaderKeepsTombstonesForALiveReplica(t *testing.T) {
	threeBrokers(t, func(t *testing.T, b *brokers) {
		a := newAccounts(b)
		b.disconnectFor(3)
		a.put("closed", nil)
		a.age()
		if _, deletions := a.state(1); deletions != "closed" {
			t.Errorf("the leader has the tombstones %q, want closed", deletions)
		}
		b.rejoin(3)
		a.wantRecopies(3, 0, "busy,open")
		a.age()
		a.wantPurged(1)
	})
}

// A replica that was copied from a leader lacks the same tombstones, although its own cleaner never ran.
func TestACopyPassesThePurgeOffsetOn(t *testing.T) {
	threeBrokers(t, func(t *testing.T, b *brokers) {
		a := newAccounts(b)
		disk2, disk3 := b.kill(2), b.kill(3)
		a.put("closed", nil)
		a.age()
		a.wantPurged(1)
		b.start(2, disk2)
		time.Sleep(2 * time.Second)
		b.lead(a.id, 2)
		b.start(3, disk3)
		a.wantRecopies(3, 1, "busy,open")
	})
}

// A slow copy has read a value, and then the key is deleted.
func TestACopyThatOutlastsTheDeleteRetention(t *testing.T) {
	for name, leader := range map[string]int32{"same leader": 1, "leader change": 2} {
		t.Run(name, func(t *testing.T) {
			threeBrokers(t, func(t *testing.T, b *brokers) {
				a := newAccounts(b)
				disk := b.kill(3)
				for i := range 6 {
					a.put(fmt.Sprint("k", i), make([]byte, 900<<10))
				}
				a.put("early", nil)
				a.age()
				a.wantPurged(1)
				b.start(3, disk)
				time.Sleep(5 * time.Second)
				if keys, _ := a.state(3); !strings.Contains(keys, "closed") || strings.Contains(keys, "k5") {
					t.Fatalf("the copy is not under way: %s", keys)
				}
				a.put("closed", nil)
				a.age()
				a.wantPurged(2)
				if leader != 1 {
					b.lead(a.id, leader)
				}
				a.wantRecopies(3, float64(leader), "busy,k0,k1,k2,k3,k4,k5,open")
			}, func(b *brokers) { b.leaderRate = 30 << 10 })
		})
	}
}

// The cleaner can purge between a follower's fetch and the read that serves it.
func TestAFollowerCannotReadAcrossAPurge(t *testing.T) {
	threeBrokers(t, func(t *testing.T, b *brokers) {
		a := newAccounts(b)
		b.kill(3)
		a.put("closed", nil)
		a.age()
		p := b.partition(1, "accounts")
		_, epoch := p.LeaderEpoch()
		for from, allowed := range map[int64]bool{2: false, 3: true} {
			s, err := p.ReadFollower(3, epoch, from, 1<<20, true)
			if s.Release(); (err == nil) != allowed {
				t.Errorf("a read from offset %d returned %v; the tombstone was at offset 2", from, err)
			}
		}
	})
}
