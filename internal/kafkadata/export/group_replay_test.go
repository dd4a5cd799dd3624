package export

import (
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/chronik-stream/chronik/internal/coordinator"
	"github.com/chronik-stream/chronik/internal/coordinator/group"
	"github.com/chronik-stream/chronik/internal/metadata"
)

// groupRecord returns a record of the group g with a key type, or with a negative one its tombstone.
func groupRecord(keyType int) coordinator.Record {
	r := coordinator.Record{Key: []byte{0, byte(max(keyType, -keyType)), 0, 1, 'g'}}
	switch r.Key[1] {
	case 1:
		r = group.OffsetRecord("g", group.Committed{ExpireMillis: -1})
	case 2:
		r.Value = (&kmsg.GroupMetadataValue{Version: 3, ProtocolType: "consumer"}).AppendTo(nil)
	case 3, 6, 20:
		r.Value = []byte{0, 0, 0, 0, 0, 1, 0} // epoch 1
	case 5, 7, 19:
		r.Key, r.Value = append(r.Key, 0, 1, 'm'), []byte{0, 0, 1, 0} // an empty target
	case 8:
		r.Key, r.Value = append(r.Key, 0, 1, 'm'), []byte{0, 0, 0, 0, 0, 1, 0, 0, 0, 0, 0, 1, 1, 0} // epoch 1, without partitions
	}
	if keyType < 0 {
		r.Value = nil
	}
	return r
}

func TestGroupRecordsThatKafkaCannotReplayBlock(t *testing.T) {
	const fails, hides = "would load no group", "would not return its offsets"
	for name, c := range map[string]struct{ keyTypes, want string }{
		"upgrade and downgrade":          {"1 2 -2 8 7 3 6 -8 -7 -5 -6 -3 2", ""},
		"offsets before a streams group": {"1 20", ""},
		"tombstones without a group":     {"-5 -19 -3 -17 1", ""},
		"lost downgrade":                 {"3 2", ""},
		"lost upgrade":                   {"2 3", fails},
		"lost deletion":                  {"3 20", fails},
		"tombstone of a former type":     {"3 2 -6 -3", fails},
		"lost departure":                 {"8 3 -6 -3", fails},
		"remaining target":               {"7 -6", fails},
		"remaining assignment":           {"8 -5", fails},
		"remaining target epoch":         {"3 6 -3", fails},
		"compacted types":                {"1 -5 -19 3", fails},
		"types before Kafka compacts":    {"1 3 -5 -6 -3 20 -20 -17 3", fails},
		"late classic tombstone":         {"1 3 -2", hides},
		"deleted group":                  {"1 2 -1 -2", ""},
	} {
		var records []coordinator.Record
		for field := range strings.FieldsSeq(c.keyTypes) {
			keyType, err := strconv.Atoi(field)
			if err != nil {
				t.Fatal(err)
			}
			records = append(records, groupRecord(keyType))
		}
		n, image := leaderOf(t, metadata.OffsetsTopic, records...)
		n.Metadata = &Metadata{Image: metadata.Empty()}
		err := Blocked(n.CheckGroups(&Snapshot{Image: image}, time.Hour))
		if (err != nil) != (c.want != "") || err != nil && !strings.Contains(err.Error(), c.want) {
			t.Errorf("%s: %v", name, err)
		}
	}
}
