package ledger

import (
	"maps"
	"slices"

	"github.com/chronik-stream/chronik/internal/coordinator/group/membership"
	"github.com/chronik-stream/chronik/internal/wire"
)

// Key is the record type of a Ledger, Kafka's ShareGroupStatePartitionMetadata.
const Key int16 = 15

// tagIntent is a tagged field that Kafka does not have, and skips. It has what a new coordinator needs to repeat the
// Ops: the start offsets in an initializing topic, and Epoch and DeletesGroup in the value itself.
const tagIntent uint32 = 0x4348

// tagEpochBounds is like tagIntent, and has the Topic.EpochBounds of an initializing topic.
const tagEpochBounds uint32 = 0x4349

// Encode returns the record's value.
func (l *Ledger) Encode() []byte {
	w := wire.NewValue()
	section := func(match func(*Topic) bool, rest func(*Topic)) {
		ids := l.sorted(match)
		w.Array(len(ids))
		for _, id := range ids {
			w.UUID(id)
			w.Text(l.Topics[id].Name)
			rest(l.Topics[id])
		}
	}
	section(func(t *Topic) bool { return len(t.Initializing) > 0 }, func(t *Topic) { writeOffsets(w, t) })
	section(func(t *Topic) bool { return len(t.Initialized) > 0 }, func(t *Topic) {
		w.Int32s(t.Initialized)
		w.Tags(0)
	})
	section(func(t *Topic) bool { return t.Deleting }, func(*Topic) { w.Tags(0) })
	w.Tags(1)
	w.Tag(tagIntent, func(w *wire.Writer) {
		var deletesGroup int8
		if l.DeletesGroup {
			deletesGroup = 1
		}
		w.Int32(l.Epoch)
		w.Int8(deletesGroup)
	})
	return w.B
}

func writeOffsets(w *wire.Writer, t *Topic) {
	partitions := slices.Sorted(maps.Keys(t.Initializing))
	w.Int32s(partitions)
	w.Tags(1 + min(len(t.EpochBounds), 1))
	w.Tag(tagIntent, func(w *wire.Writer) {
		for _, p := range partitions {
			w.Int64(t.Initializing[p])
		}
	})
	if len(t.EpochBounds) == 0 {
		return
	}
	w.Tag(tagEpochBounds, func(w *wire.Writer) {
		for _, p := range partitions {
			w.Int32(t.EpochBounds[p])
		}
	})
}

// Parse reads the record's value. The result's Topics is not nil.
func Parse(b []byte) (Ledger, error) {
	const minTopicBytes = 18
	r, l := wire.ReadValue(b), Ledger{Topics: map[TopicID]*Topic{}}
	section := func(rest func(membership.Topic)) {
		for range r.Array(true, minTopicBytes) {
			rest(membership.Topic{ID: r.UUID(), Name: r.Text()})
		}
	}
	section(func(topic membership.Topic) {
		offsets, bounds := readOffsets(r)
		l.Reset(topic, offsets, bounds)
	})
	section(func(topic membership.Topic) {
		t := l.entry(topic.ID, topic.Name)
		t.Initialized = slices.Compact(slices.Sorted(slices.Values(r.Int32s())))
		for _, p := range t.Initialized {
			delete(t.Initializing, p)
			delete(t.EpochBounds, p)
		}
		r.Tags(nil)
	})
	section(func(topic membership.Topic) {
		l.Topics[topic.ID] = &Topic{Name: topic.Name, Deleting: true}
		r.Tags(nil)
	})
	r.TaggedFields(func(tag uint32, field *wire.Reader) {
		if tag == tagIntent {
			l.Epoch, l.DeletesGroup = field.Int32(), field.Int8() != 0
		}
	})
	return l, r.Err()
}

func readOffsets(r *wire.Reader) (map[int32]int64, map[int32]int32) {
	partitions, offsets, bounds := r.Int32s(), map[int32]int64{}, map[int32]int32{}
	for _, p := range partitions {
		offsets[p] = 0 // Kafka stores no offset, and retries at 0, so that "latest" skips no records
	}
	r.TaggedFields(func(tag uint32, field *wire.Reader) {
		switch tag {
		case tagIntent:
			for _, p := range partitions {
				offsets[p] = field.Int64()
			}
		case tagEpochBounds:
			for _, p := range partitions {
				bounds[p] = field.Int32()
			}
		}
	})
	return offsets, bounds
}
