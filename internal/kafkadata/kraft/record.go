// Package kraft reads and writes the metadata of Apache Kafka 3.3 to 4.4 in KRaft mode.
//
// Decode and Record.Encode convert single records. Replay builds an Image from the files of __cluster_metadata-0,
// and Image.Snapshot converts an image back to records. The package opens no files and starts no goroutines. Its
// errors never contain configuration values or credentials.
package kraft

import (
	"encoding/base64"
	"encoding/binary"
	"errors"
	"fmt"
	"reflect"
	"slices"
)

// TopicName is the topic whose only partition is Kafka's metadata log.
const TopicName = "__cluster_metadata"

var (
	// ErrUnknownType means that no supported Kafka release writes this type of record.
	ErrUnknownType = errors.New("unknown KRaft record type")
	// ErrUnknownVersion means that no supported Kafka release writes this version of the record or its frame.
	ErrUnknownVersion = errors.New("unknown KRaft record version")
	// ErrMalformed means that a record does not match its schema.
	ErrMalformed = errors.New("malformed KRaft record")
	// ErrInconsistent means that a record contradicts the records before it.
	ErrInconsistent = errors.New("inconsistent KRaft metadata")
	// ErrIncomplete means that a required part of a log or snapshot is missing or corrupt.
	ErrIncomplete = errors.New("incomplete KRaft metadata")
)

// UUID identifies a topic, a directory, an ACL or an incarnation of a node.
type UUID [16]byte

// String returns the form that Kafka prints.
func (u UUID) String() string { return base64.RawURLEncoding.EncodeToString(u[:]) }

// Record is a metadata record or a control record.
type Record struct {
	Version int16
	Data    any // a value of one of the record types, such as Topic
}

// A metadata record has no key. Its value starts with three varints: frameVersion, the type and the version.
// A control record's key has two int16s: 0 and the type. Its value starts with the version as an int16.
const frameVersion = 1

// Decode decodes a record of a metadata log or snapshot. control is the attribute of its batch. Like Kafka, it
// skips unknown tagged fields. The result shares no memory with the arguments.
func Decode(control bool, key, value []byte) (Record, error) {
	d := decoder{rest: value}
	id, err := d.frame(control, key)
	if err != nil {
		return Record{}, err
	}
	i := slices.IndexFunc(kinds, func(k kind) bool { return k.id == id && k.control == control })
	if i < 0 && control {
		return Record{}, fmt.Errorf("%w %d in a control batch", ErrUnknownType, id)
	}
	if i < 0 {
		return Record{}, fmt.Errorf("%w %d", ErrUnknownType, id)
	}
	k := kinds[i]
	if err := k.checkVersion(d.version); err != nil {
		return Record{}, err
	}
	data := reflect.New(reflect.TypeOf(k.zero)).Elem()
	if d.whole(data, false); d.err != nil {
		return Record{}, fmt.Errorf("%s version %d: %w", k.name, d.version, d.err)
	}
	return Record{Version: int16(d.version), Data: data.Interface()}, nil
}

// frame reads the record's version into d, and returns its type.
func (d *decoder) frame(control bool, key []byte) (id int, err error) {
	if !control {
		if v := d.uvarint(); d.err == nil && v != frameVersion {
			return 0, fmt.Errorf("%w: frame version %d", ErrUnknownVersion, v)
		}
		id, d.version = d.uvarint(), d.uvarint()
		return id, d.err
	}
	if len(key) < 4 {
		return 0, fmt.Errorf("%w: %d-byte control key", ErrMalformed, len(key))
	}
	if v := binary.BigEndian.Uint16(key); v != 0 {
		return 0, fmt.Errorf("%w: control key version %d", ErrUnknownVersion, v)
	}
	d.version = int(d.fixed(2))
	return int(binary.BigEndian.Uint16(key[2:])), d.err
}

// Encode is the inverse of Decode. It fails if a field is set that the record's version lacks.
func (r Record) Encode() (key, value []byte, err error) {
	k := r.kind()
	if k.zero == nil {
		return nil, nil, fmt.Errorf("%w %T", ErrUnknownType, r.Data)
	}
	e := encoder{version: int(r.Version)}
	if err := k.checkVersion(e.version); err != nil {
		return nil, nil, err
	}
	if k.control {
		key, value = appendFixed(nil, uint64(k.id), 4), appendFixed(nil, uint64(e.version), 2)
	} else {
		value = appendUvarint(appendUvarint([]byte{frameVersion}, k.id), e.version)
	}
	if value = e.appendStruct(value, reflect.ValueOf(r.Data)); e.err != nil {
		return nil, nil, fmt.Errorf("%s version %d: %w", k.name, r.Version, e.err)
	}
	return key, value, nil
}

