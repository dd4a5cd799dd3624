package controller

import (
	"slices"
	"strings"
	"unicode/utf8"

	"github.com/chronik-stream/chronik/internal/config"
	"github.com/chronik-stream/chronik/internal/metadata"
	clusterv1 "github.com/chronik-stream/chronik/proto/cluster/v1"
	metadatav1 "github.com/chronik-stream/chronik/proto/metadata/v1"
)

// maxTopicName is the maximum length of a topic name. It leaves room for "-" and a partition index in a
// directory name.
const maxTopicName = 249

// CheckTopicName returns an error with CodeInvalidTopic if name is not a valid topic name.
func CheckTopicName(name string) *metadata.Error {
	invalid := func(format string, args ...any) *metadata.Error {
		return metadata.Errorf(metadata.CodeInvalidTopic, format, args...)
	}
	switch {
	case name == "":
		return invalid("the topic name is empty")
	case name == "." || name == "..":
		return invalid("a topic cannot be named %q", name)
	case len(name) > maxTopicName:
		return invalid("a topic name may have at most %d characters, but this one has %d", maxTopicName, len(name))
	}
	for _, c := range name {
		if !(c >= 'a' && c <= 'z' || c >= 'A' && c <= 'Z' || c >= '0' && c <= '9' || c == '.' || c == '_' || c == '-') {
			return invalid("the topic name %q contains %q; only ASCII letters, digits, '.', '_' and '-' are allowed", name, c)
		}
	}
	return nil
}

// reserved lists the names of the cluster's metadata logs, which no topic may use.
var reserved = []string{"__raft_metadata", "__cluster_metadata"}

// createTopics creates topics with all their partitions. Each topic has its own result.
func (d *decision) createTopics(c *clusterv1.CreateTopics) (*clusterv1.Answer, *metadata.Error) {
	names := map[string]int{}
	total := 0
	for _, t := range c.GetTopics() {
		names[t.GetName()]++
		total += d.requestedPartitions(t)
	}
	if total > d.env.Limits.Partitions {
		return nil, tooManyPartitions(total, d.env.Limits.Partitions)
	}
	response := &clusterv1.CreateTopicsAnswer{}
	for _, t := range c.GetTopics() {
		result := &clusterv1.CreateTopicsAnswer_Topic{Name: validUTF8(t.GetName())}
		switch times := names[t.GetName()]; {
		case times < 0:
			continue
		case times > 1:
			names[t.GetName()] = -1
			result.Code, result.Message = int32(metadata.CodeInvalidRequest), "duplicate topic in the request"
		default:
			if err := d.createTopic(t, metadata.ID{}, c.GetValidateOnly(), len(c.GetTopics()) == 1, result); err != nil {
				result.Code, result.Message = int32(err.Code), err.Message
			}
		}
		response.Topics = append(response.Topics, result)
	}
	return &clusterv1.Answer{Kind: &clusterv1.Answer_CreateTopics{CreateTopics: response}}, nil
}

// requestedPartitions returns the number of partitions requested for a topic. It is at least 1, so that the
// partition limit also bounds the number of topics.
func (d *decision) requestedPartitions(t *clusterv1.CreateTopics_Topic) int {
	n := int(t.GetNumPartitions())
	if n == -1 {
		n = int(d.env.Partitions)
	}
	return max(n, len(t.GetAssignments()), 1)
}

func tooManyPartitions(asked, limit int) *metadata.Error {
	return metadata.Errorf(metadata.CodePolicyViolation,
		"the request creates %d partitions, but the limit per request is %d; split it into smaller requests", asked, limit)
}

