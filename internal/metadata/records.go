package metadata

import (
	"fmt"
	"math"
	"slices"
	"unicode/utf8"

	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"

	clusterv1 "github.com/chronik-stream/chronik/proto/cluster/v1"
	metadatav1 "github.com/chronik-stream/chronik/proto/metadata/v1"
)

// Format is that of the envelopes and snapshots this version writes and reads.
const Format = 1

// MaxEntryBytes bounds the size of the records of one entry.
const MaxEntryBytes = 1 << 20

// marshal writes fields in the order of their numbers; no message here has maps.
func marshal(m proto.Message) []byte {
	// The only errors are invalid UTF-8, which CheckRecords refuses, and sizes
	// above 2 GiB.
	b, _ := proto.MarshalOptions{Deterministic: true}.Marshal(m)
	return b
}

// Encode encodes the data of an entry, and sets its format if that is 0. Equal envelopes give equal bytes. Records that Decode would refuse
// are an error here.
func Encode(e *metadatav1.Envelope) ([]byte, error) {
	if err := CheckRecords(e.GetRecords()); err != nil {
		return nil, err
	}
	if e.Format == 0 {
		e.Format = Format
	}
	b, err := proto.MarshalOptions{Deterministic: true}.Marshal(e)
	if err != nil {
		return nil, fmt.Errorf("encode an entry of %d records: %w", len(e.GetRecords()), err)
	}
	return b, nil
}

// Decode decodes the data of an entry and checks its records. The error wraps ErrCorrupt or ErrUnknown; after either of them, the node must
// stop.
func Decode(data []byte) (*metadatav1.Envelope, error) {
	e := &metadatav1.Envelope{}
	if err := proto.Unmarshal(data, e); err != nil {
		return nil, fmt.Errorf("%w: an entry of %d bytes is not a valid envelope: %w", ErrCorrupt, len(data), err)
	}
	if e.GetFormat() > Format {
		return nil, fmt.Errorf("%w: an entry has format %d, but this version reads %d; upgrade this node", ErrUnknown, e.GetFormat(), Format)
	}
	if e.GetFormat() == 0 {
		return nil, fmt.Errorf("%w: an entry of %d bytes has no format version", ErrCorrupt, len(data))
	}
	if u := e.ProtoReflect().GetUnknown(); len(u) > 0 {
		return nil, unknownField("envelope", u)
	}
	if err := CheckRecords(e.GetRecords()); err != nil {
		return nil, err
	}
	return e, nil
}

// RecordSize returns the size of r in an entry.
func RecordSize(r *Record) int {
	n := proto.Size(r)
	return 1 + protowire.SizeBytes(n)
}

// RecordsSize returns the size of recs in an entry, to compare with MaxEntryBytes.
func RecordsSize(recs []*Record) int {
	n := 0
	for _, r := range recs {
		n += RecordSize(r)
	}
	return n
}

// CheckRecords refuses records that Apply cannot handle: records of an unknown kind or with an unknown field (ErrUnknown), and records of an
// invalid shape, which no version writes (ErrCorrupt).
func CheckRecords(recs []*Record) error {
	for i, r := range recs {
		if err := checkRecord(r); err != nil {
			return fmt.Errorf("record %d of %d: %w", i+1, len(recs), err)
		}
	}
	return nil
}

func checkRecord(r *Record) error {
	if r.GetKind() == nil {
		if u := r.ProtoReflect().GetUnknown(); len(u) > 0 {
			n, _, _ := protowire.ConsumeTag(u)
			return fmt.Errorf("%w: unknown record kind %d; upgrade this node", ErrUnknown, n)
		}
		return fmt.Errorf("%w: the record has no kind", ErrCorrupt)
	}
	if err := checkKnown(r); err != nil {
		return err
	}
	if err := checkShape(r); err != nil {
		return fmt.Errorf("%w: %w", ErrCorrupt, err)
	}
	return nil
}

// checkKnown refuses a record with unknown fields. For the two kinds of which an entry may have ten thousand, it checks the fields directly, which
// takes a third of the time of checkUnknown.
func checkKnown(r *Record) error {
	var m protoreflect.Message
	switch k := r.GetKind().(type) {
	case *metadatav1.Record_Partition:
		if k.Partition.GetRecovery() > metadatav1.Recovery_RECOVERY_RECOVERING || k.Partition.GetRecovery() < 0 {
			return checkUnknown(r.ProtoReflect())
		}
		m = k.Partition.ProtoReflect()
	case *metadatav1.Record_PartitionChange:
		c := k.PartitionChange
		if c.Recovery != nil || c.Replicas != nil || c.Directories != nil || c.Isr != nil || c.LastKnownElr != nil ||
			c.Elr != nil || c.Adding != nil || c.Removing != nil {
			return checkUnknown(r.ProtoReflect())
		}
		m = c.ProtoReflect()
	default:
		return checkUnknown(r.ProtoReflect())
	}
	if len(r.ProtoReflect().GetUnknown()) > 0 || len(m.GetUnknown()) > 0 {
		return checkUnknown(r.ProtoReflect())
	}
	return nil
}

