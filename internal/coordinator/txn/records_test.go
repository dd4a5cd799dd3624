package txn

import (
	"bytes"
	"encoding/hex"
	"reflect"
	"strings"
	"testing"
)

func unhex(t testing.TB, s string) []byte {
	b, err := hex.DecodeString(strings.ReplaceAll(s, " ", ""))
	if err != nil {
		t.Fatal(err)
	}
	return b
}

// The bytes follow TransactionLogKey.json and TransactionLogValue.json of Kafka 4.4.
const (
	version0Value = "0000 0000000000000007 0003 0000ea60 01 00000001 0001 74 00000001 00000002 0000000000000009 0000000000000008"
	version1Value = "0001 0000000000000007 7fff 0000ea60 02 02 0274 03 00000000 00000001 00 0000000000000009 0000000000000008" +
		" 04 0008 0000000000000006 0108 000000000000000a 0202 0002 c8860101 01"
)

func TestRecordFormat(t *testing.T) {
	md := Metadata{
		Producer: Producer{7, 32767}, PreviousID: 6, NextID: 10, StartMillis: 8, UpdateMillis: 9, Partitions: Partitions{p0, p1},
		TimeoutMillis: 60_000, State: PrepareCommit, Bump: BumpEnded, Version2: true,
	}
	r := md.Record("id")
	if !bytes.Equal(r.Key, unhex(t, "0000 0002 6964")) || !bytes.Equal(r.Value, unhex(t, version1Value)) {
		t.Errorf("got key %x and value %x", r.Key, r.Value)
	}
	if got, err := ParseValue(r.Value); err != nil || !reflect.DeepEqual(got, md) {
		t.Errorf("got %+v, %v", got, err)
	}
	want := Metadata{
		Producer: Producer{7, 3}, PreviousID: NoProducerID, NextID: NoProducerID, StartMillis: 8, UpdateMillis: 9,
		Partitions: Partitions{{"t", 2}}, TimeoutMillis: 60_000, State: Ongoing,
	}
	if got, err := ParseValue(unhex(t, version0Value)); err != nil || !reflect.DeepEqual(got, want) {
		t.Errorf("version 0: got %+v, %v", got, err)
	}
}

func TestUnreadableRecords(t *testing.T) {
	whole := unhex(t, version1Value)
	for n := range whole {
		if _, err := ParseValue(whole[:n]); err == nil {
			t.Errorf("accepted the first %d bytes of a value", n)
		}
	}
	if _, err := ParseValue(unhex(t, "0002"+version1Value[4:])); err == nil || !strings.Contains(err.Error(), "newer release") {
		t.Errorf("version 2: %v", err)
	}
	if _, known, err := ParseKey(unhex(t, "0001 ff")); known || err != nil {
		t.Errorf("another kind of key: %v, %v", known, err)
	}
}

func FuzzRecord(f *testing.F) {
	f.Add(unhex(f, "0000 0001 61"), unhex(f, version0Value))
	f.Add(unhex(f, "0000 0001 61"), unhex(f, version1Value))
	negative := (&Metadata{State: Ongoing, TimeoutMillis: -1, PreviousID: NoProducerID, NextID: NoProducerID}).Record("a")
	f.Add(negative.Key, negative.Value)
	f.Fuzz(func(t *testing.T, key, value []byte) {
		id, known, _ := ParseKey(key)
		md, err := ParseValue(value)
		if !known || err != nil {
			return
		}
		rec := md.Record(id)
		if again, err := ParseValue(rec.Value); err != nil || !reflect.DeepEqual(again, md) {
			t.Fatalf("%+v is read back as %+v, %v", md, again, err)
		}
		// Whatever state is loaded, its transaction ends.
		r := newRig(t)
		r.log, r.committed = append(r.log, rec), 1
		r.takeOver()
		r.advance(md.timeout())
		if md := r.m.metadata(id); md != nil && md.State.open() {
			t.Fatalf("the transaction is still open: %+v", md)
		}
	})
}
