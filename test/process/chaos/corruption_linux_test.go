//go:build chaos

package chaos

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/chronik-stream/chronik/internal/record"
	"github.com/chronik-stream/chronik/test/harness/proctest"
)

// crcAt is the position of the CRC in a batch. The CRC covers all bytes that follow it.
const crcAt = 17

// victim is the only node whose logs are corrupted, so that every record keeps an intact copy.
func (m *machines) victim() *proctest.Node { return m.Nodes[0] }

// corrupt flips a bit in each partition of a topic while the victim is down. It returns the number of flips.
func (m *machines) corrupt(t *testing.T, rng *rand.Rand, events *timeline, topic string) (flips int) {
	t.Helper()
	defer m.supervise(t)
	dirs, err := filepath.Glob(filepath.Join(m.victim().DataDir, topic+"-[0-9]"))
	if err != nil {
		t.Fatal(err)
	}
	for _, dir := range dirs {
		name := filepath.Join(filepath.Base(dir), "00000000000000000000.log")
		segment, _ := os.ReadFile(filepath.Join(m.victim().DataDir, name)) // a reassignment may have removed it
		// The newer half may not be flushed on the other nodes yet.
		positions, unrepaired := m.replicatedBytes(rng, name, segment[:len(segment)/2])
		events.add("host %d: %s has %d replicated batches, and unrepaired ones at the bytes %v", m.Host(m.victim()), name, len(positions), unrepaired)
		if len(positions) == 0 {
			continue
		}
		at := positions[rng.IntN(len(positions))]
		f, err := os.OpenFile(filepath.Join(m.victim().DataDir, name), os.O_WRONLY|os.O_SYNC, 0)
		if err != nil {
			t.Fatal(err)
		}
		_, err = f.WriteAt([]byte{segment[at] ^ 1<<rng.IntN(8)}, int64(at))
		if err = errors.Join(err, f.Close()); err != nil {
			t.Fatal(err)
		}
		events.add("host %d: flipped a bit in byte %d of %s", m.Host(m.victim()), at, name)
		flips++
	}
	return flips
}

// replicatedBytes returns a random position in each batch of the victim's segment that another node has too. It also
// returns where the batches start that are still corrupt, because a follower repairs them only when they are read.
func (m *machines) replicatedBytes(rng *rand.Rand, name string, segment []byte) (positions, unrepaired []int) {
	var copies [][]byte
	for _, n := range m.Nodes[1:] {
		theirs, _ := os.ReadFile(filepath.Join(n.DataDir, name)) // the node may have no replica
		copies = append(copies, theirs)
	}
	for b, rest, err := record.Next(segment); err == nil; b, rest, err = record.Next(rest) {
		end := len(segment) - len(rest)
		switch {
		case b.Check() != nil:
			unrepaired = append(unrepaired, end-len(b))
		case slices.ContainsFunc(copies, func(c []byte) bool { return len(c) >= end && bytes.HasSuffix(c[:end], b) }):
			positions = append(positions, end-1-rng.IntN(len(b)-crcAt))
		}
	}
	return positions, unrepaired
}

// slowDiskProbation is how long the controller keeps leadership from a node whose disk was slow.
const slowDiskProbation = 5 * time.Minute

var repairedRanges = regexp.MustCompile(`(?m)^chronik_log_repaired_ranges_total [1-9].*`)

// corruptAndRepair corrupts a topic of a healthy cluster, and requires a repair. The victim becomes the leader and
// serves the whole topic, because only the weekly scrub reads the log of a follower.
func (m *machines) corruptAndRepair(t *testing.T, rng *rand.Rand, events *timeline, topic string) {
	t.Helper()
	if err := m.victim().Stop(); err != nil { // after a kill, the write-ahead log could restore the bytes
		t.Fatal(err)
	}
	if m.corrupt(t, rng, events, topic) == 0 {
		t.Fatalf("%s has no batch to corrupt", topic)
	}
	ready(t, m.Cluster)
	m.inSync(t, events)
	ctx, cancel := context.WithTimeout(t.Context(), slowDiskProbation+settleTime)
	defer cancel()
	var previous error
	for err := m.readFromVictim(ctx, topic); err != nil; err = m.readFromVictim(ctx, topic) {
		if ctx.Err() != nil {
			t.Fatalf("read the corrupted topic: %v; before that: %v\n%s", err, previous, m.state())
		}
		previous = err
		time.Sleep(100 * time.Millisecond)
	}
	metrics, err := m.victim().Metrics(ctx)
	if !repairedRanges.MatchString(metrics) {
		t.Fatalf("the node has served a corrupted topic without a repair (%v)", err)
	}
	events.add("host %d: %s", m.Host(m.victim()), repairedRanges.FindString(metrics))
}

// readFromVictim elects the victim, which must be the preferred leader, and reads a topic to its end.
func (m *machines) readFromVictim(ctx context.Context, topic string) error {
	k := m.client(nil, kgo.KeepControlRecords())
	defer k.Close()
	admin := kadm.NewClient(k)
	elections, err := admin.ElectLeaders(ctx, kadm.ElectPreferredReplica, nil)
	if err != nil {
		return fmt.Errorf("elect the preferred leaders: %w", err)
	}
	topics, err := admin.ListTopics(ctx, topic)
	if err != nil {
		return err
	}
	partitions := topics[topic].Partitions.Sorted()
	if slices.ContainsFunc(partitions, func(p kadm.PartitionDetail) bool { return int(p.Leader) != m.victim().ID }) {
		return fmt.Errorf("another node leads: %+v; elections: %+v", partitions, elections[topic])
	}
	ends, err := admin.ListEndOffsets(ctx, topic)
	if err = errors.Join(err, ends.Error()); err != nil {
		return err
	}
	k.AddConsumeTopics(topic)
	for unread := ends[topic]; len(unread) > 0; {
		fetches := k.PollFetches(ctx)
		if err := fetches.Err(); err != nil {
			return err
		}
		for r := range fetches.RecordsAll() {
			if r.Offset+1 >= unread[r.Partition].Offset {
				delete(unread, r.Partition)
			}
		}
	}
	return nil
}
