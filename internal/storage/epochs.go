package storage

import (
	"encoding/binary"
	"fmt"
	"hash/crc32"
	"slices"
	"sort"
	"strconv"
	"strings"

	"github.com/chronik-stream/chronik/internal/record"
)

// Epoch is a leader epoch and the offset of its first record.
type Epoch struct {
	Epoch int32
	Start int64
}

// A log's leader epochs and their start offsets are strictly increasing. The last epoch may start at the log
// end, if its leader has not written yet. Such an epoch is not saved in leader-epoch-checkpoint, because an
// epoch without records does not change where an earlier one ends. The file may lack the epochs above the
// recovery point, because recovery reads them from the batches.

// Epochs returns the leader epochs, oldest first.
func (l *Log) Epochs() []Epoch { return slices.Clone(*l.epochs.Load()) }

// Intact reports whether recovery opened the log without a scan: the last shutdown was clean, and the log's
// start and end match its recovery point. Such a log has lost no writes in a crash.
func (l *Log) Intact() bool { return l.recovered.intact }

// LatestEpoch returns the newest leader epoch of the log, -1 if there is none.
func (l *Log) LatestEpoch() int32 {
	if e := *l.epochs.Load(); len(e) > 0 {
		return e[len(e)-1].Epoch
	}
	return -1
}

// EpochEnd returns the log's greatest epoch at or below epoch, and its end offset: the start of the next epoch,
// or the log end. If all the log's epochs are greater, the log has no records of the requested epoch, and
// EpochEnd returns that epoch with the start offset of the log's first epoch. It returns -1, -1 if the log has
// no epochs, or epoch is negative.
func (l *Log) EpochEnd(epoch int32) (int32, int64) {
	end := l.offsets.end.Load() // read before the epochs, so that an epoch that starts concurrently is not missed
	all := *l.epochs.Load()
	i := sort.Search(len(all), func(i int) bool { return all[i].Epoch > epoch })
	switch {
	case len(all) == 0 || epoch < 0:
		return -1, -1
	case i == 0:
		return epoch, all[0].Start
	case i < len(all):
		return all[i-1].Epoch, all[i].Start
	default:
		return all[i-1].Epoch, end
	}
}

// EpochAt returns the last leader epoch that starts at or below offset, or -1 if there is none.
func (l *Log) EpochAt(offset int64) int32 { return epochAt(*l.epochs.Load(), offset) }

func epochAt(all []Epoch, offset int64) int32 {
	i := sort.Search(len(all), func(i int) bool { return all[i].Start > offset })
	if i == 0 {
		return -1
	}
	return all[i-1].Epoch
}

// BeginEpoch records that this replica leads in a leader epoch, which starts at the log end unless it has
// already started. Like Follow, it fences earlier epochs. It fails if the log is fenced, closed or already in a
// later epoch. It does no I/O.
func (l *Log) BeginEpoch(epoch int32) error {
	l.mu.Lock()
	resumed, err := l.beginLocked(epoch)
	l.mu.Unlock()
	if resumed {
		l.dir.committer.enqueue(l)
	}
	return err
}

func (l *Log) beginLocked(epoch int32) (resumed bool, err error) {
	if err := l.Err(); err != nil {
		return false, err
	}
	latest := l.LatestEpoch()
	if newest := max(latest, l.mu.leaderEpoch); epoch < newest {
		return false, fmt.Errorf("%w: %d is older than the log's latest epoch %d", ErrFencedEpoch, epoch, newest)
	}
	resumed = l.enterLocked(epoch)
	if epoch > latest {
		l.beginEpochLocked(epoch, l.offsets.end.Load())
	}
	return resumed, nil
}

// Follow records that the log follows the leader of an epoch. From then on, appends and truncations for earlier
// epochs fail with ErrFencedEpoch. It does no I/O.
func (l *Log) Follow(epoch int32) {
	l.mu.Lock()
	resumed := l.enterLocked(epoch)
	l.mu.Unlock()
	if resumed {
		l.dir.committer.enqueue(l)
	}
}

// enterLocked raises the log's current leader epoch to epoch, if it is lower. If that fences a truncation that
// has removed nothing yet, enterLocked abandons the truncation and returns true. The caller must then request a
// flush, because the committer skips a log during a truncation.
func (l *Log) enterLocked(epoch int32) (resumed bool) {
	if epoch <= l.mu.leaderEpoch {
		return false
	}
	l.mu.leaderEpoch = epoch
	if l.mu.planned == nil || l.mu.planned.leaderEpoch >= epoch {
		return false
	}
	l.mu.planned.abandonLocked()
	return true
}

// fencedLocked returns ErrFencedEpoch if the log is in a later leader epoch.
func (l *Log) fencedLocked(epoch int32) error {
	if epoch < l.mu.leaderEpoch {
		return fmt.Errorf("%w: %d is older than the log's current epoch %d", ErrFencedEpoch, epoch, l.mu.leaderEpoch)
	}
	return nil
}

// beginEpochLocked adds an epoch, which replaces any trailing epochs without records.
func (l *Log) beginEpochLocked(epoch int32, start int64) {
	all := addEpoch(slices.Clone(*l.epochs.Load()), epoch, start)
	l.epochs.Store(&all)
}

// addEpoch appends an epoch to a list. It drops the entries that start at or after start, because they have no
// records.
func addEpoch(all []Epoch, epoch int32, start int64) []Epoch {
	for len(all) > 0 && all[len(all)-1].Start >= start {
		all = all[:len(all)-1]
	}
	return append(all, Epoch{Epoch: epoch, Start: start})
}

