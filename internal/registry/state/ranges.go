package state

import (
	"cmp"
	"crypto/sha256"
	"encoding/binary"
	"math"

	"github.com/chronik-stream/chronik/internal/schema"
)

// The source of a mirror assigns IDs that this registry does not see in time, or never sees. A registry with a source
// therefore assigns IDs only in ranges that the source does not reach. Each cycle of IDs has one range for either cluster
// of a pair, so the two can mirror each other, or swap roles in a failback. No range is near the start of a cycle, where
// a registry continues after an unclean election, or beside the topic of another registry.
const (
	idCycle = 100_000
	// idRoom is how many more IDs a source can assign unseen.
	idRoom          = 10_000
	rangeLength     = 20_000
	lowerRangeStart = 30_000
	upperRangeStart = lowerRangeStart + rangeLength + idRoom
)

// Pair has the IDs of this cluster, and of a cluster that it mirrors.
type Pair struct{ Cluster, Source string }

func (p Pair) rangeStart() int32 {
	if p.Cluster < p.Source {
		return lowerRangeStart
	}
	return upperRangeStart
}

// inRange reports whether the ID after id is in one of this cluster's ranges.
func (p Pair) inRange(id int32) bool {
	position := id%idCycle - p.rangeStart()
	return position >= 0 && position < rangeLength
}

// rangeAbove returns the start of this cluster's first range that leaves room above an ID, or the ID if there is none.
func (p Pair) rangeAbove(id int32) int32 {
	if id > math.MaxInt32-2*idCycle {
		return id
	}
	cycles := (id + idRoom - p.rangeStart() + idCycle - 1) / idCycle
	return cycles*idCycle + p.rangeStart()
}

// FloorBeside raises the floor for the ID of a new schema into one of this cluster's ranges. It applies even if the source
// was never read.
func (s *State) FloorBeside(p Pair, floor int32) int32 {
	floor = max(floor, s.Floor(0))
	if p.inRange(floor) {
		return floor
	}
	return p.rangeAbove(floor)
}

// Spread moves a floor from the start of a range to a position that the cluster's fingerprint selects. Two standbys of one source can
// have the same ranges without knowing each other, and one may mirror the other after a failover.
func (p Pair) Spread(fingerprint string, floor int32) int32 {
	if floor%idCycle != p.rangeStart() {
		return floor
	}
	sum := sha256.Sum256([]byte("range " + fingerprint)) // independent of the position after a restore
	return floor + int32(binary.BigEndian.Uint32(sum[:])%(rangeLength-idRoom))
}

// sourceFloor returns the ID up to which the sources that were read may have assigned IDs.
func (s *State) sourceFloor() (floor int32) {
	for source := range s.sources.under("") {
		floor = max(floor, source.IDFloor)
	}
	return floor
}

// LatestSource returns the source with the highest floor, or "". That source avoids the range which starts there, while it may use
// the ranges that this cluster has beside another one.
func (s *State) LatestSource() (cluster string) {
	floor := s.sourceFloor()
	for source := range s.sources.under("") {
		if source.IDFloor == floor {
			return source.cluster
		}
	}
	return ""
}

// unusedRange returns the floor at which the registry will start a range, or 0.
func (s *State) unusedRange() int32 {
	if floor := s.sourceFloor(); floor >= s.lastID {
		return floor
	}
	return 0
}

// unusedBy returns the unused range of a source in the state from. A source that restarts on empty disks forgets its range, so the
// recorded one applies until the source has a higher ID.
func (s *State) unusedBy(source string, from *State) int32 {
	if known := s.sources.get(source); known != nil && known.Unused >= from.lastID {
		return max(known.Unused, from.unusedRange())
	}
	return from.unusedRange()
}

// unusedBySources returns the highest range that a source may have started unseen.
func (s *State) unusedBySources() (floor int32) {
	for source := range s.sources.under("") {
		floor = max(floor, source.Unused)
	}
	return floor
}

// floorFor returns the floor that leaves room for the IDs of a source in the state from.
func (s *State) floorFor(p Pair, from *State) int32 {
	floor := cmp.Or(s.sources.get(p.Source), &sourceValue{}).IDFloor
	// A source that mirrors this cluster has the IDs that were assigned here. Avoiding those would use a range for each.
	returned := floor > 0 && p.inRange(from.lastID) && sameSchema(s.Assigned(from.lastID), from.Assigned(from.lastID))
	// Producers may still use the last IDs of a lost cluster that this pair replaces. Only a new pair avoids them, or three
	// running clusters could raise each other's floors without end.
	if floor == 0 {
		floor = p.rangeAbove(max(s.unusedBySources(), from.unusedBySources()))
	}
	if !returned {
		floor = max(floor, p.rangeAbove(from.lastID))
	}
	// A source that has mirrored a third cluster may be about to start the same range.
	for third := range from.sources.under("") {
		if third.cluster == p.Cluster {
			continue
		}
		for _, start := range from.nextRanges(Pair{Cluster: p.Source, Source: third.cluster}, third.IDFloor) {
			if start == floor {
				floor = p.rangeAbove(floor)
			}
		}
	}
	return floor
}

// nextRanges returns the ranges that the registry may start beside a source, in ascending order. It starts a later one than it has
// recorded if its cluster has the topic of another registry, which its log need not show.
func (s *State) nextRanges(p Pair, recorded int32) []int32 {
	return []int32{recorded, s.FloorBeside(p, 0), s.FloorBeside(p, schema.RoomAbove(s.lastID))}
}
