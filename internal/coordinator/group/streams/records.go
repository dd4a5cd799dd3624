package streams

import (
	"cmp"
	"fmt"
	"slices"
	"strconv"
	"time"

	"github.com/chronik-stream/chronik/internal/coordinator/group/membership"
	"github.com/chronik-stream/chronik/internal/wire"
)

// This file has the values of a streams group's records, in Kafka's formats. Their lists of warm-up tasks are
// always empty.

// The versions of the records' keys.
const (
	KeyGroup       int16 = 17
	KeyProfile     int16 = 19
	KeyTargetEpoch int16 = 20
	KeyTarget      int16 = 21
	KeyCurrent     int16 = 22
	KeyTopology    int16 = 23
)

func writeList[T any](w *wire.Writer, list []T, write func(*wire.Writer, T)) {
	w.Array(len(list))
	for _, v := range list {
		write(w, v)
	}
}

// readList grows its result as it reads, so that a corrupt length allocates nothing.
func readList[T any](r *wire.Reader, read func(*wire.Reader) T) (list []T) {
	for n := r.Array(true, 1); n > 0 && r.Err() == nil; n-- {
		list = append(list, read(r))
	}
	return list
}

func writeKeyValue(w *wire.Writer, e KeyValue) {
	w.Text(e.Key)
	w.Text(e.Value)
	w.Tags(0)
}

func readKeyValue(r *wire.Reader) KeyValue {
	e := KeyValue{r.Text(), r.Text()}
	r.Tags(nil)
	return e
}

// NotValidated is the ValidatedTopologyEpoch of a group whose topics do not fit its topology.
const NotValidated = -1

// Metadata is a StreamsGroupMetadataValue: a group epoch, with what its assignment depends on besides members.
type Metadata struct {
	Epoch                  int32
	TopicsHash             int64
	ValidatedTopologyEpoch int32
	Standbys               int
}

const standbysConfig = "num.standby.replicas"

// Encode returns the record's value.
func (md Metadata) Encode() []byte {
	w := wire.NewValue()
	w.Int32(md.Epoch)
	w.Int64(md.TopicsHash)
	w.Tags(2)
	w.Tag(0, func(w *wire.Writer) { w.Int32(md.ValidatedTopologyEpoch) })
	w.Tag(1, func(w *wire.Writer) {
		writeList(w, []KeyValue{{standbysConfig, strconv.Itoa(md.Standbys)}}, writeKeyValue)
	})
	return w.B
}

// ParseMetadata is the inverse of Metadata.Encode.
func ParseMetadata(b []byte) (Metadata, error) {
	r := wire.ReadValue(b)
	md := Metadata{Epoch: r.Int32(), TopicsHash: r.Int64(), ValidatedTopologyEpoch: NotValidated}
	r.TaggedFields(func(tag uint32, field *wire.Reader) {
		switch tag {
		case 0:
			md.ValidatedTopologyEpoch = field.Int32()
		case 1:
			for _, e := range readList(field, readKeyValue) {
				if e.Key == standbysConfig {
					md.Standbys, _ = strconv.Atoi(e.Value) // a wrong value only causes a new assignment
				}
			}
		}
	})
	return md, r.Err()
}

// EncodeProfile returns a StreamsGroupMemberMetadataValue.
func EncodeProfile(p *Profile) []byte {
	w := wire.NewValue()
	w.NullableText(p.InstanceID)
	w.NullableText(p.Rack)
	w.Text(p.ClientID)
	w.Text(p.ClientHost)
	w.Int32(int32(p.RebalanceTimeout.Milliseconds()))
	w.Int32(p.Spec.TopologyEpoch)
	w.Text(p.Spec.Process)
	if e := p.Spec.Endpoint; e == nil {
		w.Int8(-1)
	} else {
		w.Int8(1)
		w.Text(e.Host)
		w.Int16(int16(e.Port))
		w.Tags(0)
	}
	writeList(w, p.Spec.Tags, writeKeyValue)
	w.Tags(0)
	return w.B
}

// ParseProfile is the inverse of EncodeProfile.
func ParseProfile(b []byte) (*Profile, error) {
	r := wire.ReadValue(b)
	p := &Profile{
		InstanceID: r.Text(), Rack: r.Text(), ClientID: r.Text(), ClientHost: r.Text(),
		RebalanceTimeout: time.Duration(r.Int32()) * time.Millisecond,
		Spec:             Spec{TopologyEpoch: r.Int32(), Process: r.Text()},
	}
	if r.Int8() >= 0 {
		p.Spec.Endpoint = &Endpoint{r.Text(), uint16(r.Int16())}
		r.Tags(nil)
	}
	p.Spec.Tags = readList(r, readKeyValue)
	r.Tags(nil)
	return p, r.Err()
}

// writeTasks writes the lists of active, standby and warm-up tasks. Active tasks get their assignment epochs
// from grants, unless that is nil.
func writeTasks(w *wire.Writer, s Set, grants membership.Grants[Role]) {
	for _, standby := range []bool{false, true} {
		var roles []Role
		for role := range s {
			if role.Standby == standby {
				roles = append(roles, role)
			}
		}
		slices.SortFunc(roles, func(a, b Role) int { return cmp.Compare(a.Subtopology, b.Subtopology) })
		writeList(w, roles, func(w *wire.Writer, role Role) {
			w.Text(role.Subtopology)
			w.Int32s(s[role])
			if standby || grants == nil {
				w.Tags(0)
				return
			}
			w.Tags(1)
			w.Tag(0, func(w *wire.Writer) {
				writeList(w, grants[role], func(w *wire.Writer, g membership.Grant) { w.Int32(g.Epoch) })
			})
		})
	}
	w.Array(0)
}

