package streams

import (
	"bytes"
	"reflect"
	"testing"
	"time"

	"github.com/chronik-stream/chronik/internal/coordinator/group/membership"
)

// addCodec checks that a sample survives encoding and that its prefixes are rejected, and adds it to the corpus.
// The result checks that any value that parses has a stable encoding.
func addCodec[V any](f *testing.F, sample V, encode func(V) []byte, parse func([]byte) (V, error)) func(*testing.T, []byte) {
	b := encode(sample)
	if got, err := parse(b); err != nil || !reflect.DeepEqual(got, sample) {
		f.Errorf("got %+v and error %v, want %+v", got, err, sample)
	}
	for n := range b {
		if _, err := parse(b[:n]); err == nil {
			f.Errorf("%T: %d of %d bytes parse", sample, n, len(b))
		}
	}
	f.Add(b)
	return func(t *testing.T, b []byte) {
		if v, err := parse(b); err == nil {
			if again, err := parse(encode(v)); err != nil || !bytes.Equal(encode(again), encode(v)) {
				t.Errorf("%+v became %+v, error %v", v, again, err)
			}
		}
	}
}

func FuzzRecords(f *testing.F) {
	profile := &Profile{
		InstanceID: "i", Rack: "r", ClientID: "c", ClientHost: "h", RebalanceTimeout: time.Minute,
		Spec: Spec{1, "p", &Endpoint{"localhost", 65535}, []KeyValue{{"zone", "a"}}},
	}
	current := &Current{
		Epoch: 5, PreviousEpoch: 4, State: membership.Unrevoked,
		Assigned: membership.Grants[Role]{{"0", false}: {{Partition: 1, Epoch: 3}}, {"1", true}: {{Partition: 2, Epoch: 5}}},
		Revoking: membership.Grants[Role]{{"1", false}: {{Partition: 2, Epoch: 2}}},
	}
	checks := []func(*testing.T, []byte){
		addCodec(f, Metadata{3, -7, 0, 2}, Metadata.Encode, ParseMetadata),
		addCodec(f, profile, EncodeProfile, ParseProfile),
		addCodec(f, current, EncodeCurrent, ParseCurrent),
		addCodec(f, current.Assigned.Set(), EncodeTarget, ParseTarget),
		addCodec(f, joinLayout(f, 1, 1).Topology, (*Topology).Encode, ParseTopology),
	}
	f.Fuzz(func(t *testing.T, b []byte) {
		for _, check := range checks {
			check(t, b)
		}
		if topology, err := ParseTopology(b); err == nil {
			if size := len(topology.Encode()); len(topology.Subtopologies) > 0 && size > topology.Bytes() {
				t.Errorf("a topology of %d bytes counts as %d", size, topology.Bytes())
			}
			Sticky(topology.Resolve(func(string) int32 { return 2 }), candidates(2, 1), 1)
		}
	})
}
