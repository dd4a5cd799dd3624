package streams

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
)

// ErrInvalidTopology rejects a topology that no set of topics could satisfy.
var ErrInvalidTopology = errors.New("invalid topology")

const (
	// maxSubtopologyID bounds an ID's length, because every assignment repeats it. Kafka Streams uses numbers.
	maxSubtopologyID = 64
	// maxTopologyBytes bounds Topology.Bytes, and with it the topology's record and the work for a heartbeat.
	maxTopologyBytes = 4 << 20
)

// Topology describes the topics that an application reads and owns. It is immutable.
type Topology struct {
	Epoch         int32
	Subtopologies []Subtopology // sorted by ID

	topics  []string                // all that it names, sorted
	readers map[string]*Subtopology // by source or repartition topic
	bytes   int
}

// Subtopology is a part of a topology that runs as one task per partition of its inputs.
type Subtopology struct {
	ID                 string
	Sources            []string
	Changelogs         []InternalTopic
	RepartitionSinks   []string
	RepartitionSources []InternalTopic
	Copartitions       []Copartition
}

// InternalTopic is a repartition or changelog topic, which the broker creates.
type InternalTopic struct {
	Name              string
	Partitions        int32 // 0: derived from the source topics
	ReplicationFactor int16 // 0: the cluster's default
	Configs           []KeyValue
}

// KeyValue is a topic configuration entry or a client tag.
type KeyValue struct{ Key, Value string }

// Copartition is a set of inputs that need equal partition counts, as indexes into the subtopology's lists.
type Copartition struct{ Sources, RepartitionSources []int16 }

// NewTopology validates and indexes subtopologies, and takes ownership of them.
func NewTopology(epoch int32, subtopologies []Subtopology) (*Topology, error) {
	if epoch < 0 {
		return nil, fmt.Errorf("%w: its epoch is negative", ErrInvalidTopology)
	}
	slices.SortFunc(subtopologies, func(a, b Subtopology) int { return cmp.Compare(a.ID, b.ID) })
	t := &Topology{Epoch: epoch, Subtopologies: subtopologies, readers: map[string]*Subtopology{}}
	for i := range subtopologies {
		s := &subtopologies[i]
		if i > 0 && subtopologies[i-1].ID == s.ID {
			return nil, fmt.Errorf("%w: two subtopologies have the ID %q", ErrInvalidTopology, s.ID)
		}
		if err := cmp.Or(s.validate(), t.index(s)); err != nil {
			return nil, fmt.Errorf("%w: subtopology %.64q: %w", ErrInvalidTopology, s.ID, err)
		}
		t.bytes += s.bytes()
		if t.bytes > maxTopologyBytes {
			return nil, fmt.Errorf("%w: it needs more than %d MiB of memory; split the application",
				ErrInvalidTopology, maxTopologyBytes>>20)
		}
	}
	slices.Sort(t.topics)
	t.topics = slices.Compact(t.topics)

	counts := t.propagate(func(string) int32 { return 1 })
	for _, topic := range t.topics {
		if t.readers[topic] != nil && counts[topic] == 0 {
			return nil, fmt.Errorf("%w: repartition topic %.255s has no partition count, and no source topic leads to it",
				ErrInvalidTopology, topic)
		}
	}
	return t, nil
}

func (s *Subtopology) validate() error {
	if s.ID == "" || len(s.ID) > maxSubtopologyID {
		return fmt.Errorf("its ID must have 1 to %d bytes", maxSubtopologyID)
	}
	if len(s.Sources)+len(s.RepartitionSources) == 0 {
		return errors.New("it has no source topics")
	}
	for _, topic := range s.Changelogs {
		if topic.Partitions != 0 {
			return fmt.Errorf("changelog topic %.255s must not set a partition count", topic.Name)
		}
	}
	for _, topic := range s.RepartitionSources {
		if topic.Partitions < 0 {
			return fmt.Errorf("repartition topic %.255s has a negative partition count", topic.Name)
		}
	}
	for _, c := range s.Copartitions {
		if !within(c.Sources, len(s.Sources)) || !within(c.RepartitionSources, len(s.RepartitionSources)) {
			return errors.New("a copartition group has an index that is out of range")
		}
	}
	return nil
}

func within(indexes []int16, length int) bool {
	return len(indexes) == 0 || slices.Min(indexes) >= 0 && int(slices.Max(indexes)) < length
}

// index adds a subtopology's topics. A topic has one reader, because a group has one offset per partition.
func (t *Topology) index(s *Subtopology) error {
	for _, topic := range s.inputs() {
		if other := t.readers[topic]; other != nil {
			return fmt.Errorf("topic %.255s is already an input of subtopology %q", topic, other.ID)
		}
		t.readers[topic] = s
	}
	t.topics = append(t.topics, s.topics()...)
	return nil
}

// topics returns the name of every topic that the subtopology reads or writes.
func (s *Subtopology) topics() []string {
	return slices.Concat(s.inputs(), s.RepartitionSinks, names(s.Changelogs))
}

func (s *Subtopology) inputs() []string { return slices.Concat(s.Sources, names(s.RepartitionSources)) }

func names(topics []InternalTopic) []string {
	list := make([]string, len(topics))
	for i, topic := range topics {
		list[i] = topic.Name
	}
	return list
}

// Topics returns the sorted names of all topics in the topology. The caller must not modify them.
func (t *Topology) Topics() []string { return t.topics }

// Reader returns the subtopology that has a topic as an input, or nil.
func (t *Topology) Reader(topic string) *Subtopology { return t.readers[topic] }

// Bytes estimates the memory of the topology and of one Layout. It exceeds the size of the encoded topology.
func (t *Topology) Bytes() int { return t.bytes }

func (s *Subtopology) bytes() int {
	const perSubtopology, perTopic, perCopartition, perIndex = 512, 320, 128, 4
	n := perSubtopology
	for _, topic := range s.topics() {
		n += perTopic + len(topic)
	}
	for _, topic := range slices.Concat(s.Changelogs, s.RepartitionSources) {
		n += entryBytes(topic.Configs)
	}
	for _, c := range s.Copartitions {
		n += perCopartition + perIndex*(len(c.Sources)+len(c.RepartitionSources))
	}
	return n
}

// propagate returns the partition count of each input before copartitioning. A repartition topic without a
// fixed count inherits the largest known input of its writer. Foreign-key joins form cycles, so a writer does
// not wait for all its inputs.
func (t *Topology) propagate(partitions func(topic string) int32) map[string]int32 {
	counts := map[string]int32{}
	widest := map[*Subtopology]int32{}
	var queue []*Subtopology
	set := func(topic string, count int32) {
		if s := t.readers[topic]; s != nil && count > 0 && counts[topic] == 0 {
			if widest[s] == 0 {
				queue = append(queue, s)
			}
			counts[topic], widest[s] = count, max(widest[s], count)
		}
	}
	for _, s := range t.Subtopologies {
		for _, topic := range s.Sources {
			set(topic, partitions(topic))
		}
		for _, topic := range s.RepartitionSources {
			set(topic.Name, topic.Partitions)
		}
	}
	for i := 0; i < len(queue); i++ {
		for _, topic := range queue[i].RepartitionSinks {
			set(topic, widest[queue[i]])
		}
	}
	return counts
}
