package consumer

import (
	"bytes"
	"encoding/hex"
	"testing"

	"github.com/chronik-stream/chronik/internal/coordinator/group/membership"
)

// Kafka 4.4.0's generated classes wrote these values.
const (
	goldenShareGroup   = "000000000003000000000000000500"
	goldenShareProfile = "000002720263032f6802027400"
	goldenShareCurrent = "0000000000030000000200020000000000000000000000000000000902000000010000"
)

func TestShareValuesHaveKafkasFormat(t *testing.T) {
	checkGolden(t, goldenShareGroup, EncodeShareGroup, ParseShareGroup, GroupValue{Epoch: 3, Hash: 5})
	checkGolden(t, goldenShareProfile, EncodeShareProfile, ParseShareProfile,
		&Profile{Rack: "r", ClientID: "c", ClientHost: "/h", Spec: Subscription{Topics: []string{"t"}}})
	checkGolden(t, goldenShareCurrent, EncodeShareCurrent, ParseShareCurrent,
		&Current{Epoch: 3, PreviousEpoch: 2, Assigned: membership.Grants[TopicID]{{15: 9}: {{Partition: 1, Epoch: 3}}}})
}

func FuzzShareValues(f *testing.F) {
	for _, golden := range []string{goldenShareGroup, goldenShareProfile, goldenShareCurrent} {
		b, _ := hex.DecodeString(golden)
		f.Add(b)
	}
	f.Fuzz(func(t *testing.T, b []byte) {
		checkStableEncoding(t, b, EncodeShareGroup, ParseShareGroup)
		checkStableEncoding(t, b, EncodeShareProfile, ParseShareProfile)
		checkStableEncoding(t, b, EncodeShareCurrent, ParseShareCurrent)
	})
}

func checkStableEncoding[V any](t *testing.T, b []byte, encode func(V) []byte, parse func([]byte) (V, error)) {
	if v, err := parse(b); err == nil {
		if again, err := parse(encode(v)); err != nil || !bytes.Equal(encode(again), encode(v)) {
			t.Errorf("%+v is read back as %+v (%v)", v, again, err)
		}
	}
}
