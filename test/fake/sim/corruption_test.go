package sim

import (
	"errors"
	"fmt"
	"math"
	"slices"
	"strings"
	"testing"

	"github.com/chronik-stream/chronik/internal/metadata"
	"github.com/chronik-stream/chronik/internal/storage"
	"github.com/chronik-stream/chronik/internal/testutil/testcluster"
	"github.com/chronik-stream/chronik/internal/testutil/wait"
)

// Positions in a batch.
const (
	lengthAt      = 8
	leaderEpochAt = 12
	crcAt         = 17
)

// corrupt flips a bit in a different batch on each replica of some partitions. No batch is hit twice, so every
// record keeps two intact copies. A compacted partition also keeps one intact replica: batches from logs that have
// purged different tombstones cannot be combined.
//
// The running nodes find their flips immediately, as the scrub would. Node a may instead be killed and get flips
// outside the CRC, which its recovery or a reader has to find.
func (p *plan) corrupt(a *testcluster.Node) event {
	const draws = 10
	restart := p.rng.IntN(2) == 0
	return event{fmt.Sprintf("corrupt batches on all nodes; kill %s: %v", a.Name, restart), func() {
		var whileDown []func()
		for range draws {
			at, logs := p.drawReplicated(a)
			from, to := int64(0), int64(math.MaxInt64)
			for _, log := range logs {
				from, to = max(from, log.LocalStart()), min(to, log.Flushed(), log.RetentionBound())
			}
			for i := 0; i < len(logs) && from < to; i++ {
				n, log, offset := p.c.Nodes[i], logs[i], from+p.rng.Int64N(to-from)
				if log.Options().Compacted && i == int(at.index)%len(logs) {
					continue
				}
				s, _ := log.ReadVerified(offset, to, 1, true)
				if s.Release(); s.Len == 0 || slices.Contains(p.corrupted[at], s.Next) {
					continue
				}
				p.corrupted[at] = append(p.corrupted[at], s.Next)
				switch {
				case n != a || !restart:
					p.flip(n, s, crcAt, s.Len)
					again, _ := log.ReadVerified(offset, to, 1, true)
					again.Release()
				case log.EpochAt(s.Next) > log.EpochAt(s.Next-1)+1: // recovery cannot detect an epoch that moves within a gap
					whileDown = append(whileDown, func() { p.flip(n, s, lengthAt, leaderEpochAt) })
				case log.Sparse(): // an offset that moves within a gap is undetectable
					whileDown = append(whileDown, func() { p.flip(n, s, lengthAt, crcAt) })
				default:
					whileDown = append(whileDown, func() { p.flip(n, s, 0, crcAt) })
				}
			}
		}
		if len(whileDown) > 0 {
			a.Kill()
			delete(p.damaged, a)
			for _, flip := range whileDown {
				flip()
			}
			a.Start()
		}
	}}
}

// flip changes a bit between two positions of a slice. It does nothing if the segment has been deleted.
func (p *plan) flip(n *testcluster.Node, s storage.Slice, from, to int) {
	name := strings.TrimSuffix(s.File.Name(), ".cleaned")
	f, err := n.Files().OpenReadWrite(name)
	for i := 1; err != nil && n.Drive(testcluster.DrivePath(i)) != nil; i++ { // a file of a drive has its name there
		f, err = n.Drive(testcluster.DrivePath(i)).Files().OpenReadWrite(name)
	}
	if err != nil {
		return
	}
	defer f.Close()
	b, at := []byte{0}, s.Off+int64(from+p.rng.IntN(to-from))
	if _, err := f.ReadAt(b, at); err == nil {
		b[0] ^= 1 << p.rng.IntN(8)
		_, _ = f.WriteAt(b, at)
	}
}

// drawReplicated returns the logs of a partition that is in sync on all nodes, and that is not reassigned.
func (p *plan) drawReplicated(a *testcluster.Node) (partition, []*storage.Log) {
	if !a.Ready() || p.corrupted == nil {
		return partition{}, nil
	}
	topics := slices.SortedFunc(a.Node().Image().Topics(), func(a, b *metadata.Topic) int { return strings.Compare(a.Name, b.Name) })
	if len(topics) == 0 { // a mirror before its first copy
		return partition{}, nil
	}
	topic := topics[p.rng.IntN(len(topics))]
	state := topic.Partitions[p.rng.IntN(len(topic.Partitions))]
	logs := (&replicas{c: p.c}).logs(topic, &metadata.Partition{Index: state.Index, Replicas: slices.Sorted(slices.Values(state.ISR))})
	if len(logs) < len(p.c.Nodes) || slices.Contains(logs, nil) || p.moves(topic.Name) {
		return partition{}, nil
	}
	return partition{topic.ID, state.Index}, logs
}

// awaitRepairs reads the corrupted partitions, as the scrub would, until all their replicas are intact.
func (v *replicas) awaitRepairs(t *testing.T) {
	wait.For(t, "the repair of corrupt batches", func() (err error) {
		img := v.c.Nodes[0].Node().Image()
		for at := range v.corrupted {
			if state := img.Partition(at.topic, at.index); state != nil {
				for _, log := range v.logs(img.TopicByID(at.topic), state) {
					err = errors.Join(err, verifyLog(log))
				}
			}
		}
		return err
	})
}

func verifyLog(log *storage.Log) error {
	if log == nil {
		return errors.New("a log is offline")
	}
	for at := log.LocalStart(); ; {
		s, err := log.ReadVerified(at, log.End(), 1<<20, true)
		if s.Release(); s.Len == 0 {
			return err
		}
		at = s.Next
	}
}
