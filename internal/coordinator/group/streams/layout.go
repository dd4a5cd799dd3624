package streams

import (
	"cmp"
	"encoding/binary"
	"fmt"
	"hash/fnv"
	"slices"
	"strings"

	"github.com/chronik-stream/chronik/internal/coordinator/group/membership"
)

// StatusCode is a condition that a heartbeat reports without failing. The values are Kafka's.
type StatusCode int8

// The status codes.
const (
	StaleTopology StatusCode = iota
	MissingSourceTopics
	IncorrectlyPartitionedTopics
	MissingInternalTopics
	ShutdownApplication
	AssignmentDelayed
)

// Status is a condition with its reason.
type Status struct {
	Code   StatusCode
	Detail string
}

func statusf(code StatusCode, format string, args ...any) *Status {
	return &Status{code, fmt.Sprintf(format, args...)}
}

// Layout is a topology resolved against the cluster's topics. It is immutable.
type Layout struct {
	*Topology
	// Problem is why the group cannot run. It is nil if the group is ready.
	Problem *Status
	// Missing lists the internal topics to create, with their partition counts.
	Missing []InternalTopic
	// Partitions holds the partition count of each input and changelog. It is empty unless the group is ready.
	Partitions map[string]int32
	// Tasks holds the task count of each subtopology. It is empty unless the group is ready.
	Tasks map[string]int32
}

// Resolve checks copartitioning and sizes the internal topics. partitions returns 0 for a missing topic.
func (t *Topology) Resolve(partitions func(topic string) int32) *Layout {
	l := &Layout{Topology: t}
	if l.Problem = t.checkSources(partitions); l.Problem != nil {
		return l
	}
	counts, tasks := t.propagate(partitions), map[string]int32{}
	t.adoptExisting(counts, partitions)
	var internal []InternalTopic
	for _, s := range t.Subtopologies {
		for _, c := range s.Copartitions {
			if l.Problem = s.copartition(c, counts); l.Problem != nil {
				return l
			}
		}
		for _, topic := range s.inputs() {
			tasks[s.ID] = max(tasks[s.ID], counts[topic])
		}
		internal = append(internal, s.RepartitionSources...)
		for _, topic := range s.Changelogs {
			if counts[topic.Name] == 0 { // a table may use its source topic as its changelog
				counts[topic.Name] = tasks[s.ID]
				internal = append(internal, topic)
			}
		}
	}
	if l.Missing, l.Problem = checkInternal(internal, counts, partitions); l.Problem == nil {
		l.Partitions, l.Tasks = counts, tasks
	}
	return l
}

// HashTopics returns a hash that changes when one of the topology's topics is created, deleted or expanded.
func (t *Topology) HashTopics(c membership.Cluster) int64 {
	hash := fnv.New64a()
	var b []byte
	for _, name := range t.topics {
		topic, _ := c.TopicByName(name)
		b = binary.BigEndian.AppendUint32(append(b[:0], topic.ID[:]...), uint32(topic.Partitions))
		hash.Write(b)
	}
	return int64(hash.Sum64())
}

func (t *Topology) checkSources(partitions func(string) int32) *Status {
	var missing []string
	for _, s := range t.Subtopologies {
		for _, topic := range s.Sources {
			if partitions(topic) == 0 {
				missing = append(missing, topic)
			}
		}
	}
	if len(missing) > 0 {
		return statusf(MissingSourceTopics, "source topics do not exist: %s", summarize(missing))
	}
	return nil
}

// adoptExisting keeps the count of a repartition topic that was derived from a different input. Where inputs
// differ, the choice of Kafka Streams under the classic protocol depends on the order of a hash table.
func (t *Topology) adoptExisting(counts map[string]int32, partitions func(string) int32) {
	derivable := map[int32]bool{}
	for _, count := range counts {
		derivable[count] = true
	}
	for _, s := range t.Subtopologies {
		for _, topic := range s.RepartitionSources {
			if count := partitions(topic.Name); topic.Partitions == 0 && derivable[count] {
				counts[topic.Name] = count
			}
		}
	}
}

// copartition gives the group's repartition topics the count of its source and fixed topics, which must
// agree. Without any, it gives them the largest count.
func (s *Subtopology) copartition(c Copartition, counts map[string]int32) *Status {
	var fixed, flexible []string
	var count int32
	for _, i := range c.Sources {
		fixed = append(fixed, s.Sources[i])
	}
	for _, i := range c.RepartitionSources {
		if topic := s.RepartitionSources[i]; topic.Partitions > 0 {
			fixed = append(fixed, topic.Name)
		} else {
			flexible = append(flexible, topic.Name)
			count = max(count, counts[topic.Name])
		}
	}
	for _, topic := range fixed {
		if count = counts[fixed[0]]; counts[topic] != count {
			return statusf(IncorrectlyPartitionedTopics, "topics %s and %s must be copartitioned, but have %d and %d partitions",
				fixed[0], topic, count, counts[topic])
		}
	}
	for _, topic := range flexible {
		counts[topic] = count
	}
	return nil
}

func checkInternal(topics []InternalTopic, counts map[string]int32, partitions func(string) int32) ([]InternalTopic, *Status) {
	var missing []InternalTopic
	for _, topic := range topics {
		topic.Partitions = counts[topic.Name]
		if found := partitions(topic.Name); found == 0 {
			missing = append(missing, topic)
		} else if found != topic.Partitions {
			return nil, statusf(IncorrectlyPartitionedTopics,
				"internal topic %s has %d partitions, but the topology needs %d; reset the application",
				topic.Name, found, topic.Partitions)
		}
	}
	if len(missing) > 0 {
		return missing, statusf(MissingInternalTopics, "internal topics do not exist yet: %s", summarize(names(missing)))
	}
	return nil, nil
}

func summarize(topics []string) string {
	const shown = 3
	if len(topics) <= shown {
		return strings.Join(topics, ", ")
	}
	return fmt.Sprintf("%s and %d more", strings.Join(topics[:shown], ", "), len(topics)-shown)
}

// Has reports whether the task exists.
func (l *Layout) Has(t Task) bool { return t.Partition >= 0 && t.Partition < l.Tasks[t.Subtopology] }

// Foreign returns a task of a member's report that does not exist, and that the member was never given.
func (l *Layout) Foreign(c *Current, owned Set) (Task, bool) {
	for role, partitions := range owned {
		for _, p := range partitions {
			task := Task{role.Subtopology, p}
			if _, held := c.Holds(role, p); !held && !l.Has(task) {
				return task, true
			}
		}
	}
	return Task{}, false
}

// TopicPartitions lists partitions of one topic.
type TopicPartitions struct {
	Topic      string
	Partitions []int32
}

// Inputs returns the existing partitions that the tasks read.
func (l *Layout) Inputs(tasks Tasks) []TopicPartitions {
	var list []TopicPartitions
	for id, partitions := range tasks.BySubtopology() {
		i, found := slices.BinarySearchFunc(l.Subtopologies, id, func(s Subtopology, id string) int { return cmp.Compare(s.ID, id) })
		if !found {
			continue
		}
		for _, topic := range l.Subtopologies[i].inputs() {
			if n, _ := slices.BinarySearch(partitions, l.Partitions[topic]); n > 0 {
				list = append(list, TopicPartitions{topic, partitions[:n]})
			}
		}
	}
	return list
}
