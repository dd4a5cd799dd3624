package storage

import (
	"cmp"
	"errors"
	"math"
	"slices"
	"time"
)

// ErrNoDirectory means that no data directory can take a new log.
var ErrNoDirectory = errors.New("storage: no data directory is online for a new log")

// A log is expected to grow to at least expectedLogBytes, or to 1/expectedLogShare of the node's smallest disk.
// All directories use the same size, or a small disk would attract the logs that exceed the room of all disks.
const (
	expectedLogBytes = 1 << 30
	expectedLogShare = 100
)

// A directory whose room is below the most by at most 1/similarRoomShare of its free space is equally suitable for a new log.
// The room itself is no scale, because many small logs make it zero or negative.
const similarRoomShare = 20

// roomAge is how long placement uses a measurement, so that placing thousands of logs takes linear time.
const roomAge = time.Second

// maxPreferences limits the memory of requests for logs that are never created.
const maxPreferences = 100_000

// placement chooses the directories of new logs.
type placement struct {
	mu       ioMutex
	measured time.Time
	expected int64 // the expected size of a log
	loads    map[*Directory]*directoryLoad

	preferred map[LogID]preference // by future log, without its topic ID
}

type preference struct {
	directory [16]byte
	placed    func(LogID)
}

type directoryLoad struct {
	*diskLoad
	claimed int64          // the free space that its logs are expected to take
	logs    map[string]int // by topic
}

// diskLoad is shared by the directories on one file system.
type diskLoad struct {
	device uint64 // 0 if it is unknown
	free   int64
	room   int64 // the free space that the logs are not expected to take
}

func (l *directoryLoad) claim(bytes int64) { l.claimed, l.room = l.claimed+bytes, l.room-bytes }

// SetCordoned sets whether new logs avoid the directory.
func (d *Directory) SetCordoned(cordoned bool) { d.cordoned.Store(cordoned) }

// Cordoned reports whether new logs avoid the directory.
func (d *Directory) Cordoned() bool { return d.cordoned.Load() }

// SetSlow sets whether the disk has recently been slow while another one was not.
func (d *Directory) SetSlow(slow bool) { d.slow.Store(slow) }

// Slow returns the last value of SetSlow.
func (d *Directory) Slow() bool { return d.slow.Load() }

// MetadataOnly reports whether the directory gets no new logs, because it is not one of log.dirs.
func (d *Directory) MetadataOnly() bool { return d.metadataOnly.Load() }

// SetMetadataOnly excludes the directory from placement. It keeps its logs.
func (d *Directory) SetMetadataOnly() { d.metadataOnly.Store(true) }

// LacksSpace reports whether the disk is full or nearly full.
func (d *Directory) LacksSpace() bool {
	return d.lack.Load() != nil || d.reserve.Full() || d.reserve.LacksInodes()
}

// Full reports whether the directory rejects all produce requests. After a lack of inodes or quota, Usage does not show that.
func (d *Directory) Full() bool { return d.reserve.Full() }

// Inodes returns the total and the free inodes of the disk; zeros if they are unknown or unlimited.
func (d *Directory) Inodes() (total, free uint64) { return d.reserve.Inodes() }

// MaxFiles estimates the inodes that a copy of the log needs. A segment may also have a producer snapshot.
func (l *Log) MaxFiles() int { return (l.Segments() + 1) * (len(segmentSuffixes) + 1) }

// Prefer requests a directory for the next log of a partition, whose topic need not exist yet. A restart forgets the request.
// If the log gets that directory, Place calls placed, which must not block.
func (s *Directories) Prefer(topic string, partition int32, d *Directory, placed func(LogID)) {
	p := &s.placement
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.preferred == nil || len(p.preferred) >= maxPreferences {
		p.preferred = map[LogID]preference{}
	}
	p.preferred[LogID{Topic: topic, Partition: partition}] = preference{d.id, placed}
}

