package consumer

import (
	"bytes"
	"maps"
	"slices"
	"time"

	"github.com/chronik-stream/chronik/internal/coordinator/group/membership"
	"github.com/chronik-stream/chronik/internal/wire"
)

// The record types of a consumer group, which are the versions of their keys. The values follow Kafka 4.4's schemas
// (docs/development/formats/consumer-offsets.md).
const (
	KeyGroup       int16 = 3
	KeyProfile     int16 = 5
	KeyTargetEpoch int16 = 6
	KeyTarget      int16 = 7
	KeyCurrent     int16 = 8
	KeyPattern     int16 = 16
)

// tagPrincipal is a tagged field of a member's record that Kafka does not have, and skips. With it, a new coordinator
// resolves patterns as its predecessor did before any member has sent a heartbeat.
const tagPrincipal uint32 = 0x4348

// GroupValue is the value of a KeyGroup record.
type GroupValue struct {
	Epoch int32
	Hash  int64 // the Plan.Hash of the target assignment
}

// Encode returns the record's value.
func (v GroupValue) Encode() []byte {
	w := wire.NewValue()
	w.Int32(v.Epoch)
	w.Tags(1)
	w.Tag(0, func(w *wire.Writer) { w.Int64(v.Hash) })
	return w.B
}

// ParseGroup reads the value of a KeyGroup record.
func ParseGroup(b []byte) (GroupValue, error) {
	r := wire.ReadValue(b)
	v := GroupValue{Epoch: r.Int32()}
	r.TaggedFields(func(tag uint32, field *wire.Reader) {
		if tag == 0 {
			v.Hash = field.Int64()
		}
	})
	return v, r.Err()
}

// PatternValue is the value of a KeyPattern record.
type PatternValue struct {
	Topics  []string
	Version int64 // of the cluster metadata
	Millis  int64
}

// Encode returns the record's value.
func (v PatternValue) Encode() []byte {
	w := wire.NewValue()
	w.Texts(v.Topics)
	w.Int64(v.Version)
	w.Int64(v.Millis)
	w.Tags(0)
	return w.B
}

// ParsePattern reads the value of a KeyPattern record.
func ParsePattern(b []byte) (*PatternValue, error) {
	r := wire.ReadValue(b)
	v := &PatternValue{Topics: readNames(r), Version: r.Int64(), Millis: r.Int64()}
	r.Tags(nil)
	return v, r.Err()
}

func readNames(r *wire.Reader) []string {
	names := r.Texts()
	slices.Sort(names)
	return slices.Compact(names)
}

// EncodeProfile returns the value of a KeyProfile record.
func EncodeProfile(p *Profile) []byte {
	w := wire.NewValue()
	w.NullableText(p.InstanceID)
	w.NullableText(p.Rack)
	w.Text(p.ClientID)
	w.Text(p.ClientHost)
	w.Texts(p.Spec.Topics)
	w.Text(p.Spec.Pattern)
	w.Int32(int32(p.RebalanceTimeout.Milliseconds()))
	w.NullableText(p.Spec.Assignor)
	if p.Spec.Principal == "" {
		w.Tags(1)
		w.Tag(0, p.Spec.Classic.write)
		return w.B
	}
	w.Tags(2)
	w.Tag(0, p.Spec.Classic.write)
	w.Tag(tagPrincipal, func(w *wire.Writer) { w.Bytes([]byte(p.Spec.Principal)) })
	return w.B
}

// write writes a nullable structure. Null is explicit, because Kafka reads an absent field as an empty structure.
func (c *Classic) write(w *wire.Writer) {
	if c == nil {
		w.Int8(0)
		return
	}
	w.Int8(1)
	w.Int32(int32(c.SessionTimeout.Milliseconds()))
	w.Array(len(c.Protocols))
	for _, p := range c.Protocols {
		w.Text(p.Name)
		w.Bytes(p.Metadata)
		w.Tags(0)
	}
	w.Tags(0)
}

