package sim

import (
	"bytes"
	"errors"
	"fmt"
	"hash/maphash"
	"slices"
	"syscall"
	"testing"
	"time"

	"github.com/chronik-stream/chronik/internal/metadata"
	"github.com/chronik-stream/chronik/internal/node"
	"github.com/chronik-stream/chronik/internal/record"
	"github.com/chronik-stream/chronik/internal/replica"
	"github.com/chronik-stream/chronik/internal/storage"
	"github.com/chronik-stream/chronik/internal/testutil/testcluster"
	clusterv1 "github.com/chronik-stream/chronik/proto/cluster/v1"
)

// replicas compares the logs and the high watermarks of all replicas with each other, and with what they were before. Each sample may be taken while
// other goroutines run, so what is compared is read in an order in which it can only be too cautious.
type replicas struct {
	c     *testcluster.Cluster
	lossy func(topic string) bool // the topic may have lost records that were acknowledged
	seed  maphash.Seed
	parts map[partition]*partitionSeen
	buf   []byte

	corrupted map[partition][]int64 // see plan

	checked int // batches
}

// partitionSeen is what is known of a partition.
type partitionSeen struct {
	name string
	// truncatedIn is the leader epoch of the last failback, which voids all that was seen before.
	truncatedIn int32
	// batches are those that any replica had, by leader epoch and base offset. Only one broker writes in an epoch, so there is one content for each.
	batches map[batchKey]batchSeen
	// committed are the batches below a high watermark, by their base offsets.
	committed map[int64]batchSeen
	// watermarks are the highest ones of the leaders, by leader epoch.
	watermarks map[int32]int64
	at         map[*node.Node]*replicaSeen
}

type batchKey struct {
	epoch int32
	base  int64
}

type batchSeen struct {
	next int64
	hash uint64
	by   string
}

// replicaSeen is what one process had at the last sample.
type replicaSeen struct {
	scanned   int64 // the log was read up to here
	epochs    storage.Epoch
	above     []aboveSeen // batches that were read and are not below the watermark
	leads     int32       // in which epoch, -1 if it does not
	hw        int64
	small     int // samples in a row in which the ISR was smaller than the min ISR, by the same image
	partition int64
}

type aboveSeen struct {
	batchKey
	batchSeen
}

func newReplicas(c *testcluster.Cluster, lossy func(string) bool) *replicas {
	return &replicas{c: c, lossy: lossy, seed: maphash.MakeSeed(), parts: map[partition]*partitionSeen{}, corrupted: map[partition][]int64{}}
}

// check takes a sample of all replicas.
func (v *replicas) check(t *testing.T) {
	t.Helper()
	for _, n := range v.c.Nodes {
		process := n.Node()
		if process == nil {
			continue
		}
		process.Replicas().Partitions(func(p *replica.Partition) bool {
			v.sample(t, n, process, p)
			return !t.Failed()
		})
	}
}

func (v *replicas) seen(p *replica.Partition, truncatedIn int32) *partitionSeen {
	at := partition{p.TopicID, p.Index}
	seen := v.parts[at]
	if seen == nil || seen.truncatedIn < truncatedIn {
		seen = &partitionSeen{
			truncatedIn: truncatedIn,
			name:        fmt.Sprintf("%s-%d", p.Topic, p.Index), batches: map[batchKey]batchSeen{}, committed: map[int64]batchSeen{},
			watermarks: map[int32]int64{}, at: map[*node.Node]*replicaSeen{},
		}
		v.parts[at] = seen
	}
	return seen
}

func (v *replicas) sample(t *testing.T, n *testcluster.Node, process *node.Node, p *replica.Partition) {
	log := p.LocalLog()
	if log == nil || log.Err() != nil || p.Deleted() {
		return
	}
	img := process.Image()
	_, epoch := p.LeaderEpoch()
	leads := p.CheckLeader(epoch) == nil
	hw := p.HighWatermark()
	if _, after := p.LeaderEpoch(); after != epoch || leads && p.CheckLeader(epoch) != nil {
		return // it changes: the next sample tells
	}
	state := img.Partition(p.TopicID, p.Index)
	if state == nil || state.LeaderEpoch != epoch || state.Mirror().GetPhase() == clusterv1.MirrorPhase_MIRROR_PHASE_TRUNCATING {
		return
	}
	seen := v.seen(p, state.Mirror().GetTruncatedEpoch())
	if epoch < seen.truncatedIn {
		return
	}
	at := seen.at[process]
	if at == nil {
		// An older copy of a disk may have records that a failback has discarded. It must drop them before it serves.
		if serves := n.Ready() && slices.Contains(state.ISR, n.ID); seen.truncatedIn > 0 && !serves {
			return
		}
		at = &replicaSeen{leads: -1, scanned: log.LocalStart()}
		seen.at[process] = at
	}
	lossy := v.lossy(p.Topic)
	if leads {
		v.leader(t, n, process, p, log, seen, at, img, epoch, hw, lossy)
		at.leads = epoch
	} else {
		at.leads = -1
	}
	at.hw = hw
	if !log.Options().Compacted {
		v.scan(t, n, log, seen, at, hw, lossy)
	}
}

