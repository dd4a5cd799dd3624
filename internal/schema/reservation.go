package schema

import (
	"crypto/md5"
	"fmt"
	"strings"
)

// Reservation returns the Avro schema that a copy imports and permanently deletes to advance a registry's counter to an ID. No
// record has it, so a later import may still give that ID its real schema.
func Reservation(id int) string {
	return fmt.Sprintf(`{"type":"record","name":"Reserved%d","fields":[]}`, id)
}

// IsReservation reports whether the GUID of an ID belongs to its Reservation.
func IsReservation(id int, guid string) bool {
	return strings.EqualFold(guid, GUID(md5.Sum([]byte(Reservation(id)))).String())
}