// createTopic creates a topic and fills in result. alone means that the command has no other topic. The topic
// is then not applied to d.img, because the rest of the decision does not need to see it. A zero id selects a
// random ID.
func (d *decision) createTopic(
	t *clusterv1.CreateTopics_Topic, id metadata.ID, validateOnly, alone bool, result *clusterv1.CreateTopicsAnswer_Topic,
) *metadata.Error {
	if err := d.checkNewName(t.GetName()); err != nil {
		return err
	}
	if err := d.checkRegistryCreation(t); err != nil {
		return err
	}
	configs, err := checkConfigs(t)
	if err != nil {
		return err
	}
	if err := d.checkBackup(config.KindTopic, t.GetName(), nil, configs); err != nil {
		return err
	}
	if err := d.checkTiering(t.GetName(), nil, configs); err != nil {
		return err
	}
	if err := d.checkRelay(t.GetName(), nil, configs); err != nil {
		return err
	}
	if err := d.checkValidation(t.GetName(), nil, configs); err != nil {
		return err
	}
	replicas, err := d.newReplicas(t)
	if err != nil {
		return err
	}
	result.NumPartitions, result.ReplicationFactor = int32(len(replicas)), int32(len(replicas[0]))
	var retired *metadata.RetiredTopic
	if id == (metadata.ID{}) {
		id = d.newTopicID()
	} else {
		retired = d.img.Retired(id)
	}
	recs := []*metadatav1.Record{metadata.TopicRecord(id, t.GetName())}
	if r := metadata.ConfigRecord(t.GetName(), configs); r != nil {
		recs = append(recs, r)
	}
	for n, brokers := range replicas {
		p, err := d.newPartition(&metadata.Topic{Configs: configs}, int32(n), brokers)
		if err != nil {
			return err
		}
		p.Pinned = len(t.GetAssignments()) > 0 && d.img.HasMembership()
		if d.isRegistryTopic(t.GetName()) {
			p.LeaderEpoch = d.img.FirstRegistryEpoch()
		}
		if retired != nil { // fences the delayed requests of the deleted topic
			p.LeaderEpoch, p.PartitionEpoch = retired.LeaderEpoch+1, retired.PartitionEpoch+1
		}
		recs = append(recs, metadata.PartitionRecord(id, p))
	}
	if err := d.countMutations(len(replicas)); err != nil {
		return err
	}
	if !alone {
		d.apply(recs...)
	}
	if !validateOnly {
		d.emit(recs...)
	}
	result.TopicId = id[:] // return an id even with validateOnly, as Kafka does
	return nil
}

func (d *decision) checkNewName(name string) *metadata.Error {
	if err := CheckTopicName(name); err != nil {
		return err
	}
	if slices.Contains(reserved, name) {
		return metadata.Errorf(metadata.CodeInvalidTopic, "the name %s is reserved for the cluster's metadata log", name)
	}
	if d.img.TopicByName(name) != nil {
		return metadata.Errorf(metadata.CodeTopicAlreadyExists, "topic %q already exists", name)
	}
	switch t, ok := metadata.ReservedBy(name); {
	case ok && name != t.Name:
		return metadata.Errorf(metadata.CodeInvalidTopic, "the name %q collides with the internal topic %s; choose another name", name, t.Name)
	case ok && !t.Enabled(d.img):
		return metadata.Errorf(metadata.CodeInvalidTopic, "the name %s is reserved for the internal topic of the feature %s, which is not enabled", name, t.Feature)
	}
	if other := d.img.CollidingTopic(name); other != "" {
		return metadata.Errorf(metadata.CodeInvalidTopic,
			"topic %q collides with %q: metric names do not distinguish '.' from '_'", name, other)
	}
	return nil
}

// checkConfigs validates and returns the settings of a new topic. If a setting is repeated, the last value wins,
// as in Kafka.
func checkConfigs(t *clusterv1.CreateTopics_Topic) (map[string]string, *metadata.Error) {
	all := map[string]string{}
	for _, e := range t.GetConfigs() {
		if !utf8.ValidString(e.GetName()) || !utf8.ValidString(e.GetValue()) {
			return nil, metadata.Errorf(metadata.CodeInvalidConfig, "the property %q=%q is not valid UTF-8", e.GetName(), e.GetValue())
		}
		all[e.GetName()] = e.GetValue()
	}
	if err := config.CheckTopicConfigs(all); err != nil {
		return nil, metadata.Errorf(metadata.CodeInvalidConfig, "%s", err)
	}
	for name, value := range all {
		all[name] = config.KindTopic.Portable(name, value)
	}
	return all, nil
}

