package storage

import (
	"math"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus"
)

// Directories is the set of a node's data directories, with the budgets and metrics that they share. Directories
// can join and leave it while the node runs. directories_logs.go has the operations on logs.
type Directories struct {
	shares   int // the number of equal parts into which memory and open files are divided
	metrics  *metrics
	searches searches
	cleaning ioMutex // held during a compaction pass

	state atomic.Pointer[directoriesState]

	mu          sync.Mutex // guards the fields below, and serializes the changes of state
	wal         bool
	cleaner     *CleanerOptions
	expiration  time.Duration
	onEviction  func()
	dirtyRatios map[*Directory]float64

	placement placement
}

// directoriesState is immutable.
type directoriesState struct {
	online  []*Directory
	awaited [][16]byte
	several bool
}

// NewDirectories returns an empty set for a node with the given number of configured directories. r may be nil.
func NewDirectories(configured int, r prometheus.Registerer) *Directories {
	s := &Directories{shares: configured, searches: newSearches(), cleaning: newIOMutex(), dirtyRatios: map[*Directory]float64{}}
	s.placement.mu = newIOMutex()
	s.state.Store(&directoriesState{several: configured > 1})
	s.metrics = newMetrics(r, s)
	return s
}

func (s *Directories) change(f func(*directoriesState)) {
	s.mu.Lock()
	defer s.mu.Unlock()
	next := *s.state.Load()
	f(&next)
	s.state.Store(&next)
}

// Add adds a directory that was opened with this set and does not run yet.
func (s *Directories) Add(d *Directory) {
	s.change(func(next *directoriesState) {
		next.online = append(slices.Clone(next.online), d)
		s.configureLocked(d)
		d.OnEviction(s.onEviction)
	})
}

// Remove removes a directory that has failed. Its replicas wait for it, until SetAwaited omits it.
func (s *Directories) Remove(d *Directory) {
	s.change(func(next *directoriesState) {
		next.online = slices.DeleteFunc(slices.Clone(next.online), func(other *Directory) bool { return other == d })
		next.awaited = append(slices.Clone(next.awaited), d.id)
		delete(s.dirtyRatios, d)
	})
}

// SetAwaited lists the directories that may return if they are not online. Their replicas are not copied again.
func (s *Directories) SetAwaited(ids [][16]byte) {
	s.change(func(next *directoriesState) { next.awaited, next.several = ids, true })
}

// Several reports whether the node has more than one directory, online or not. Once true, it stays true.
func (s *Directories) Several() bool { return s.state.Load().several }

// All returns the directories in the order of their addition. The slice is shared and must not be changed.
func (s *Directories) All() []*Directory { return s.state.Load().online }

// Online returns the directory with an ID, or nil if the set has none or it has failed.
func (s *Directories) Online(id [16]byte) *Directory {
	for _, d := range s.All() {
		if d.id == id && d.Err() == nil {
			return d
		}
	}
	return nil
}

// Offline returns the directories that have failed or are missing, and that may return.
func (s *Directories) Offline() (ids [][16]byte) {
	state := s.state.Load()
	for _, id := range state.awaited {
		if !slices.ContainsFunc(state.online, func(d *Directory) bool { return d.id == id }) {
			ids = append(ids, id)
		}
	}
	for _, d := range state.online {
		if d.Err() != nil {
			ids = append(ids, d.id)
		}
	}
	return ids
}

// configure changes the settings that apply to the current and future directories.
func (s *Directories) configure(change func()) {
	s.mu.Lock()
	defer s.mu.Unlock()
	change()
	for _, d := range s.All() {
		s.configureLocked(d)
	}
}

func (s *Directories) configureLocked(d *Directory) {
	if s.wal {
		d.EnableWAL()
	}
	if s.cleaner != nil {
		d.SetCleaner(*s.cleaner)
	}
	if s.expiration > 0 {
		d.SetProducerExpiration(s.expiration)
	}
}

// EnableWAL is Directory.EnableWAL for all directories, including later ones.
func (s *Directories) EnableWAL() { s.configure(func() { s.wal = true }) }

// SetCleaner is Directory.SetCleaner for all directories, including later ones.
func (s *Directories) SetCleaner(o CleanerOptions) { s.configure(func() { s.cleaner = &o }) }

// SetProducerExpiration is Directory.SetProducerExpiration for all directories, including later ones.
func (s *Directories) SetProducerExpiration(after time.Duration) {
	s.configure(func() { s.expiration = after })
}

// OnEviction is Directory.OnEviction for all directories, including later ones. Call it before any of them runs.
func (s *Directories) OnEviction(f func()) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.onEviction = f
	for _, d := range s.All() {
		d.OnEviction(f)
	}
}

// EndSearches makes timestamp lookups fail with ErrClosed before they decompress another batch.
func (s *Directories) EndSearches() { s.searches.end() }

// ClockReliable reports whether the retention of all directories trusts the wall clock.
func (s *Directories) ClockReliable() bool {
	return !slices.ContainsFunc(s.All(), func(d *Directory) bool { return !d.ClockReliable() })
}

// CopyRoom returns the largest Directory.CopyRoom of the directories that accept logs.
func (s *Directories) CopyRoom() int64 {
	room := int64(math.MinInt64)
	for _, d := range s.All() {
		if !d.MetadataOnly() {
			room = max(room, d.CopyRoom())
		}
	}
	return room
}

func (s *Directories) noteDirtyRatio(d *Directory, ratio float64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.dirtyRatios[d] = ratio
	for _, other := range s.dirtyRatios {
		ratio = max(ratio, other)
	}
	s.metrics.dirtyRatio.Set(ratio)
}

// fullest returns the Usage of the directory with the smallest share of free space.
func (s *Directories) fullest() (total, free uint64) {
	for _, d := range s.All() {
		t, f, err := d.Usage()
		if err == nil && t > 0 && (total == 0 || float64(f)/float64(t) < float64(free)/float64(total)) {
			total, free = t, f
		}
	}
	return total, free
}
