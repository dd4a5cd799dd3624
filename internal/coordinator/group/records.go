package group

import (
	"encoding/binary"
	"errors"
	"fmt"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/chronik-stream/chronik/internal/coordinator"
	"github.com/chronik-stream/chronik/internal/coordinator/group/consumer"
	"github.com/chronik-stream/chronik/internal/coordinator/group/ledger"
	"github.com/chronik-stream/chronik/internal/coordinator/group/streams"
	"github.com/chronik-stream/chronik/internal/metadata"
	"github.com/chronik-stream/chronik/internal/wire"
)

// Topic is the internal topic of group metadata and committed offsets.
const Topic = metadata.OffsetsTopic

// KeyKind is the kind of a record of __consumer_offsets.
type KeyKind uint8

// The kinds of keys. Records of unknown types are KeyOther, and ignored.
const (
	KeyOther KeyKind = iota
	KeyOffset
	KeyGroup  // the record of a classic group
	KeyModern // any record of a group of another type
)

// modernKeys has the keys of modern groups, by version. Each has the group id, and a named key has a second string.
var modernKeys = map[int16]struct {
	typ   Type
	named bool
}{
	consumer.KeyGroup:       {Consumer, false},
	consumer.KeyProfile:     {Consumer, true},
	consumer.KeyTargetEpoch: {Consumer, false},
	consumer.KeyTarget:      {Consumer, true},
	consumer.KeyCurrent:     {Consumer, true},
	consumer.KeyPattern:     {Consumer, true},

	consumer.KeyShareProfile:     {Share, true},
	consumer.KeyShareGroup:       {Share, false},
	consumer.KeyShareTargetEpoch: {Share, false},
	consumer.KeyShareTarget:      {Share, true},
	consumer.KeyShareCurrent:     {Share, true},
	ledger.Key:                   {Share, false},

	streams.KeyGroup:       {Streams, false},
	streams.KeyProfile:     {Streams, true},
	streams.KeyTargetEpoch: {Streams, false},
	streams.KeyTarget:      {Streams, true},
	streams.KeyCurrent:     {Streams, true},
	streams.KeyTopology:    {Streams, false},
}

// Key is the key of a record.
type Key struct {
	Kind      KeyKind
	Version   int16
	Group     string
	Topic     string // KeyOffset
	Partition int32  // KeyOffset
	Type      Type   // KeyModern
	Name      string // KeyModern: the member id or the pattern, if the key has one
}

// Highest versions of values that can be read, and the ones that are written.
const (
	offsetKeyVersion, groupKeyVersion        = 1, 2
	maxOffsetValue, maxGroupValue            = 4, 4
	offsetValue, offsetValueExpiring         = 4, 1
	groupValue, groupValueAwaiting           = 3, 4
	tagAwaitsSync                     uint32 = 0x4348
	tagNeedsRebalance                 uint32 = 0x4349
	tagLocal                          uint32 = 0x434a
	tagReplaced                       uint32 = 0x434b
)

// errShort refuses a key or value without a version.
var errShort = errors.New("shorter than its version")

// ParseKey reads the key of a record of __consumer_offsets.
func ParseKey(b []byte) (Key, error) {
	if len(b) < 2 {
		return Key{}, fmt.Errorf("key of a record of %s: %w", Topic, errShort)
	}
	switch version := int16(binary.BigEndian.Uint16(b)); version {
	case 0, offsetKeyVersion:
		var k kmsg.OffsetCommitKey
		if err := k.ReadFrom(b); err != nil {
			return Key{}, fmt.Errorf("key of a committed offset, version %d: %w", version, err)
		}
		return Key{Kind: KeyOffset, Version: version, Group: k.Group, Topic: k.Topic, Partition: k.Partition}, nil
	case groupKeyVersion:
		var k kmsg.GroupMetadataKey
		if err := k.ReadFrom(b); err != nil {
			return Key{}, fmt.Errorf("key of group metadata, version %d: %w", version, err)
		}
		return Key{Kind: KeyGroup, Version: version, Group: k.Group}, nil
	default:
		return parseModernKey(version, b[2:])
	}
}

