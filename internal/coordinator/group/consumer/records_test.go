package consumer

import (
	"encoding/hex"
	"reflect"
	"testing"
	"time"

	"github.com/chronik-stream/chronik/internal/coordinator/group/membership"
)

// Kafka 4.4.0's generated classes wrote these values.
const (
	goldenGroup   = "0000000000030100080000000000000005"
	goldenPattern = "00000202740000000000000001000000000000000200"
	goldenProfile = "0000026902720263032f6802027404752e2a000003e80672616e676501000100"
	goldenClassic = "0000000001010101000000000001000c01000003e802027002070000"
	goldenTarget  = "000002000000000000000000000000000000090300000000000000010000"
	goldenCurrent = "00000000000300000002010102000000000000000000000000000000090200000001010005020000000200"
)

func checkGolden[V any](t *testing.T, golden string, encode func(V) []byte, parse func([]byte) (V, error), v V) {
	t.Helper()
	b := encode(v)
	if got := hex.EncodeToString(b); got != golden {
		t.Errorf("%T is encoded as\n%s, want\n%s", v, got, golden)
	}
	if got, err := parse(b); err != nil || !reflect.DeepEqual(got, v) {
		t.Errorf("parsed %+v (%v), want %+v", got, err, v)
	}
	for n := range b {
		if _, err := parse(b[:n]); err == nil {
			t.Errorf("the first %d bytes of a %T were accepted", n, v)
		}
	}
	b[1] = 1
	if _, err := parse(b); err == nil {
		t.Errorf("version 1 of a %T was accepted", v)
	}
}

func TestValuesHaveKafkasFormat(t *testing.T) {
	topic := TopicID{15: 9}
	checkGolden(t, goldenGroup, GroupValue.Encode, ParseGroup, GroupValue{Epoch: 3, Hash: 5})
	checkGolden(t, goldenPattern, (*PatternValue).Encode, ParsePattern, &PatternValue{Topics: []string{"t"}, Version: 1, Millis: 2})
	checkGolden(t, goldenProfile, EncodeProfile, ParseProfile, &Profile{
		InstanceID: "i", Rack: "r", ClientID: "c", ClientHost: "/h", RebalanceTimeout: time.Second,
		Spec: Subscription{Topics: []string{"t"}, Pattern: "u.*", Assignor: "range"},
	})
	checkGolden(t, goldenClassic, EncodeProfile, ParseProfile, &Profile{
		Spec: Subscription{Classic: &Classic{SessionTimeout: time.Second, Protocols: []Protocol{{"p", []byte{7}}}}},
	})
	checkGolden(t, goldenTarget, EncodeTarget, ParseTarget, Set{topic: {0, 1}})
	checkGolden(t, goldenCurrent, EncodeCurrent, ParseCurrent, &Current{
		Epoch: 3, PreviousEpoch: 2, State: membership.Unrevoked, Revoking: membership.Grants[TopicID]{topic: {{Partition: 1, Epoch: 2}}},
	})
}

func checkRoundTrip[V any](t *testing.T, b []byte, encode func(V) []byte, parse func([]byte) (V, error)) {
	t.Helper()
	v, err := parse(b)
	if err != nil {
		return
	}
	if again, err := parse(encode(v)); err != nil || string(encode(again)) != string(encode(v)) {
		t.Errorf("%+v became %+v (%v)", v, again, err)
	}
}

func FuzzValues(f *testing.F) {
	for _, golden := range []string{goldenGroup, goldenPattern, goldenProfile, goldenClassic, goldenTarget, goldenCurrent} {
		b, _ := hex.DecodeString(golden)
		f.Add(b)
	}
	f.Fuzz(func(t *testing.T, b []byte) {
		checkRoundTrip(t, b, GroupValue.Encode, ParseGroup)
		checkRoundTrip(t, b, (*PatternValue).Encode, ParsePattern)
		checkRoundTrip(t, b, EncodeProfile, ParseProfile)
		checkRoundTrip(t, b, EncodeTarget, ParseTarget)
		checkRoundTrip(t, b, EncodeCurrent, ParseCurrent)
	})
}