// readTasks is the inverse of writeTasks. A task without an assignment epoch gets memberEpoch, and a warm-up
// task counts as a standby.
func readTasks(r *wire.Reader, memberEpoch int32) (grants membership.Grants[Role]) {
	for _, standby := range []bool{false, true, true} {
		for range r.Array(true, 3) {
			role, partitions := Role{r.Text(), standby}, r.Int32s()
			var epochs []int32
			r.TaggedFields(func(tag uint32, field *wire.Reader) {
				if tag == 0 && !standby {
					epochs = field.Int32s()
				}
			})
			for i, p := range partitions {
				grant := membership.Grant{Partition: p, Epoch: memberEpoch}
				if i < len(epochs) {
					grant.Epoch = epochs[i]
				}
				grants.Add(role, grant)
			}
		}
	}
	return grants
}

// EncodeTarget returns a StreamsGroupTargetAssignmentMemberValue.
func EncodeTarget(target Set) []byte {
	w := wire.NewValue()
	writeTasks(w, target, nil)
	w.Tags(0)
	return w.B
}

// ParseTarget is the inverse of EncodeTarget.
func ParseTarget(b []byte) (Set, error) {
	r := wire.ReadValue(b)
	target := readTasks(r, 0).Set()
	r.Tags(nil)
	return target, r.Err()
}

// TargetSize bounds the bytes that all tasks take in the target records of a group, and estimates their memory.
func (l *Layout) TargetSize(members, standbys int) (encoded, memory int) {
	const perRole = 8 // two lengths and the number of tags
	for _, s := range l.Subtopologies {
		copies := int(l.Tasks[s.ID])
		if len(s.Changelogs) > 0 {
			copies *= min(1+standbys, members)
		}
		encoded += 4*copies + min(copies, 2*members)*(perRole+len(s.ID))
		memory += copies * membership.PartitionBytes
	}
	return encoded, memory
}

// stateOffset converts a membership.State to its number in a record.
const stateOffset = 1

// EncodeCurrent returns a StreamsGroupCurrentMemberAssignmentValue.
func EncodeCurrent(c *Current) []byte {
	w := wire.NewValue()
	w.Int32(c.Epoch)
	w.Int32(c.PreviousEpoch)
	w.Int8(int8(c.State) + stateOffset)
	writeTasks(w, c.Assigned.Set(), c.Assigned)
	writeTasks(w, c.Revoking.Set(), c.Revoking)
	w.Tags(0)
	return w.B
}

// ParseCurrent is the inverse of EncodeCurrent.
func ParseCurrent(b []byte) (*Current, error) {
	r := wire.ReadValue(b)
	c := &Current{Epoch: r.Int32(), PreviousEpoch: r.Int32(), State: membership.State(r.Int8() - stateOffset)}
	c.Assigned, c.Revoking = readTasks(r, c.Epoch), readTasks(r, c.Epoch)
	r.Tags(nil)
	return c, r.Err()
}

// Encode returns a StreamsGroupTopologyValue.
func (t *Topology) Encode() []byte {
	w := wire.NewValue()
	w.Int32(t.Epoch)
	writeList(w, t.Subtopologies, func(w *wire.Writer, s Subtopology) {
		w.Text(s.ID)
		w.Texts(s.Sources)
		w.Array(0) // source patterns
		writeList(w, s.Changelogs, writeInternalTopic)
		w.Texts(s.RepartitionSinks)
		writeList(w, s.RepartitionSources, writeInternalTopic)
		writeList(w, s.Copartitions, writeCopartition)
		w.Tags(0)
	})
	w.Tags(0)
	return w.B
}

// ParseTopology is the inverse of Topology.Encode.
func ParseTopology(b []byte) (*Topology, error) {
	r := wire.ReadValue(b)
	epoch, patterns := r.Int32(), 0
	subtopologies := readList(r, func(r *wire.Reader) Subtopology {
		s := Subtopology{ID: r.Text(), Sources: r.Texts()}
		patterns += len(r.Texts())
		s.Changelogs, s.RepartitionSinks = readList(r, readInternalTopic), r.Texts()
		s.RepartitionSources, s.Copartitions = readList(r, readInternalTopic), readList(r, readCopartition)
		r.Tags(nil)
		return s
	})
	if r.Tags(nil); r.Err() != nil {
		return nil, r.Err()
	}
	if patterns > 0 {
		return nil, fmt.Errorf("%w: source patterns are not supported", ErrInvalidTopology)
	}
	return NewTopology(epoch, subtopologies)
}

func writeInternalTopic(w *wire.Writer, t InternalTopic) {
	w.Text(t.Name)
	w.Int32(t.Partitions)
	w.Int16(t.ReplicationFactor)
	writeList(w, t.Configs, writeKeyValue)
	w.Tags(0)
}

func readInternalTopic(r *wire.Reader) InternalTopic {
	t := InternalTopic{r.Text(), r.Int32(), r.Int16(), readList(r, readKeyValue)}
	r.Tags(nil)
	return t
}

func writeCopartition(w *wire.Writer, c Copartition) {
	writeList(w, c.Sources, (*wire.Writer).Int16)
	w.Array(0) // source patterns
	writeList(w, c.RepartitionSources, (*wire.Writer).Int16)
	w.Tags(0)
}

func readCopartition(r *wire.Reader) (c Copartition) {
	c.Sources = readList(r, (*wire.Reader).Int16)
	readList(r, (*wire.Reader).Int16)
	c.RepartitionSources = readList(r, (*wire.Reader).Int16)
	r.Tags(nil)
	return c
}