func parseModernKey(version int16, b []byte) (Key, error) {
	layout, known := modernKeys[version]
	if !known {
		return Key{Kind: KeyOther, Version: version}, nil
	}
	r := wire.Reader{B: b}
	key := Key{Kind: KeyModern, Version: version, Type: layout.typ, Group: string(r.String(false))}
	if layout.named {
		key.Name = string(r.String(false))
	}
	if r.Err() != nil {
		return Key{}, fmt.Errorf("key of a %v group, version %d: %w", layout.typ, version, r.Err())
	}
	return key, nil
}

func modernKey(version int16, group, name string) []byte {
	b := binary.BigEndian.AppendUint16(make([]byte, 0, 6+len(group)+len(name)), uint16(version))
	b = append(binary.BigEndian.AppendUint16(b, uint16(len(group))), group...)
	if modernKeys[version].named {
		b = append(binary.BigEndian.AppendUint16(b, uint16(len(name))), name...)
	}
	return b
}

// ParseOffset reads the value of a committed offset. Topic and Partition stay empty: they are in the key.
func ParseOffset(b []byte) (Committed, error) {
	var v kmsg.OffsetCommitValue
	if err := readValue(b, offsetShape, maxOffsetValue, &v); err != nil {
		return Committed{}, fmt.Errorf("value of a committed offset: %w", err)
	}
	c := Committed{
		TopicID: v.TopicID, Offset: v.Offset, LeaderEpoch: v.LeaderEpoch, Metadata: v.Metadata,
		CommitMillis: v.CommitTimestamp, ExpireMillis: -1,
	}
	if v.Version < 3 {
		c.LeaderEpoch = -1
	}
	if v.Version == 1 {
		c.ExpireMillis = v.ExpireTimestamp
	}
	v.UnknownTags.Each(func(tag uint32, value []byte) {
		switch tag {
		case tagLocal:
			c.Local = true
		case tagReplaced:
			c.Replaced = parseReplaced(value)
		}
	})
	return c, nil
}

// Metadata is the state of a group in its record.
type Metadata struct {
	ProtocolType string
	Generation   int32
	Protocol     string // empty: none
	Leader       string // empty: none
	StateMillis  int64  // when the group entered its state; -1: not known
	// AwaitsSync: the members of the generation are known, their assignments are not yet.
	AwaitsSync bool
	// NeedsRebalance: the group was downgraded from a consumer group, and its assignments may be incomplete.
	NeedsRebalance bool
	Members        []MetadataMember
}

// MetadataMember is a member in a group's record.
type MetadataMember struct {
	ID                             string
	InstanceID                     *string
	Client                         Client
	RebalanceMillis, SessionMillis int32
	Subscription, Assignment       []byte
}

// ParseMetadata reads the value of a group's record.
func ParseMetadata(b []byte) (Metadata, error) {
	var v kmsg.GroupMetadataValue
	if err := readValue(b, groupShape, maxGroupValue, &v); err != nil {
		return Metadata{}, fmt.Errorf("value of group metadata: %w", err)
	}
	md := Metadata{
		ProtocolType: v.ProtocolType, Generation: v.Generation, Protocol: orEmpty(v.Protocol), Leader: orEmpty(v.Leader),
		StateMillis: -1,
	}
	if v.Version >= 2 {
		md.StateMillis = v.CurrentStateTimestamp
	}
	v.UnknownTags.Each(func(tag uint32, _ []byte) {
		md.AwaitsSync = md.AwaitsSync || tag == tagAwaitsSync
		md.NeedsRebalance = md.NeedsRebalance || tag == tagNeedsRebalance
	})
	for _, m := range v.Members {
		mm := MetadataMember{
			ID: m.MemberID, InstanceID: m.InstanceID, Client: Client{m.ClientID, m.ClientHost},
			RebalanceMillis: m.RebalanceTimeoutMillis, SessionMillis: m.SessionTimeoutMillis,
			Subscription: m.Subscription, Assignment: m.Assignment,
		}
		if v.Version == 0 || mm.RebalanceMillis < 0 {
			mm.RebalanceMillis = mm.SessionMillis
		}
		md.Members = append(md.Members, mm)
	}
	return md, nil
}

