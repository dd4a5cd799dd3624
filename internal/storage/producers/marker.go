package producers

import (
	"encoding/binary"
	"fmt"

	"github.com/chronik-stream/chronik/internal/record"
)

// Marker is the end of a transaction, as a control batch says it.
type Marker struct {
	Commit           bool // else it was aborted
	CoordinatorEpoch int32
}

// ParseMarker reads the one record of a control batch. Its key holds a version and the type, its value a version and the
// coordinator's epoch. A batch that is no control batch has the coordinator epoch -1.
func ParseMarker(b record.Batch) (Marker, error) {
	m := Marker{CoordinatorEpoch: -1}
	if !b.IsControl() {
		return m, nil
	}
	for r, err := range b.Records(len(b)) {
		if err != nil {
			return m, err
		}
		if len(r.Key) < 4 || len(r.Value) < 6 {
			return m, fmt.Errorf("%w: control record with a %d-byte key and a %d-byte value", record.ErrInvalidRecord, len(r.Key), len(r.Value))
		}
		m.Commit = r.Key[3] == 1
		m.CoordinatorEpoch = int32(binary.BigEndian.Uint32(r.Value[2:]))
		break
	}
	return m, nil
}
