package schema

import (
	"crypto/md5"
	"fmt"
	"math"
	"strings"
)

// ReservedSubject keeps a Reservation as a soft-deleted version. Confluent's registry has no counter, and continues above the
// highest ID in its topic, from which compaction removes a permanently deleted one.
const ReservedSubject = "_chronik-reserved-ids"

// PlaceholderSubject has a Reservation for a moment, in a registry that keeps a counter.
const PlaceholderSubject = "chronik-schema-copy-placeholder"

// RoomAbove returns an ID that leaves another registry at least 10,000 IDs above its highest one, if that many remain. Its step
// is small enough to stay within the ranges of metadata.SchemaIDFloor.
func RoomAbove(highest int32) int32 {
	const step, room = 100_000, 10_000
	above := (int64(highest) + room + step - 1) / step * step
	if above > math.MaxInt32-step {
		return highest
	}
	return int32(above)
}

// Reservation returns the Avro schema that a copy imports and deletes to advance a registry's counter to an ID. No
// record has it, so a later import may still give that ID its real schema.
func Reservation(id int) string {
	return fmt.Sprintf(`{"type":"record","name":"Reserved%d","fields":[]}`, id)
}

// IsReservation reports whether the GUID of an ID belongs to its Reservation.
func IsReservation(id int, guid string) bool {
	return strings.EqualFold(guid, GUID(md5.Sum([]byte(Reservation(id)))).String())
}