// Type returns Kafka's name of the record's type, such as TOPIC_RECORD.
func (r Record) Type() string { return r.kind().name }

// IsControl reports whether the record belongs in a control batch.
func (r Record) IsControl() bool { return r.kind().control }

// kind returns the zero kind if Data is not of a record type.
func (r Record) kind() kind {
	for _, k := range kinds {
		if reflect.TypeOf(k.zero) == reflect.TypeOf(r.Data) {
			return k
		}
	}
	return kind{}
}

// kind describes a record type.
type kind struct {
	control    bool
	id         int
	maxVersion int
	name       string
	zero       any
}

func (k kind) checkVersion(version int) error {
	if version < 0 || version > k.maxVersion {
		return fmt.Errorf("%w %d of %s; the highest supported version is %d", ErrUnknownVersion, version, k.name, k.maxVersion)
	}
	return nil
}

// kinds lists every type that Kafka writes. The missing IDs belong to drafts and to transaction markers.
var kinds = []kind{
	{false, 0, 4, "REGISTER_BROKER_RECORD", RegisterBroker{}},
	{false, 1, 0, "UNREGISTER_BROKER_RECORD", UnregisterBroker{}},
	{false, 2, 0, "TOPIC_RECORD", Topic{}},
	{false, 3, 2, "PARTITION_RECORD", Partition{}},
	{false, 4, 0, "CONFIG_RECORD", Config{}},
	{false, 5, 2, "PARTITION_CHANGE_RECORD", PartitionChange{}},
	{false, 7, 0, "FENCE_BROKER_RECORD", FenceBroker{}},
	{false, 8, 0, "UNFENCE_BROKER_RECORD", UnfenceBroker{}},
	{false, 9, 0, "REMOVE_TOPIC_RECORD", RemoveTopic{}},
	{false, 10, 0, "DELEGATION_TOKEN_RECORD", DelegationToken{}},
	{false, 11, 0, "USER_SCRAM_CREDENTIAL_RECORD", UserScramCredential{}},
	{false, 12, 0, "FEATURE_LEVEL_RECORD", FeatureLevel{}},
	{false, 14, 0, "CLIENT_QUOTA_RECORD", ClientQuota{}},
	{false, 15, 0, "PRODUCER_IDS_RECORD", ProducerIDs{}},
	{false, 17, 3, "BROKER_REGISTRATION_CHANGE_RECORD", BrokerRegistrationChange{}},
	{false, 18, 0, "ACCESS_CONTROL_ENTRY_RECORD", AccessControlEntry{}},
	{false, 19, 0, "REMOVE_ACCESS_CONTROL_ENTRY_RECORD", RemoveAccessControlEntry{}},
	{false, 20, 0, "NO_OP_RECORD", NoOp{}},
	{false, 21, 0, "ZK_MIGRATION_STATE_RECORD", ZkMigrationState{}},
	{false, 22, 0, "REMOVE_USER_SCRAM_CREDENTIAL_RECORD", RemoveUserScramCredential{}},
	{false, 23, 0, "BEGIN_TRANSACTION_RECORD", BeginTransaction{}},
	{false, 24, 0, "END_TRANSACTION_RECORD", EndTransaction{}},
	{false, 25, 0, "ABORT_TRANSACTION_RECORD", AbortTransaction{}},
	{false, 26, 0, "REMOVE_DELEGATION_TOKEN_RECORD", RemoveDelegationToken{}},
	{false, 27, 0, "REGISTER_CONTROLLER_RECORD", RegisterController{}},
	{false, 28, 0, "CLEAR_ELR_RECORD", ClearELR{}},
	{false, 29, 0, "UNREGISTER_CONTROLLER_RECORD", UnregisterController{}},
	{true, 2, 1, "LEADER_CHANGE", LeaderChange{}},
	{true, 3, 0, "SNAPSHOT_HEADER", SnapshotHeader{}},
	{true, 4, 0, "SNAPSHOT_FOOTER", SnapshotFooter{}},
	{true, 5, 0, "KRAFT_VERSION", QuorumVersion{}},
	{true, 6, 0, "KRAFT_VOTERS", Voters{}},
}