// The fields of the values behind their version; both are flexible from version 4 on. Source: OffsetCommitValue and GroupMetadataValue of Kafka 4.4.
var (
	offsetShape = wire.ParseShape("i64 i32@3 str i64 i64@1-1")
	groupShape  = wire.ParseShape("str i32 str str i64@2 [{str str@3 str str i32@1 i32 bytes bytes}]")
)

// readValue reads a value of this shape whose version is in 0..highest. It checks the shape first, because kmsg does not: a value
// that claims four billion tagged fields would keep its partition loading for minutes.
func readValue(b []byte, shape wire.Shape, highest int16, v interface{ ReadFrom([]byte) error }) error {
	if len(b) < 2 {
		return errShort
	}
	version := int16(binary.BigEndian.Uint16(b))
	if version < 0 || version > highest {
		return fmt.Errorf("unsupported version %d (supported: 0 to %d); a newer release wrote this record", version, highest)
	}
	if _, err := shape.Check(b[2:], version, version >= 4); err != nil {
		return err
	}
	return v.ReadFrom(b)
}

func offsetKey(group string, tp TopicPartition) []byte {
	k := kmsg.OffsetCommitKey{Version: offsetKeyVersion, Group: group, Topic: tp.Topic, Partition: tp.Partition}
	return k.AppendTo(nil)
}

func groupKey(group string) []byte {
	k := kmsg.GroupMetadataKey{Version: groupKeyVersion, Group: group}
	return k.AppendTo(nil)
}

// OffsetRecord is the record of a committed offset. Only version 1 of the value has an expiry time.
func OffsetRecord(group string, c Committed) coordinator.Record {
	v := kmsg.OffsetCommitValue{
		Version: offsetValue, Offset: c.Offset, LeaderEpoch: c.LeaderEpoch, Metadata: c.Metadata,
		CommitTimestamp: c.CommitMillis, TopicID: c.TopicID,
	}
	if c.ExpireMillis >= 0 {
		v.Version, v.ExpireTimestamp = offsetValueExpiring, c.ExpireMillis
	}
	if c.Local {
		v.UnknownTags.Set(tagLocal, []byte{})
	}
	if c.Replaced != nil {
		v.UnknownTags.Set(tagReplaced, c.Replaced.encode())
	}
	return coordinator.Record{Key: offsetKey(group, c.TopicPartition), Value: v.AppendTo(nil)}
}

func offsetTombstone(group string, tp TopicPartition) coordinator.Record {
	return coordinator.Record{Key: offsetKey(group, tp)}
}

func groupTombstone(group string) coordinator.Record {
	return coordinator.Record{Key: groupKey(group)}
}

// groupRecord is the record of a group's metadata.
func groupRecord(group string, md Metadata) coordinator.Record {
	v := kmsg.GroupMetadataValue{
		Version: groupValue, ProtocolType: md.ProtocolType, Generation: md.Generation,
		Protocol: orNil(md.Protocol), Leader: orNil(md.Leader), CurrentStateTimestamp: md.StateMillis,
	}
	if md.AwaitsSync {
		v.Version = groupValueAwaiting
		v.UnknownTags.Set(tagAwaitsSync, []byte{})
	}
	if md.NeedsRebalance {
		v.Version = groupValueAwaiting
		v.UnknownTags.Set(tagNeedsRebalance, []byte{})
	}
	for _, m := range md.Members {
		v.Members = append(v.Members, kmsg.GroupMetadataValueMember{
			MemberID: m.ID, InstanceID: m.InstanceID, ClientID: m.Client.ID, ClientHost: m.Client.Host,
			RebalanceTimeoutMillis: m.RebalanceMillis, SessionTimeoutMillis: m.SessionMillis,
			Subscription: m.Subscription, Assignment: m.Assignment,
		})
	}
	return coordinator.Record{Key: groupKey(group), Value: v.AppendTo(nil)}
}

func orEmpty(s *string) string {
	if s == nil {
		return ""
	}
	return *s
}

func orNil(s string) *string {
	if s == "" {
		return nil
	}
	return &s
}