// leader checks a replica that leads.
func (v *replicas) leader(t *testing.T, n *testcluster.Node, process *node.Node, p *replica.Partition, log *storage.Log, seen *partitionSeen, at *replicaSeen,
	img *metadata.Image, epoch int32, hw int64, lossy bool,
) {
	if at.leads != epoch && !lossy { // it has everything that could be read in an earlier epoch
		for before, committed := range seen.watermarks {
			if end := log.End(); before < epoch && end < committed {
				t.Errorf("%s leads %s in epoch %d: its log ends at %d, and the high watermark of epoch %d was %d", n.Name, seen.name, epoch, end, before, committed)
			}
		}
	}
	if at.leads == epoch && hw < at.hw {
		t.Errorf("%s: the high watermark of %s fell from %d to %d in epoch %d", n.Name, seen.name, at.hw, hw, epoch)
	}
	seen.watermarks[epoch] = max(seen.watermarks[epoch], hw)
	topic, state := img.TopicByID(p.TopicID), img.Partition(p.TopicID, p.Index)
	if topic == nil || state == nil || state.LeaderEpoch != epoch {
		return
	}
	// Below the min ISR the watermark stands still. The first sample may be older than the leader's look at the image.
	if small := len(state.ISR) < img.MinISR(topic, state); !small || at.partition != int64(state.PartitionEpoch) {
		at.small = 0
	} else if at.small++; at.small > 2 && hw != at.hw {
		t.Errorf("%s: the high watermark of %s rose from %d to %d with the ISR %v", n.Name, seen.name, at.hw, hw, state.ISR)
	}
	at.partition = int64(state.PartitionEpoch)
	v.vouched(t, n, p, seen, epoch, hw)
}

// vouched checks that every in-sync replica has what is below the leader's high watermark: flushed, or in its log with write.caching.
func (v *replicas) vouched(t *testing.T, n *testcluster.Node, p *replica.Partition, seen *partitionSeen, epoch int32, hw int64) {
	state := v.c.Image().Partition(p.TopicID, p.Index)
	if state == nil || state.LeaderEpoch != epoch || state.Leader != n.ID {
		return
	}
	for _, id := range state.ISR {
		other := v.c.Node(id)
		process := other.Node()
		if process == nil {
			continue
		}
		r, err := process.Replicas().ByID(p.TopicID, p.Index)
		if err != nil {
			continue
		}
		log := r.LocalLog()
		if log == nil || log.Err() != nil {
			continue
		}
		// The leader of an empty copy moves to the source's log start before its followers do. It has no record to vouch for.
		if own := p.LocalLog(); state.ReadOnly() && own != nil && own.Start() == hw {
			continue
		}
		has := log.Flushed()
		if log.Options().WriteCaching {
			has = log.End()
		}
		if has < hw && !v.lossy(p.Topic) && other.Node() == process && log.Err() == nil {
			t.Errorf("%s leads %s in epoch %d with the high watermark %d; %s is in sync and has %d of %d", n.Name, seen.name, epoch, hw, other.Name, has, log.End())
		}
	}
}