// ParseProfile reads the value of a KeyProfile record.
func ParseProfile(b []byte) (*Profile, error) {
	r := wire.ReadValue(b)
	p := &Profile{InstanceID: r.Text(), Rack: r.Text(), ClientID: r.Text(), ClientHost: r.Text()}
	p.Spec.Topics, p.Spec.Pattern = readNames(r), r.Text()
	p.RebalanceTimeout = time.Duration(r.Int32()) * time.Millisecond
	p.Spec.Assignor = r.Text()
	r.TaggedFields(func(tag uint32, field *wire.Reader) {
		switch tag {
		case 0:
			p.Spec.Classic = readClassic(field)
		case tagPrincipal:
			p.Spec.Principal = string(field.Bytes(true))
		}
	})
	return p, r.Err()
}

func readClassic(r *wire.Reader) *Classic {
	if r.Uvarint() == 0 {
		return nil
	}
	c := &Classic{SessionTimeout: time.Duration(r.Int32()) * time.Millisecond}
	for range r.Array(true, 3) {
		c.Protocols = append(c.Protocols, Protocol{r.Text(), bytes.Clone(r.Bytes(true))})
		r.Tags(nil)
	}
	if r.Tags(nil); len(c.Protocols) == 0 {
		return nil
	}
	return c
}

// TopicEntryBytes bounds the size of a topic's entry in a KeyTarget record, without its partitions.
const TopicEntryBytes = 20

// minTopicEntry is the size of an entry without partitions.
const minTopicEntry = 18

// SortedIDs returns the topics of an assignment in a fixed order.
func SortedIDs[M ~map[TopicID]V, V any](m M) []TopicID {
	return slices.SortedFunc(maps.Keys(m), func(a, b TopicID) int { return bytes.Compare(a[:], b[:]) })
}

// EncodeTarget returns the value of a KeyTarget record.
func EncodeTarget(s Set) []byte {
	w := wire.NewValue()
	writeSet(w, s)
	w.Tags(0)
	return w.B
}

func writeSet(w *wire.Writer, s Set) {
	w.Array(len(s))
	for _, id := range SortedIDs(s) {
		w.UUID(id)
		w.Int32s(s[id])
		w.Tags(0)
	}
}

// ParseTarget reads the value of a KeyTarget record.
func ParseTarget(b []byte) (Set, error) {
	r, s := wire.ReadValue(b), Set{}
	for range r.Array(true, minTopicEntry) {
		id := r.UUID()
		s[id] = r.Int32s()
		r.Tags(nil)
	}
	r.Tags(nil)
	return membership.Normalize(s), r.Err()
}

// EncodeCurrent returns the value of a KeyCurrent record.
func EncodeCurrent(c *Current) []byte {
	w := wire.NewValue()
	w.Int32(c.Epoch)
	w.Int32(c.PreviousEpoch)
	w.Int8(int8(c.State))
	writeGrants(w, c.Assigned)
	writeGrants(w, c.Revoking)
	w.Tags(0)
	return w.B
}

func writeGrants(w *wire.Writer, grants membership.Grants[TopicID]) {
	w.Array(len(grants))
	for _, id := range SortedIDs(grants) {
		var partitions, epochs []int32
		for _, g := range grants[id] {
			partitions, epochs = append(partitions, g.Partition), append(epochs, g.Epoch)
		}
		w.UUID(id)
		w.Int32s(partitions)
		w.Tags(1)
		w.Tag(0, func(w *wire.Writer) { w.Int32s(epochs) })
	}
}

// ParseCurrent reads the value of a KeyCurrent record.
func ParseCurrent(b []byte) (*Current, error) {
	r := wire.ReadValue(b)
	c := &Current{Epoch: r.Int32(), PreviousEpoch: r.Int32(), State: membership.State(r.Int8())}
	c.Assigned, c.Revoking = readGrants(r, c.Epoch), readGrants(r, c.Epoch)
	r.Tags(nil)
	return c, r.Err()
}

// readGrants reads partitions with their epochs. A partition without an epoch gets the member's.
func readGrants(r *wire.Reader, memberEpoch int32) (grants membership.Grants[TopicID]) {
	for range r.Array(true, minTopicEntry) {
		id, partitions := r.UUID(), r.Int32s()
		var epochs []int32
		r.TaggedFields(func(tag uint32, field *wire.Reader) {
			if tag == 0 {
				epochs = field.Int32s()
			}
		})
		for i, p := range partitions {
			g := membership.Grant{Partition: p, Epoch: max(memberEpoch, 0)}
			if len(epochs) == len(partitions) {
				g.Epoch = epochs[i]
			}
			grants.Add(id, g)
		}
	}
	return grants
}