// validUTF8 replaces invalid UTF-8 in a client's string, which protobuf would reject in a response.
func validUTF8(s string) string { return strings.ToValidUTF8(s, "?") }

// newTopicID returns a random id that is neither in use nor reserved. Collisions occur only in tests.
func (d *decision) newTopicID() metadata.ID {
	for {
		id := d.env.NewID()
		if !metadata.ReservedID(id) && d.img.TopicByID(id) == nil {
			return id
		}
	}
}

const codeTopicDeletionDisabled int16 = 73

// deleteTopics removes topics named by name or by id.
func (d *decision) deleteTopics(c *clusterv1.DeleteTopics) (*clusterv1.Answer, *metadata.Error) {
	if d.env.DeletionDisabled {
		return nil, metadata.Errorf(codeTopicDeletionDisabled, "topic deletion is disabled (delete.topic.enable=false on the controller)")
	}
	if n := len(c.GetTopics()); n > d.env.Limits.Partitions {
		return nil, metadata.Errorf(metadata.CodePolicyViolation,
			"the request deletes %d topics, but the limit per request is %d; split it into smaller requests", n, d.env.Limits.Partitions)
	}
	asked := map[metadata.ID]int{}
	alike := map[string]int{} // occurrences of each name or id in the request; -1 once reported as a duplicate
	for _, t := range c.GetTopics() {
		alike[t.GetName()+string(t.GetTopicId())]++
		if topic, err := d.findTopic(t); err == nil {
			asked[topic.ID]++
		}
	}
	response := &clusterv1.DeleteTopicsAnswer{}
	for _, t := range c.GetTopics() {
		key := t.GetName() + string(t.GetTopicId())
		if alike[key] < 0 {
			continue
		}
		result := &clusterv1.DeleteTopicsAnswer_Topic{Name: validUTF8(t.GetName()), TopicId: t.GetTopicId()}
		topic, err := d.findTopic(t)
		switch {
		case alike[key] > 1:
			alike[key] = -1
			err = metadata.Errorf(metadata.CodeInvalidRequest, "duplicate topic in the request")
		case err != nil:
		case asked[topic.ID] > 1:
			err = metadata.Errorf(metadata.CodeInvalidRequest, "the request lists topic %q both by name and by id", topic.Name)
		default:
			id := topic.ID
			result.Name, result.TopicId = topic.Name, id[:]
			if err = d.checkRegistryDeletion(topic.Name); err != nil {
				break
			}
			if err = d.countMutations(len(topic.Partitions)); err == nil {
				d.emit(&metadatav1.Record{Kind: &metadatav1.Record_TopicRemoved{TopicRemoved: &metadatav1.TopicRemoved{Id: id[:]}}})
				d.rememberDeletion(topic)
			}
		}
		if err != nil {
			result.Code, result.Message = int32(err.Code), err.Message
		}
		response.Topics = append(response.Topics, result)
	}
	return &clusterv1.Answer{Kind: &clusterv1.Answer_DeleteTopics{DeleteTopics: response}}, nil
}

func (d *decision) findTopic(t *clusterv1.DeleteTopics_Topic) (*metadata.Topic, *metadata.Error) {
	id, byID := toID(t.GetTopicId())
	byID = byID && id != metadata.ID{}
	switch {
	case byID == (t.GetName() != ""):
		return nil, metadata.Errorf(metadata.CodeInvalidRequest, "specify either the topic name or the topic id")
	case byID:
		if topic := d.img.TopicByID(id); topic != nil {
			return topic, nil
		}
		return nil, metadata.Errorf(metadata.CodeUnknownTopicID, "no topic has the id %s", metadata.FormatID(id))
	}
	if topic := d.img.TopicByName(t.GetName()); topic != nil {
		return topic, nil
	}
	return nil, metadata.Errorf(metadata.CodeUnknownTopicOrPartition, "topic %q does not exist", t.GetName())
}