// checkUnknown returns an error if a message has an unknown field or an unknown value of an enum, at any depth.
func checkUnknown(m protoreflect.Message) error {
	if u := m.GetUnknown(); len(u) > 0 {
		return unknownField(string(m.Descriptor().Name()), u)
	}
	var err error
	m.Range(func(fd protoreflect.FieldDescriptor, v protoreflect.Value) bool {
		switch {
		case fd.Kind() == protoreflect.EnumKind && !fd.IsList():
			if fd.Enum().Values().ByNumber(v.Enum()) == nil {
				err = fmt.Errorf("%w: %s of %s has the unknown value %d; upgrade this node",
					ErrUnknown, fd.Name(), m.Descriptor().Name(), v.Enum())
			}
		case fd.Kind() != protoreflect.MessageKind:
		case fd.IsList():
			list := v.List()
			for i := 0; i < list.Len() && err == nil; i++ {
				err = checkUnknown(list.Get(i).Message())
			}
		default:
			err = checkUnknown(v.Message())
		}
		return err == nil
	})
	return err
}

func unknownField(where string, u []byte) error {
	n, _, _ := protowire.ConsumeTag(u)
	return fmt.Errorf("%w: unknown field %d in %s; upgrade this node", ErrUnknown, n, where)
}

// checkShape returns an error if a record of a known kind is invalid.
func checkShape(r *Record) error {
	switch k := r.GetKind().(type) {
	case *metadatav1.Record_ClusterFormed:
		for _, f := range k.ClusterFormed.GetFounders() {
			if err := checkID("directory id of an initial voter", f.GetDirectoryId()); err != nil {
				return err
			}
		}
		return checkText("cluster id", k.ClusterFormed.GetClusterId())
	case *metadatav1.Record_FeatureLevel:
		if k.FeatureLevel.GetLevel() < 0 {
			return fmt.Errorf("feature %s has the invalid level %d", k.FeatureLevel.GetName(), k.FeatureLevel.GetLevel())
		}
		return checkText("feature name", k.FeatureLevel.GetName())
	case *metadatav1.Record_Broker:
		return checkBroker(k.Broker)
	case *metadatav1.Record_Topic:
		if err := checkText("topic name", k.Topic.GetName()); err != nil {
			return err
		}
		return checkID("topic id", k.Topic.GetId())
	case *metadatav1.Record_TopicRemoved:
		return checkID("topic id", k.TopicRemoved.GetId())
	case *metadatav1.Record_RetiredTopic:
		if err := checkText("topic name", k.RetiredTopic.GetName()); err != nil {
			return err
		}
		return checkID("topic id", k.RetiredTopic.GetId())
	case *metadatav1.Record_Partition:
		return checkPartitionRecord(k.Partition)
	case *metadatav1.Record_PartitionChange:
		return checkPartitionChange(k.PartitionChange)
	case *metadatav1.Record_Restore:
		return checkRestore(k.Restore)
	case *metadatav1.Record_Tier:
		if err := TierPointerOf(k.Tier.GetPointer()).Check(); err != nil {
			return err
		}
		return checkPartitionKey(k.Tier.GetTopicId(), k.Tier.GetIndex(), nil)
	case *metadatav1.Record_TierRemoved:
		return checkID("topic id", k.TierRemoved.GetTopicId())
	case *metadatav1.Record_Mirror:
		return checkText("mirror name", k.Mirror.GetName())
	case *metadatav1.Record_MirrorTopic:
		return checkID("topic id", k.MirrorTopic.GetTopicId())
	case *metadatav1.Record_CompactionEnded:
		return checkID("topic id", k.CompactionEnded.GetTopicId())
	case *metadatav1.Record_MirrorPartition:
		return checkPartitionKey(k.MirrorPartition.GetTopicId(), k.MirrorPartition.GetIndex(), nil)
	case *metadatav1.Record_Config:
		return checkConfigRecord(k.Config)
	case *metadatav1.Record_ClientQuota:
		return checkQuotaRecord(k.ClientQuota)
	case *metadatav1.Record_ScramCredential:
		return checkCredentialRecord(k.ScramCredential)
	case *metadatav1.Record_Acl:
		return checkACLRecord(k.Acl)
	case *metadatav1.Record_AclRemoved:
		return checkACLRecord(k.AclRemoved)
	case *metadatav1.Record_MirrorOwner:
		return checkOwnerRecord(k.MirrorOwner)
	case *metadatav1.Record_ProducerIds:
		if k.ProducerIds.GetNext() < 0 {
			return fmt.Errorf("invalid next producer id %d", k.ProducerIds.GetNext())
		}
		if floor := k.ProducerIds.GetFloor(); floor < 0 || floor > k.ProducerIds.GetNext() {
			return fmt.Errorf("invalid producer id floor %d", floor)
		}
		if k.ProducerIds.GetNoneBelowFloor() && k.ProducerIds.GetFloor() == 0 {
			return fmt.Errorf("none_below_floor is set without a floor for the next producer id %d", k.ProducerIds.GetNext())
		}
	case *metadatav1.Record_CommandResult:
		return checkResult(k.CommandResult)
	}
	return nil
}