// scan reads what has come to a log since the last sample.
func (v *replicas) scan(t *testing.T, n *testcluster.Node, log *storage.Log, seen *partitionSeen, at *replicaSeen, hw int64, lossy bool) {
	end, start := log.End(), log.LocalStart()
	epochs := log.Epochs()
	if len(epochs) > 0 && epochs[len(epochs)-1] != at.epochs || end < at.scanned {
		at.epochs = storage.Epoch{}
		if len(epochs) > 0 {
			at.epochs = epochs[len(epochs)-1]
		}
		// The log may have been cut and grown again.
		if len(at.above) > 0 {
			at.scanned, at.above = at.above[0].base, nil
		}
		at.scanned = min(at.scanned, end)
	}
	at.scanned = max(at.scanned, start)
	// What is gone from the start of the log was deleted there, or cut off as a whole before the log went on at a later offset.
	at.above = slices.DeleteFunc(at.above, func(b aboveSeen) bool { return b.base < start })
	for at.scanned < end {
		batches, err := v.read(log, at.scanned, end)
		if errors.Is(err, storage.ErrTruncating) || errors.Is(err, storage.ErrClosed) || errors.Is(err, storage.ErrOutOfRange) || n.Node() == nil || log.Err() != nil {
			return
		}
		if id := log.ID(); errors.Is(err, storage.ErrCorrupt) && v.corrupted[partition{id.TopicID, id.Partition}] != nil {
			return // until it is repaired
		}
		if errors.Is(err, syscall.EIO) && log.Directory().Set().Several() || log.Directory().Err() != nil {
			return // its drive fails
		}
		if err != nil {
			t.Errorf("%s: %s cannot be read from %d on: %v", n.Name, seen.name, at.scanned, err)
			return
		}
		if len(batches) == 0 {
			break
		}
		for _, b := range batches {
			v.checked++
			key, now := batchKey{b.LeaderEpoch(), b.BaseOffset()}, batchSeen{b.LastOffset() + 1, maphash.Bytes(v.seed, b), n.Name}
			if other, ok := seen.batches[key]; ok && other.hash != now.hash {
				t.Errorf("%s: the batch of epoch %d at offset %d of %s differs from that of %s", n.Name, key.epoch, key.base, seen.name, other.by)
			}
			seen.batches[key] = now
			at.above = append(at.above, aboveSeen{key, now})
			at.scanned = now.next
		}
	}
	for len(at.above) > 0 && at.above[0].next <= hw {
		b := at.above[0]
		at.above = at.above[1:]
		if other, ok := seen.committed[b.base]; ok && other.hash != b.hash && !lossy {
			t.Errorf("%s: the batch at offset %d of %s, below the high watermark %d, is not the one that was there before (%s)", n.Name, b.base, seen.name, hw, other.by)
		}
		seen.committed[b.base] = b.batchSeen
	}
}

// read returns some of the batches of a log.
func (v *replicas) read(log *storage.Log, from, below int64) ([]record.Batch, error) {
	s, err := log.Read(from, below, 256<<10, true)
	if err != nil {
		return nil, err
	}
	defer s.Release()
	if v.buf, err = s.ReadBytes(v.buf[:0]); err != nil {
		return nil, err
	}
	var batches []record.Batch
	for rest := v.buf; len(rest) > 0; {
		var b record.Batch
		if b, rest, err = record.Next(rest); err != nil {
			return nil, err
		}
		if err := b.Check(); err != nil {
			return nil, err
		}
		batches = append(batches, b)
	}
	return batches, nil
}

// equal waits until all replicas of each partition are in sync and end where the leader's log does, and then compares them byte for byte.
func (v *replicas) equal(t *testing.T) {
	t.Helper()
	for deadline := time.Now().Add(time.Minute); ; time.Sleep(50 * time.Millisecond) {
		late := v.late()
		if late == "" {
			break
		}
		if time.Now().After(deadline) {
			t.Errorf("a minute after the end of all faults: %s", late)
			return
		}
	}
	img := v.c.Nodes[0].Node().Image()
	for topic := range img.Topics() {
		for _, p := range topic.Partitions {
			v.compare(t, topic, p)
		}
	}
}

// localStates describes what each replica reports about itself.
func (v *replicas) localStates(topic *metadata.Topic, p *metadata.Partition) (states []string) {
	for _, id := range p.Replicas {
		state := "not running"
		if n := v.c.Node(id).Node(); n != nil {
			local, err := n.Replicas().ByID(topic.ID, p.Index)
			if err == nil {
				err = local.CheckLeader(p.LeaderEpoch)
			}
			state = fmt.Sprintf("metadata index %d, error %v", n.Image().Index(), err)
		}
		states = append(states, fmt.Sprintf("node %d: %s;", id, state))
	}
	return states
}

// late describes a replica that has not caught up, "" if there is none.
func (v *replicas) late() string {
	img := v.c.Nodes[0].Node().Image()
	for topic := range img.Topics() {
		for _, p := range topic.Partitions {
			name := fmt.Sprintf("%s-%d", topic.Name, p.Index)
			if len(p.ISR) < len(p.Replicas) || p.Leader < 0 || len(p.Adding)+len(p.Removing) > 0 {
				return fmt.Sprintf("%s: %+v; %s", name, *p, v.localStates(topic, p))
			}
			logs := v.logs(topic, p)
			for i, log := range logs {
				if log == nil {
					return fmt.Sprintf("node %d has no log of %s", p.Replicas[i], name)
				}
				if log.Err() != nil { // a move between disks closes the original before the copy takes over
					return fmt.Sprintf("%s on node %d: %v", name, p.Replicas[i], log.Err())
				}
			}
			leader, err := v.c.Node(p.Leader).Node().Replicas().ByID(topic.ID, p.Index)
			if err != nil {
				return fmt.Sprintf("%s: %v", name, err)
			}
			end, hw := leader.End(), leader.HighWatermark()
			for i, log := range logs {
				if start := logs[slices.Index(p.Replicas, p.Leader)].Start(); log.Start() < start {
					return fmt.Sprintf("%s: node %d begins at %d, the leader at %d", name, p.Replicas[i], log.Start(), start)
				}
				if log.End() != end || hw != end {
					return fmt.Sprintf("%s: node %d ends at %d, the leader at %d with the high watermark %d", name, p.Replicas[i], log.End(), end, hw)
				}
			}
		}
	}
	return ""
}