// epochRebuild derives the leader epochs of a log from its batch headers. The CRC does not cover a batch's
// epoch, and one epoch that is too high would make all later batches look corrupt. The newest epoch is
// therefore dropped if only one batch has it, and two later batches have a lower epoch.
type epochRebuild struct {
	epochs    []Epoch
	confirmed bool    // the last of epochs is trusted: a second batch has it, or its successor was dropped
	lower     []Epoch // later batches with a lower epoch than the unconfirmed last one
	leading   corruptEpochs
}

// corruptEpochs tracks the batches at the start of a log whose leader epochs are impossible (below -1). Those
// batches are presumed to belong to the first valid epoch, because a repair needs the epoch of the offsets that
// it replaces.
type corruptEpochs struct {
	found bool
	start int64
}

// adjust returns a batch's epoch and start offset. If an earlier batch had an impossible epoch, it lowers the
// start offset to the first such batch's offset. Callers use it only while they have found no epoch.
func (c *corruptEpochs) adjust(batch Epoch) Epoch {
	if batch.Epoch < record.NoLeaderEpoch && !c.found {
		c.found, c.start = true, batch.Start
	}
	if c.found {
		batch.Start = min(batch.Start, c.start)
	}
	return batch
}

func (r *epochRebuild) add(batch Epoch) {
	if len(r.epochs) == 0 {
		batch = r.leading.adjust(batch)
	}
	switch last := len(r.epochs) - 1; {
	case batch.Epoch < 0:
	case last < 0 || batch.Epoch > r.epochs[last].Epoch:
		*r = epochRebuild{epochs: addEpoch(r.epochs, batch.Epoch, batch.Start)}
	case batch.Epoch == r.epochs[last].Epoch:
		r.confirmed = true
	case !r.confirmed:
		r.lower = append(r.lower, batch)
		if len(r.lower) < 2 {
			return
		}
		first := r.lower[0]
		if last == 0 {
			first.Start = r.epochs[0].Start
		}
		*r = epochRebuild{epochs: r.epochs[:last], confirmed: true}
		r.add(first)
		r.add(batch)
	}
}

// cutEpochs returns a copy of the epochs that start below end. It drops an epoch that starts exactly at end,
// because that epoch's leader may have been elected without records that this log has lost (KAFKA-10706).
func cutEpochs(all []Epoch, end int64) []Epoch {
	i := sort.Search(len(all), func(i int) bool { return all[i].Start >= end })
	return slices.Clone(all[:i])
}

// trimEpochs drops the epochs that end at or below start, and makes the epoch that contains start begin there.
// It does not modify all.
func trimEpochs(all []Epoch, start int64) []Epoch {
	i := sort.Search(len(all), func(i int) bool { return all[i].Start > start })
	if i == 0 {
		return all
	}
	all = slices.Clone(all[i-1:])
	all[0].Start = start
	return all
}

// sumEpochs returns a checksum of the epochs of the records from start to end, or 0 if there are none. The recovery
// points store it, because Kafka's format of leader-epoch-checkpoint has no room for one.
func sumEpochs(all []Epoch, start, end int64) uint32 {
	var p []byte
	for _, e := range cutEpochs(trimEpochs(all, start), end) {
		p = binary.BigEndian.AppendUint64(binary.BigEndian.AppendUint32(p, uint32(e.Epoch)), uint64(e.Start))
	}
	return crc32.Checksum(p, castagnoli)
}

// encodeEpochs encodes Kafka's checkpoint format: the version, the count, and one line per epoch.
func encodeEpochs(all []Epoch) []byte {
	var b strings.Builder
	fmt.Fprintf(&b, "0\n%d\n", len(all))
	for _, e := range all {
		fmt.Fprintf(&b, "%d %d\n", e.Epoch, e.Start)
	}
	return []byte(b.String())
}

// decodeEpochs reads a leader-epoch-checkpoint.
func decodeEpochs(p []byte) ([]Epoch, error) {
	lines := strings.Split(strings.TrimSuffix(string(p), "\n"), "\n")
	if len(lines) < 2 || lines[0] != "0" {
		return nil, fmt.Errorf("%w: leader epochs: unsupported version %q, expected 0", ErrCorrupt, lines[0])
	}
	if n, err := strconv.Atoi(lines[1]); err != nil || n != len(lines)-2 {
		return nil, fmt.Errorf("%w: leader epochs: %d entries, but the header declares %q", ErrCorrupt, len(lines)-2, lines[1])
	}
	all := make([]Epoch, 0, len(lines)-2)
	for _, line := range lines[2:] {
		epoch, start, _ := strings.Cut(line, " ")
		e, err1 := strconv.ParseInt(epoch, 10, 32)
		s, err2 := strconv.ParseInt(start, 10, 64)
		if err1 != nil || err2 != nil || e < 0 || s < 0 {
			return nil, fmt.Errorf("%w: leader epochs: invalid line %q", ErrCorrupt, line)
		}
		if n := len(all); n > 0 && (all[n-1].Epoch >= int32(e) || all[n-1].Start >= s) {
			return nil, fmt.Errorf("%w: leader epochs are not increasing at line %q", ErrCorrupt, line)
		}
		all = append(all, Epoch{Epoch: int32(e), Start: s})
	}
	return all, nil
}