// Place returns the directory for a new log among those that usable accepts: the preferred one if it is healthy and not cordoned,
// or else the one with the most room (see spread). It avoids slow and nearly full directories, but prefers them to cordoned ones, whose
// disks the operator may be about to remove. A blocked directory is the last choice, because creating a log there would delay
// the partitions of all disks.
func (s *Directories) Place(id LogID, usable func(*Directory) bool) (*Directory, error) {
	if !s.Several() {
		return s.All()[0], nil
	}
	p := &s.placement
	p.mu.Lock()
	defer p.mu.Unlock()
	dirs := slices.DeleteFunc(slices.Clone(s.All()), func(d *Directory) bool { return d.MetadataOnly() || d.Err() != nil || !usable(d) })
	if len(dirs) == 0 {
		return nil, ErrNoDirectory
	}
	if time.Since(p.measured) >= roomAge {
		p.measured, p.expected, p.loads = time.Now(), expectedLogSize(dirs), map[*Directory]*directoryLoad{}
	}
	name := LogID{Topic: id.Topic, Partition: id.Partition}
	preferred, requested := p.preferred[name]
	delete(p.preferred, name)
	rank := map[*Directory]int{}
	for _, d := range dirs {
		if p.loads[d] == nil {
			p.loads[d] = p.measure(d)
		}
		switch {
		case d.Blocked():
			rank[d] = 4
		case d.Cordoned():
			rank[d] = 3
		case d.LacksSpace():
			rank[d] = 2
		case d.Slow():
			rank[d] = 1
		case requested && d.id == preferred.directory:
			rank[d] = -1
		}
	}
	slices.SortStableFunc(dirs, func(a, b *Directory) int {
		x, y := p.loads[a], p.loads[b]
		return cmp.Or(cmp.Compare(rank[a], rank[b]), cmp.Compare(y.room, x.room), cmp.Compare(x.claimed, y.claimed))
	})
	p.spread(id.Topic, dirs, rank)
	for len(dirs) > 1 && dirs[0].Frozen() {
		dirs = dirs[1:]
	}
	best := dirs[0]
	if requested && best.id == preferred.directory {
		preferred.placed(id)
	}
	p.loads[best].claim(p.expected)
	p.loads[best].logs[id.Topic]++
	return best, nil
}

// spread reorders the leading directories that have the same rank and similar room by their logs of a topic. Otherwise a large
// disk with slightly more room would get all partitions of the topic, and limit its throughput.
func (p *placement) spread(topic string, sorted []*Directory, rank map[*Directory]int) {
	most, n := p.loads[sorted[0]].room, 1
	for n < len(sorted) && rank[sorted[n]] == rank[sorted[0]] && most-p.loads[sorted[n]].room <= p.loads[sorted[n]].free/similarRoomShare {
		n++
	}
	slices.SortStableFunc(sorted[:n], func(a, b *Directory) int { return cmp.Compare(p.loads[a].logs[topic], p.loads[b].logs[topic]) })
}

func expectedLogSize(dirs []*Directory) int64 {
	size := uint64(expectedLogBytes)
	for _, d := range dirs {
		if total, _, err := d.Usage(); err == nil && total > 0 {
			size = min(size, total/expectedLogShare)
		}
	}
	return int64(size)
}

func (p *placement) measure(d *Directory) *directoryLoad {
	load := &directoryLoad{diskLoad: p.diskOf(d), logs: map[string]int{}}
	for _, l := range d.Logs() {
		load.claim(max(p.expected-l.Size(), 0))
		load.logs[l.id.Topic]++
	}
	return load
}

// diskOf returns the load of a directory's file system, and measures it unless another directory has done so.
func (p *placement) diskOf(d *Directory) *diskLoad {
	disk := &diskLoad{}
	if info, err := d.fs.Stat(d.path); err == nil {
		disk.device = info.ID.Device
	}
	for _, other := range p.loads {
		if disk.device != 0 && other.device == disk.device {
			return other.diskLoad
		}
	}
	if total, free, err := d.Usage(); err == nil && total > 0 {
		disk.free = int64(min(free, math.MaxInt64))
	}
	disk.room = disk.free
	return disk
}