// logs returns the logs of the replicas of a partition; nil where there is none.
func (v *replicas) logs(topic *metadata.Topic, p *metadata.Partition) (logs []*storage.Log) {
	for _, id := range p.Replicas {
		var log *storage.Log
		if process := v.c.Node(id).Node(); process != nil {
			if r, err := process.Replicas().ByID(topic.ID, p.Index); err == nil {
				log = r.LocalLog()
			}
		}
		logs = append(logs, log)
	}
	return logs
}

// compare compares the replicas of a partition. A compacted log may be cleaned at another time than those of the others.
func (v *replicas) compare(t *testing.T, topic *metadata.Topic, p *metadata.Partition) {
	logs := v.logs(topic, p)
	var first []byte
	start := int64(0) // a deletion that nobody has acknowledged may have reached one of them alone
	for _, log := range logs {
		start = max(start, log.LocalStart(), log.TieredEnd()) // local retention is still running
	}
	v.compareRemoteEpochs(t, logs, start)
	for i, log := range logs {
		var all []byte
		for at := start; at < log.End(); {
			batches, err := v.read(log, at, log.End())
			if err != nil || len(batches) == 0 {
				t.Errorf("node %d: %s cannot be read from %d to %d: %v", p.Replicas[i], log, at, log.End(), err)
				return
			}
			for _, b := range batches {
				all = append(all, b...)
				at = b.LastOffset() + 1
			}
		}
		if log.Options().Compacted {
			continue
		}
		if i == 0 {
			first = all
		}
		if !bytes.Equal(first, all) {
			t.Errorf("%s of node %d differs from that of node %d: %s", log, p.Replicas[i], p.Replicas[0], difference(first, all))
		}
		v.checkEpochs(t, log, all, start, p.Replicas[i])
	}
}

// compareRemoteEpochs checks that the replicas agree on the leader epochs of uploaded records.
func (v *replicas) compareRemoteEpochs(t *testing.T, logs []*storage.Log, end int64) {
	id := logs[0].ID()
	seen := v.parts[partition{id.TopicID, id.Partition}]
	if seen == nil || v.lossy(id.Topic) {
		return
	}
	for key, batch := range seen.batches {
		if batch.next > end || seen.committed[key.base].hash != batch.hash {
			continue
		}
		for _, log := range logs {
			if epoch := log.EpochAt(key.base); key.base >= log.Start() && epoch != key.epoch {
				t.Errorf("a replica of %s has the epochs %v, but offset %d was written in epoch %d", log, log.Epochs(), key.base, key.epoch)
				return
			}
		}
	}
}

// difference describes the first batch that two logs do not share.
func difference(a, b []byte) string {
	for len(a) > 0 && len(b) > 0 {
		x, restA, _ := record.Next(a)
		y, restB, _ := record.Next(b)
		if !bytes.Equal(x, y) {
			return fmt.Sprintf("offset %d of epoch %d, and %d of %d", x.BaseOffset(), x.LeaderEpoch(), y.BaseOffset(), y.LeaderEpoch())
		}
		a, b = restA, restB
	}
	return fmt.Sprintf("one has %d bytes more", max(len(a), len(b)))
}

// checkEpochs compares the epochs that a log knows with those of its batches. Epochs without records are known to their leaders alone.
func (v *replicas) checkEpochs(t *testing.T, log *storage.Log, all []byte, start int64, id int32) {
	var want []storage.Epoch
	for len(all) > 0 {
		b, rest, _ := record.Next(all)
		if n := len(want); n == 0 || want[n-1].Epoch != b.LeaderEpoch() {
			want = append(want, storage.Epoch{Epoch: b.LeaderEpoch(), Start: b.BaseOffset()})
		}
		all = rest
	}
	got := slices.DeleteFunc(log.Epochs(), func(e storage.Epoch) bool { return e.Start == log.End() })
	for len(got) > 1 && got[1].Start <= start {
		got = got[1:]
	}
	for _, first := range [][]storage.Epoch{got, want} {
		if len(first) > 0 {
			first[0].Start = max(first[0].Start, start)
		}
	}
	if len(want) > 0 && !slices.Equal(got, want) {
		t.Errorf("node %d: %s knows the leader epochs %v, and has %v", id, log, got, want)
	}
}
