package state

import (
	"crypto/sha256"
	"encoding/binary"

	"github.com/chronik-stream/chronik/internal/coordinator"
	"github.com/chronik-stream/chronik/internal/metadata"
)

// Each event in which the log may lose records raises Options.IDFloor above all IDs that the metadata has reserved (see Reach).
// The next new ID follows that floor. If the remaining log or the topic of another registry has higher IDs, it skips their range
// too. The log records which floor has had its skip.

// lossRoom is how far a lost ID can be above the highest known one: the first ID beside a mirror or the topic of another
// registry can be two cycles above the previous one.
const lossRoom = 3 * idCycle

// floorValue has the Options.IDFloor under which the last skip has happened.
type floorValue struct {
	IDFloor int32 `json:"idFloor"`
}

// Floor returns the ID above which the next new schema gets its own. foreign is an ID up to which another registry may
// assign IDs, or 0.
func (s *State) Floor(foreign int32) int32 {
	return s.afterLosses(max(s.lastID, s.sourceFloor(), foreign))
}

// Reserve returns the records after which all new IDs exceed an ID. It returns none if they do so already.
func (s *State) Reserve(id int32) []coordinator.Record {
	if s.Floor(0) >= id {
		return nil
	}
	return []coordinator.Record{Key{Kind: KindCounter}.record(counterValue{LastID: id})}
}

// IsReservation reports whether the record with a key only keeps the registry from assigning some IDs.
func IsReservation(key []byte) bool {
	k, known, err := ParseKey(key)
	return err == nil && known && (k.Kind == KindCounter || k.Kind == KindFloor)
}

// IsSchema reports whether the record with a key may have a schema or a version.
func IsSchema(key []byte) bool {
	k, known, err := ParseKey(key)
	return err != nil || !known || k.Kind == KindSchema || k.Kind == KindVersion
}

// MaxID returns the highest ID that this registry may have assigned, also in records that its log has lost.
func (s *State) MaxID() int32 { return s.afterLosses(s.lastID) }

// afterLosses returns an ID above those that lost records may have assigned, given the highest known one.
func (s *State) afterLosses(highest int32) int32 {
	highest = max(highest, s.skippedFloor)
	if s.idFloor <= s.skippedFloor {
		return highest
	}
	nextRange := ((int64(highest)+lossRoom)/metadata.SchemaIDRange + 1) * metadata.SchemaIDRange
	return max(highest, s.idFloor, int32(min(nextRange, metadata.MaxSchemaIDFloor)))
}

// Reach returns the ID up to which this registry and its sources may assign IDs next. The metadata must have reserved it before
// the state is written, because only the log knows it otherwise.
func (s *State) Reach() int32 {
	return min(s.Floor(0), metadata.MaxSchemaIDFloor) + lossRoom
}

// FloorAfterRestore is the floor after a cluster restore or a quorum recovery. Nothing in the metadata shows which ranges were used
// since, also by an earlier restore or recovery of it. The cluster therefore enters a range at one of 70,000 positions, which the
// identity of that event selects. beside raises a floor as FloorBeside does, if the cluster has a source.
func FloorAfterRestore(identity string, floor int32, beside func(floor int32) int32) int32 {
	if floor == 0 || floor%metadata.SchemaIDRange != 0 {
		return beside(floor)
	}
	const cycles = (metadata.SchemaIDRange - lossRoom) / idCycle // so that the next skip reaches the next range
	sum := sha256.Sum256([]byte(identity))
	position := int32(binary.BigEndian.Uint32(sum[:]) % (cycles * idRoom))
	return beside(floor+position/idRoom*idCycle) + position%idRoom
}

// mayFollowUnknownIDs reports whether an ID is where a registry continues after a loss, or beside the source of a mirror. Unlike
// the mirror, the ID remains after a cutover.
func mayFollowUnknownIDs(id int32) bool {
	return id > metadata.SchemaIDRange || id%idCycle > lowerRangeStart
}

// recordSkip returns the record that accompanies the first new ID after a loss, if any.
func (s *State) recordSkip() []coordinator.Record {
	if s.idFloor <= s.skippedFloor {
		return nil
	}
	return []coordinator.Record{Key{Kind: KindFloor}.record(floorValue{IDFloor: s.idFloor})}
}

func (s *State) applyFloor(value []byte) error {
	v, err := decode[floorValue](value)
	if v != nil {
		s.skippedFloor = max(s.skippedFloor, v.IDFloor)
	}
	return err
}
