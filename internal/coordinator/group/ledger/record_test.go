package ledger

import (
	"bytes"
	"encoding/hex"
	"reflect"
	"testing"

	"github.com/chronik-stream/chronik/internal/coordinator/group/membership"
)

// Kafka 4.4.0's generated class wrote these values, the second with tagIntent as an unknown field.
const (
	goldenPlain  = "00000200000000000000000000000000000009027402000000010002000000000000000000000000000000090274020000000000020000000000000000000000000000000802750000"
	goldenTagged = "000002000000000000000000000000000000090274020000000101c8860108000000000000002a02000000000000000000000000000000090274020000000000020000000000000000000000000000000802750001c88601050000000701"
)

func TestValueHasKafkasFormat(t *testing.T) {
	topics := func(start int64) map[TopicID]*Topic {
		return map[TopicID]*Topic{
			{15: 9}: {Name: "t", Initialized: []int32{0}, Initializing: map[int32]int64{1: start}},
			{15: 8}: {Name: "u", Deleting: true},
		}
	}
	tagged := Ledger{Epoch: 7, DeletesGroup: true, Topics: topics(42)}
	if got := hex.EncodeToString(tagged.Encode()); got != goldenTagged {
		t.Errorf("encoded as\n%s, want\n%s", got, goldenTagged)
	}
	for golden, want := range map[string]Ledger{goldenPlain: {Topics: topics(0)}, goldenTagged: tagged} {
		b, _ := hex.DecodeString(golden)
		if got, err := Parse(b); err != nil || !reflect.DeepEqual(got, want) {
			t.Errorf("%s is read as %x (%v)", golden, got.Encode(), err)
		}
		for n := range b {
			if _, err := Parse(b[:n]); err == nil {
				t.Errorf("the first %d bytes of %s were accepted", n, golden)
			}
		}
	}
}

func TestAnOpKeepsTheEpochBoundOfItsReset(t *testing.T) {
	l, topic := Ledger{Topics: map[TopicID]*Topic{}}, membership.Topic{ID: TopicID{15: 9}, Name: "t"}
	l.Reset(topic, map[int32]int64{0: 10, 1: 11, 2: 12}, map[int32]int32{0: 3, 1: 4, 2: 5})
	l.Reset(topic, map[int32]int64{1: 21}, nil)
	l.Complete([]Op{{Topic: topic.ID, Partition: 2}}, []error{nil})
	loaded, err := Parse(l.Clone().Encode())
	want := []Op{{Topic: topic.ID, StartOffset: 10, EpochBound: 3}, {Topic: topic.ID, Partition: 1, StartOffset: 21}}
	if got := loaded.Ops(nil); err != nil || !reflect.DeepEqual(got, want) {
		t.Errorf("got %+v (%v), want %+v", got, err, want)
	}
}

func FuzzParse(f *testing.F) {
	for _, golden := range []string{goldenPlain, goldenTagged} {
		b, _ := hex.DecodeString(golden)
		f.Add(b)
	}
	f.Fuzz(func(t *testing.T, b []byte) {
		if l, err := Parse(b); err == nil {
			if again, err := Parse(l.Encode()); err != nil || !bytes.Equal(again.Encode(), l.Encode()) {
				t.Errorf("%x is read back as %x (%v)", l.Encode(), again.Encode(), err)
			}
		}
	})
}