func checkBroker(b *metadatav1.Broker) error {
	if b.GetEpoch() < 0 {
		return fmt.Errorf("broker %d has the invalid epoch %d", b.GetId(), b.GetEpoch())
	}
	if len(b.GetListeners()) == 0 && Roles(b.GetRoles()) != ControllerOnly && !brokerOf(b).Awaited() {
		return fmt.Errorf("broker %d has no listener", b.GetId())
	}
	for _, l := range b.GetListeners() {
		if l.GetSecurityProtocol() < 0 || l.GetSecurityProtocol() > math.MaxInt16 {
			return fmt.Errorf("listener %q of broker %d has the invalid security protocol %d", l.GetName(), b.GetId(), l.GetSecurityProtocol())
		}
		if err := checkTexts(l.GetName(), l.GetHost()); err != nil {
			return err
		}
	}
	for _, f := range b.GetFeatures() {
		if err := checkTexts(f.GetName()); err != nil {
			return err
		}
	}
	dirs := slices.Clone(b.GetDirectories())
	if len(b.GetMetadataDirectory()) > 0 {
		dirs = append(dirs, b.GetMetadataDirectory())
	}
	for _, s := range b.GetImpaired() {
		dirs = append(dirs, s.GetId())
	}
	for _, d := range dirs {
		if err := checkID("directory", d); err != nil {
			return err
		}
	}
	if err := checkID("incarnation", b.GetIncarnation()); err != nil {
		return err
	}
	return checkTexts(b.GetBootId(), b.GetRaftAddress(), b.GetRack(), b.GetStore(), b.GetStoreError())
}

func checkPartitionRecord(p *metadatav1.Partition) error {
	if n := len(p.GetDirectories()); n != 0 && n != len(p.GetReplicas()) {
		return fmt.Errorf("partition %d has %d replicas and %d directories", p.GetIndex(), len(p.GetReplicas()), n)
	}
	return checkPartitionKey(p.GetTopicId(), p.GetIndex(), p.GetDirectories())
}

func checkPartitionChange(p *metadatav1.PartitionChange) error {
	return checkPartitionKey(p.GetTopicId(), p.GetIndex(), p.GetDirectories().GetIds())
}

func checkPartitionKey(topic []byte, index int32, directories [][]byte) error {
	if index < 0 {
		return fmt.Errorf("invalid partition index %d", index)
	}
	for _, d := range directories {
		if err := checkID("directory", d); err != nil {
			return err
		}
	}
	return checkID("topic id", topic)
}

func checkConfigRecord(c *metadatav1.Config) error {
	switch c.GetType() {
	case metadatav1.ConfigType_CONFIG_TYPE_TOPIC, metadatav1.ConfigType_CONFIG_TYPE_BROKER,
		metadatav1.ConfigType_CONFIG_TYPE_CLIENT_METRICS, metadatav1.ConfigType_CONFIG_TYPE_GROUP:
	default:
		return fmt.Errorf("configuration for the invalid resource type %v", c.GetType())
	}
	for _, e := range c.GetEntries() {
		if err := checkTexts(e.GetName(), e.GetValue()); err != nil {
			return err
		}
	}
	if c.GetName() == "" && c.GetType() == metadatav1.ConfigType_CONFIG_TYPE_BROKER {
		return nil // the default of all brokers
	}
	return checkText("resource name", c.GetName())
}

func checkResult(r *metadatav1.CommandResult) error {
	if r.GetAnswer() == nil {
		return fmt.Errorf("a stored command result has no response")
	}
	return checkID("incarnation", r.GetRequestId().GetIncarnation())
}

func checkID(what string, b []byte) error {
	if len(b) != len(ID{}) {
		return fmt.Errorf("%s has %d bytes instead of %d", what, len(b), len(ID{}))
	}
	return nil
}

func checkText(what, s string) error {
	if s == "" {
		return fmt.Errorf("%s is empty", what)
	}
	return checkTexts(s)
}

// checkTexts refuses strings that are not valid UTF-8, which protobuf would refuse too.
func checkTexts(list ...string) error {
	for _, s := range list {
		if !utf8.ValidString(s) {
			return fmt.Errorf("%q is not valid UTF-8", s)
		}
	}
	return nil
}

// NewResult returns the record that keeps answer for retries of id. It copies only the known fields of id: a newer version may have sent others,
// which must not get into the log.
func NewResult(id *clusterv1.RequestId, answer *clusterv1.Answer) *Record {
	own := &clusterv1.RequestId{Node: id.GetNode(), Incarnation: id.GetIncarnation(), Sequence: id.GetSequence()}
	return &Record{Kind: &metadatav1.Record_CommandResult{CommandResult: &metadatav1.CommandResult{RequestId: own, Answer: answer}}}
}
