package txn

import (
	"encoding/binary"
	"errors"
	"fmt"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/chronik-stream/chronik/internal/coordinator"
	"github.com/chronik-stream/chronik/internal/metadata"
	"github.com/chronik-stream/chronik/internal/wire"
)

// Topic is the internal topic of transactional ids.
const Topic = metadata.TransactionStateTopic

const (
	keyVersion   = 0
	valueVersion = 1 // the first flexible one

	// Chronik's tagged fields, which Kafka ignores.
	tagBump    uint32 = 0x4348
	tagSetBack uint32 = 0x4349
)

// valueShape has the fields behind the version. Source: TransactionLogValue of Kafka 4.4.
var valueShape = wire.ParseShape("i64 i16 i32 i8 [{str [i32]}] i64 i64")

var errShort = errors.New("shorter than its version")

// ParseKey returns the transactional id in the key of a record. known is false for another kind of record.
func ParseKey(b []byte) (id string, known bool, err error) {
	if len(b) < 2 {
		return "", false, fmt.Errorf("key of a record of %s: %w", Topic, errShort)
	}
	if binary.BigEndian.Uint16(b) != keyVersion {
		return "", false, nil
	}
	var k kmsg.TxnMetadataKey
	if err := k.ReadFrom(b); err != nil {
		return "", false, fmt.Errorf("key of a transactional id: %w", err)
	}
	return k.TransactionalID, true, nil
}

// ParseValue reads the value of a transactional id's record.
func ParseValue(b []byte) (Metadata, error) {
	md, err := parseValue(b)
	if err != nil {
		return Metadata{}, fmt.Errorf("value of a transactional id: %w", err)
	}
	return md, nil
}

func parseValue(b []byte) (md Metadata, err error) {
	if len(b) < 2 {
		return md, errShort
	}
	version := int16(binary.BigEndian.Uint16(b))
	if version < 0 || version > valueVersion {
		return md, fmt.Errorf("unsupported version %d (supported: 0 to %d); a newer release wrote this record", version, valueVersion)
	}
	// kmsg does not check the number of tagged fields against the length.
	if _, err := valueShape.Check(b[2:], version, version >= 1); err != nil {
		return md, err
	}
	v := kmsg.NewTxnMetadataValue()
	if err := v.ReadFrom(b); err != nil {
		return md, err
	}
	md = Metadata{
		Producer: Producer{v.ProducerID, v.ProducerEpoch}, PreviousID: v.PreviousProducerID, NextID: v.NextProducerID,
		StartMillis: v.StartTimestamp, UpdateMillis: v.LastUpdateTimestamp, TimeoutMillis: v.TimeoutMillis,
		State: State(v.State), Version2: v.ClientTransactionVersion >= 2,
	}
	if md.State < Empty || md.State > CompleteAbort || v.ProducerID < 0 || v.ProducerEpoch < 0 || md.NextID < NoProducerID {
		return md, fmt.Errorf("invalid state %d, producer %v or next producer id %d", v.State, md.Producer, md.NextID)
	}
	var partitions []Partition
	for _, t := range v.Topics {
		for _, index := range t.Partitions {
			partitions = append(partitions, Partition{t.Topic, index})
		}
	}
	md.Partitions = Partitions(nil).with(partitions)
	v.UnknownTags.Each(func(tag uint32, value []byte) {
		switch {
		case tag == tagBump && len(value) == 1:
			md.Bump = Bump(value[0])
		case tag == tagSetBack && len(value) == 8:
			md.SetBackMillis = int64(binary.BigEndian.Uint64(value))
		}
	})
	return md, nil
}

// Tombstone returns the record that deletes a transactional id.
func Tombstone(id string) coordinator.Record {
	k := kmsg.TxnMetadataKey{Version: keyVersion, TransactionalID: id}
	return coordinator.Record{Key: k.AppendTo(nil)}
}

// Record returns the record that stores md for a transactional id.
func (md *Metadata) Record(id string) coordinator.Record {
	v := kmsg.NewTxnMetadataValue()
	v.Version, v.State, v.TimeoutMillis = valueVersion, kmsg.TransactionState(md.State), md.TimeoutMillis
	v.ProducerID, v.ProducerEpoch = md.Producer.ID, md.Producer.Epoch
	v.PreviousProducerID, v.NextProducerID = md.PreviousID, md.NextID
	v.StartTimestamp, v.LastUpdateTimestamp = md.StartMillis, md.UpdateMillis
	if md.Version2 {
		v.ClientTransactionVersion = 2
	}
	if md.State != Empty { // Kafka reads a null list only in that state
		v.Topics = []kmsg.TxnMetadataValueTopic{}
	}
	for topic, indexes := range md.Partitions.ByTopic {
		v.Topics = append(v.Topics, kmsg.TxnMetadataValueTopic{Topic: topic, Partitions: indexes})
	}
	if md.Bump != BumpFinal {
		v.UnknownTags.Set(tagBump, []byte{byte(md.Bump)})
	}
	if md.SetBackMillis != 0 {
		v.UnknownTags.Set(tagSetBack, binary.BigEndian.AppendUint64(nil, uint64(md.SetBackMillis)))
	}
	r := Tombstone(id)
	r.Value = v.AppendTo(make([]byte, 0, 128))
	return r
}
