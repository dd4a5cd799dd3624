package broker

import (
	"reflect"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/chronik-stream/chronik/internal/metadata"
)

// The resources that the questions are about: the clients' rights name what is "seen", or begins with it. What is "hidden" exists too, and what is "gone"
// does not.
const seen, hidden, gone = "seen", "hidden", "gone"

// question is a request that shows what a right is good for. It changes nothing that another question depends on.
type question struct {
	about string // what sets it apart from the API's other questions
	from  int16  // the first version that is answered
	need  int    // the first rights of the row that the question is about; 0: all
	skip  int    // the first rights of the row that the question is not about
	of    string // the resource that the rights name; "": seen
	group string // the group that the rights name, if it is another resource
	ask   func(w *rightsWorld, version int16) kmsg.Request

	prepare func(*rightsWorld) // if set, runs before each request of TestRights
}

// questions has at least one for each API, by key.
var questions = map[int16][]question{
	0: {{from: minProduce, need: 1, ask: func(w *rightsWorld, _ int16) kmsg.Request {
		req := &kmsg.ProduceRequest{Acks: acksAll, TimeoutMillis: 10_000}
		w.nameTopics(req, seen, hidden, gone)
		for i := range req.Topics {
			req.Topics[i].Partitions[0].Records = batchOf(w.t, nil, "record")
		}
		return req
	}}},
	1: {{ask: func(w *rightsWorld, _ int16) kmsg.Request {
		req := kmsg.NewPtrFetchRequest()
		req.MaxBytes, req.SessionEpoch = 1<<20, -1
		w.nameTopics(req, seen, hidden, gone)
		for i := range req.Topics {
			req.Topics[i].Partitions[0].PartitionMaxBytes = 1 << 20
		}
		return req
	}}, {about: "a topic without an id", from: 13, ask: func(w *rightsWorld, _ int16) kmsg.Request {
		req := kmsg.NewPtrFetchRequest()
		req.MaxBytes, req.SessionEpoch = 1<<20, -1
		w.nameTopics(req, seen)
		req.Topics[0].TopicID = metadata.ID{}
		return req
	}}},
	2: {{ask: func(w *rightsWorld, _ int16) kmsg.Request {
		req := kmsg.NewPtrListOffsetsRequest()
		w.nameTopics(req, seen, hidden, gone)
		for i := range req.Topics {
			req.Topics[i].Partitions[0].Timestamp = latestTimestamp
		}
		return req
	}}},
	3: {
		{about: "all topics", need: 1, ask: func(_ *rightsWorld, version int16) kmsg.Request {
			req := kmsg.NewPtrMetadataRequest()
			req.IncludeClusterAuthorizedOperations, req.IncludeTopicAuthorizedOperations = version <= 10, true
			return req
		}},
		{about: "topics by name", need: 1, ask: func(w *rightsWorld, version int16) kmsg.Request {
			req := kmsg.NewPtrMetadataRequest()
			req.IncludeTopicAuthorizedOperations = true
			w.nameTopics(req, seen, hidden, "no name") // or earlier versions would create it
			for i := range req.Topics {
				req.Topics[i].TopicID = metadata.ID{}
			}
			return req
		}},
		{about: "topics by id", from: 12, need: 1, ask: func(w *rightsWorld, _ int16) kmsg.Request {
			req := kmsg.NewPtrMetadataRequest()
			w.nameTopics(req, seen, hidden, gone)
			for i := range req.Topics {
				req.Topics[i].Topic = nil
			}
			return req
		}},
		{about: "topics by id and an empty name", from: 12, need: 1, ask: func(w *rightsWorld, _ int16) kmsg.Request { // as Java's client asks
			req := kmsg.NewPtrMetadataRequest()
			w.nameTopics(req, seen, hidden, gone)
			for i := range req.Topics {
				req.Topics[i].Topic = kmsg.StringPtr("")
			}
			return req
		}},
		// The name is none, so that nobody creates it: who may gets another code than who may not.
		{about: "a topic to be created", of: "seen but no name", ask: func(*rightsWorld, int16) kmsg.Request {
			req := kmsg.NewPtrMetadataRequest()
			req.AllowAutoTopicCreation = true
			req.Topics = []kmsg.MetadataRequestTopic{{Topic: kmsg.StringPtr("seen but no name")}}
			return req
		}},
	},
	8: {{ask: func(w *rightsWorld, _ int16) kmsg.Request {
		req := kmsg.NewPtrOffsetCommitRequest()
		req.Group, req.Generation = seen, -1
		w.nameTopics(req, seen, hidden, gone)
		return req
	}}},
	9: {
		{about: "topics", ask: func(w *rightsWorld, version int16) kmsg.Request {
			req := kmsg.NewPtrOffsetFetchRequest()
			req.Group = seen
			w.nameTopics(req, seen, hidden, gone)
			for _, g := range []string{seen, hidden} {
				rg := kmsg.NewOffsetFetchRequestGroup()
				rg.Group = g
				w.nameTopics(&rg, seen, hidden, gone)
				req.Groups = append(req.Groups, rg)
			}
			return req
		}},
		{about: "all topics", from: 2, ask: func(_ *rightsWorld, version int16) kmsg.Request {
			req := kmsg.NewPtrOffsetFetchRequest()
			req.Group = seen
			for _, g := range []string{seen, hidden} {
				rg := kmsg.NewOffsetFetchRequestGroup()
				rg.Group = g
				req.Groups = append(req.Groups, rg)
			}
			return req
		}},
	},
	10: {{need: 1, ask: func(*rightsWorld, int16) kmsg.Request {
		req := kmsg.NewPtrFindCoordinatorRequest()
		req.CoordinatorKey, req.CoordinatorKeys = seen, []string{seen, hidden, gone}
		return req
	}}, {about: "a transactional id", from: 1, ask: askForTransactionCoordinator}},
	11: {{ask: func(*rightsWorld, int16) kmsg.Request {
		req := kmsg.NewPtrJoinGroupRequest()
		req.Group, req.SessionTimeoutMillis, req.ProtocolType = seen, 1, "consumer" // the time is too short
		req.Protocols = []kmsg.JoinGroupRequestProtocol{{Name: "range"}}
		return req
	}}},
	12: {{ask: func(*rightsWorld, int16) kmsg.Request {
		req := kmsg.NewPtrHeartbeatRequest()
		req.Group, req.MemberID = seen, "nobody"
		return req
	}}},
	13: {{ask: func(*rightsWorld, int16) kmsg.Request {
		req := kmsg.NewPtrLeaveGroupRequest()
		req.Group, req.MemberID, req.Members = seen, "nobody", []kmsg.LeaveGroupRequestMember{{MemberID: "nobody"}}
		return req
	}}},
	14: {{ask: func(*rightsWorld, int16) kmsg.Request {
		req := kmsg.NewPtrSyncGroupRequest()
		req.Group, req.MemberID, req.ProtocolType, req.Protocol = seen, "nobody", kmsg.StringPtr("consumer"), kmsg.StringPtr("range")
		return req
	}}},
	15: {{ask: func(*rightsWorld, int16) kmsg.Request {
		return &kmsg.DescribeGroupsRequest{Groups: []string{seen, hidden, gone}, IncludeAuthorizedOperations: true}
	}}},
	16: {{ask: func(*rightsWorld, int16) kmsg.Request { return kmsg.NewPtrListGroupsRequest() }}},
	17: {{ask: func(*rightsWorld, int16) kmsg.Request { return &kmsg.SASLHandshakeRequest{Mechanism: "PLAIN"} }}},
	18: {{ask: func(*rightsWorld, int16) kmsg.Request {
		req := kmsg.NewPtrApiVersionsRequest()
		req.ClientSoftwareName, req.ClientSoftwareVersion = "test", "1"
		return req
	}}},
	19: {{of: "seen-1", ask: func(*rightsWorld, int16) kmsg.Request {
		req := kmsg.NewPtrCreateTopicsRequest()
		req.ValidateOnly, req.TimeoutMillis = true, 10_000
		for _, name := range []string{"seen-1", hidden, "hidden-1"} {
			rt := kmsg.NewCreateTopicsRequestTopic()
			rt.Topic, rt.NumPartitions, rt.ReplicationFactor = name, 1, 1
			req.Topics = append(req.Topics, rt)
		}
		return req
	}}},
	20: {
		{about: "topics by name", of: "seen-1", ask: func(_ *rightsWorld, version int16) kmsg.Request {
			req := kmsg.NewPtrDeleteTopicsRequest()
			req.TimeoutMillis, req.TopicNames = 10_000, []string{"seen-1", "hidden-1"}
			for _, name := range req.TopicNames {
				req.Topics = append(req.Topics, kmsg.DeleteTopicsRequestTopic{Topic: &name})
			}
			return req
		}},
		{about: "topics by id", from: 6, of: "seen-1", ask: func(w *rightsWorld, version int16) kmsg.Request {
			req := kmsg.NewPtrDeleteTopicsRequest()
			req.TimeoutMillis = 10_000
			for _, name := range []string{"seen-1", "hidden-1"} {
				req.Topics = append(req.Topics, kmsg.DeleteTopicsRequestTopic{TopicID: w.topic(name)})
			}
			req.Topics = append(req.Topics, kmsg.DeleteTopicsRequestTopic{TopicID: w.ids[gone]})
			return req
		}},
	},
	21: {{ask: func(w *rightsWorld, _ int16) kmsg.Request {
		req := &kmsg.DeleteRecordsRequest{TimeoutMillis: 10_000}
		w.nameTopics(req, seen, hidden, gone)
		return req
	}}},
	22: {
		{need: 2, ask: func(*rightsWorld, int16) kmsg.Request { return kmsg.NewPtrInitProducerIDRequest() }},
		{about: "a transactional id", skip: 2, ask: askForTransactionalProducer},
	},
	23: {{ask: func(w *rightsWorld, _ int16) kmsg.Request {
		req := kmsg.NewPtrOffsetForLeaderEpochRequest()
		w.nameTopics(req, seen, hidden, gone)
		return req
	}}},
	24: {{ask: askToAddPartitions}},
	25: {{ask: askToAddOffsets}},
	26: {{ask: askToEndTransaction}},
	27: {{ask: askToWriteMarkers}},
	28: {{ask: askToCommitInTransaction}},
	29: {{ask: func(*rightsWorld, int16) kmsg.Request {
		req := kmsg.NewPtrDescribeACLsRequest()
		req.ResourceType, req.ResourcePatternType = kmsg.ACLResourceTypeAny, kmsg.ACLResourcePatternTypeAny
		req.Operation, req.PermissionType, req.Principal = kmsg.ACLOperationAny, kmsg.ACLPermissionTypeAny, kmsg.StringPtr("User:nobody")
		return req
	}}},
	30: {{ask: func(*rightsWorld, int16) kmsg.Request {
		req := kmsg.NewPtrCreateACLsRequest()
		c := kmsg.NewCreateACLsRequestCreation()
		c.ResourceType, c.ResourceName, c.ResourcePatternType = kmsg.ACLResourceTypeTopic, gone, kmsg.ACLResourcePatternTypeLiteral
		c.Principal, c.Host, c.Operation, c.PermissionType = "User:somebody", "*", kmsg.ACLOperationRead, kmsg.ACLPermissionTypeAllow
		req.Creations = append(req.Creations, c)
		return req
	}}},
	31: {{ask: func(*rightsWorld, int16) kmsg.Request {
		req := kmsg.NewPtrDeleteACLsRequest()
		f := kmsg.NewDeleteACLsRequestFilter()
		f.ResourceType, f.ResourcePatternType = kmsg.ACLResourceTypeAny, kmsg.ACLResourcePatternTypeAny
		f.Operation, f.PermissionType, f.Principal = kmsg.ACLOperationAny, kmsg.ACLPermissionTypeAny, kmsg.StringPtr("User:nobody")
		req.Filters = append(req.Filters, f)
		return req
	}}},
	32: {{ask: func(*rightsWorld, int16) kmsg.Request {
		req := kmsg.NewPtrDescribeConfigsRequest()
		for _, r := range configured {
			req.Resources = append(req.Resources, kmsg.DescribeConfigsRequestResource{ResourceType: r.kind, ResourceName: r.name})
		}
		return req
	}}},
	33: {{ask: func(*rightsWorld, int16) kmsg.Request {
		req := kmsg.NewPtrAlterConfigsRequest()
		req.ValidateOnly = true
		for _, r := range configured {
			if r.kind != loggerResource {
				req.Resources = append(req.Resources, kmsg.AlterConfigsRequestResource{ResourceType: r.kind, ResourceName: r.name})
			}
		}
		return req
	}}},
	34: {{ask: func(*rightsWorld, int16) kmsg.Request {
		req := kmsg.NewPtrAlterReplicaLogDirsRequest()
		d := kmsg.NewAlterReplicaLogDirsRequestDir()
		d.Dir = "/no/such/directory"
		for _, name := range []string{seen, hidden, gone} {
			d.Topics = append(d.Topics, kmsg.AlterReplicaLogDirsRequestDirTopic{Topic: name, Partitions: []int32{0}})
		}
		req.Dirs = append(req.Dirs, d)
		return req
	}}},
	35: {{ask: func(w *rightsWorld, _ int16) kmsg.Request {
		req := kmsg.NewPtrDescribeLogDirsRequest()
		w.nameTopics(req, seen, hidden, gone)
		return req
	}}},
	36: {{ask: func(*rightsWorld, int16) kmsg.Request { return kmsg.NewPtrSASLAuthenticateRequest() }}},
	37: {{ask: func(*rightsWorld, int16) kmsg.Request {
		req := kmsg.NewPtrCreatePartitionsRequest()
		req.ValidateOnly, req.TimeoutMillis = true, 10_000
		for _, name := range []string{seen, hidden, gone} {
			req.Topics = append(req.Topics, kmsg.CreatePartitionsRequestTopic{Topic: name, Count: 2})
		}
		return req
	}}},
	42: {{of: "seen-1", ask: func(*rightsWorld, int16) kmsg.Request {
		return &kmsg.DeleteGroupsRequest{Groups: []string{"seen-1", "hidden-1"}}
	}}},
	43: {{ask: func(w *rightsWorld, _ int16) kmsg.Request {
		req := kmsg.NewPtrElectLeadersRequest()
		req.TimeoutMillis = 10_000
		w.nameTopics(req, seen, gone)
		return req
	}}},
	44: {{ask: func(*rightsWorld, int16) kmsg.Request {
		req := kmsg.NewPtrIncrementalAlterConfigsRequest()
		req.ValidateOnly = true
		for _, r := range configured {
			req.Resources = append(req.Resources, kmsg.IncrementalAlterConfigsRequestResource{ResourceType: r.kind, ResourceName: r.name})
		}
		return req
	}}},
	45: {{ask: func(w *rightsWorld, _ int16) kmsg.Request {
		req := kmsg.NewPtrAlterPartitionAssignmentsRequest()
		w.nameTopics(req, seen, gone)
		return req
	}}},
	46: {{ask: func(w *rightsWorld, _ int16) kmsg.Request {
		req := kmsg.NewPtrListPartitionReassignmentsRequest()
		w.nameTopics(req, seen, gone)
		return req
	}}},
	// The group is classic, so a client with the permissions gets GROUP_ID_NOT_FOUND.
	68: {{ask: func(*rightsWorld, int16) kmsg.Request {
		return &kmsg.ConsumerGroupHeartbeatRequest{Group: seen, MemberID: "m", MemberEpoch: 1, SubscribedTopicNames: []string{seen}}
	}}},
	69: {{need: 1, ask: func(*rightsWorld, int16) kmsg.Request {
		return &kmsg.ConsumerGroupDescribeRequest{Groups: []string{seen, hidden, gone}}
	}}},
	88: {{ask: func(*rightsWorld, int16) kmsg.Request {
		req := streamsJoin(seen, "m", subtopologyOfRequest{SubtopologyID: "0", SourceTopics: []string{seen}})
		req.MemberEpoch = 1 // INVALID_REQUEST for a client with the permissions, so that the group stays classic
		return &req
	}}},
	89: {{need: 1, ask: func(*rightsWorld, int16) kmsg.Request {
		return &kmsg.StreamsGroupDescribeRequest{Groups: []string{seen, hidden, gone}}
	}}},
	93: {{ask: func(*rightsWorld, int16) kmsg.Request {
		return &kmsg.StreamsGroupTopologyDescriptionUpdateRequest{Group: seen, MemberID: "m"}
	}}},
	76: {{ask: askToBeatInShareGroup}},
	77: {{group: seenWorking, prepare: joinWorkingGroup, ask: askToDescribeShareGroups}},
	90: {
		{about: "topics", group: seenIdle, prepare: resetIdleGroup, ask: askForShareOffsets},
		{about: "all topics", group: seenIdle, prepare: resetIdleGroup, ask: askForAllShareOffsets},
	},
	91: {{group: seenIdle, prepare: resetIdleGroup, ask: askToAlterShareOffsets}},
	92: {{group: seenIdle, prepare: resetIdleGroup, ask: askToDeleteShareOffsets}},
	47: {{ask: func(w *rightsWorld, _ int16) kmsg.Request {
		req := &kmsg.OffsetDeleteRequest{Group: seen}
		w.nameTopics(req, seen, hidden, gone)
		for i := range req.Topics {
			req.Topics[i].Partitions[0].Partition = 7 // there is none, so nothing is deleted
		}
		return req
	}}},
	78: {{ask: func(w *rightsWorld, _ int16) kmsg.Request {
		req := &kmsg.ShareFetchRequest{GroupID: new(seen), MemberID: new("m")}
		for _, topic := range []string{seen, hidden} { // the partition does not exist, so the group needs no state
			req.Topics = append(req.Topics, kmsg.ShareFetchRequestTopic{TopicID: w.ids[topic], Partitions: []kmsg.ShareFetchRequestTopicPartition{{Partition: 7}}})
		}
		return req
	}}},
	79: {{ask: func(w *rightsWorld, version int16) kmsg.Request {
		if w.dial != nil { // open the session, unless the test only wants a request
			w.response(rightsSuper, &kmsg.ShareFetchRequest{GroupID: new(seen), MemberID: new("m")}, version)
		}
		req := &kmsg.ShareAcknowledgeRequest{GroupID: new(seen), MemberID: new("m"), ShareSessionEpoch: 1}
		for _, topic := range []string{seen, hidden} {
			req.Topics = append(req.Topics, kmsg.ShareAcknowledgeRequestTopic{TopicID: w.ids[topic], Partitions: []kmsg.ShareAcknowledgeRequestTopicPartition{{Partition: 7}}})
		}
		return req
	}}},
	48: {{ask: func(*rightsWorld, int16) kmsg.Request { return kmsg.NewPtrDescribeClientQuotasRequest() }}},
	49: {{ask: func(*rightsWorld, int16) kmsg.Request {
		return &kmsg.AlterClientQuotasRequest{ValidateOnly: true, Entries: []kmsg.AlterClientQuotasRequestEntry{{
			Entity: []kmsg.AlterClientQuotasRequestEntryEntity{{Type: "user", Name: kmsg.StringPtr("somebody")}},
			Ops:    []kmsg.AlterClientQuotasRequestEntryOp{{Key: "producer_byte_rate", Value: 1}},
		}}}
	}}},
	50: {{ask: func(*rightsWorld, int16) kmsg.Request {
		return &kmsg.DescribeUserSCRAMCredentialsRequest{Users: []kmsg.DescribeUserSCRAMCredentialsRequestUser{{Name: "nobody"}}}
	}}},
	51: {{ask: func(*rightsWorld, int16) kmsg.Request {
		return &kmsg.AlterUserSCRAMCredentialsRequest{Deletions: []kmsg.AlterUserSCRAMCredentialsRequestDeletion{{Name: "nobody", Mechanism: 1}}}
	}}},
	55: {{ask: func(*rightsWorld, int16) kmsg.Request {
		return &kmsg.DescribeQuorumRequest{Topics: []kmsg.DescribeQuorumRequestTopic{{
			Topic: kafkaMetadataTopic, Partitions: []kmsg.DescribeQuorumRequestTopicPartition{{}},
		}}}
	}}},
	57: {{ask: func(_ *rightsWorld, version int16) kmsg.Request {
		return &kmsg.UpdateFeaturesRequest{TimeoutMillis: 10_000, FeatureUpdates: []kmsg.UpdateFeaturesRequestFeatureUpdate{{
			Feature: "no.such.feature", MaxVersionLevel: 1, UpgradeType: 1,
		}}}
	}}},
	60: {{ask: func(*rightsWorld, int16) kmsg.Request {
		req := kmsg.NewPtrDescribeClusterRequest()
		req.IncludeClusterAuthorizedOperations = true
		return req
	}}},
	61: {{ask: func(w *rightsWorld, _ int16) kmsg.Request {
		req := &kmsg.DescribeProducersRequest{}
		w.nameTopics(req, seen, hidden, gone)
		return req
	}}},
	64: {{ask: func(*rightsWorld, int16) kmsg.Request { return &kmsg.UnregisterBrokerRequest{BrokerID: 99} }}},
	65: {{ask: askToDescribeTransactions}},
	66: {{ask: askToListTransactions}},
	71: {{ask: func(*rightsWorld, int16) kmsg.Request { return kmsg.NewPtrGetTelemetrySubscriptionsRequest() }}},
	72: {{ask: func(*rightsWorld, int16) kmsg.Request { return kmsg.NewPtrPushTelemetryRequest() }}},
	74: {{ask: func(_ *rightsWorld, version int16) kmsg.Request {
		req := kmsg.NewPtrListConfigResourcesRequest()
		if version > 0 {
			req.ResourceTypes = []int8{int8(topicResource)}
		}
		return req
	}}},
	75: {
		{about: "all topics", ask: func(*rightsWorld, int16) kmsg.Request {
			req := kmsg.NewPtrDescribeTopicPartitionsRequest()
			req.ResponsePartitionLimit = 100
			return req
		}},
		{about: "topics by name", ask: func(w *rightsWorld, _ int16) kmsg.Request {
			req := kmsg.NewPtrDescribeTopicPartitionsRequest()
			req.ResponsePartitionLimit = 100
			w.nameTopics(req, seen, hidden, gone)
			return req
		}},
	},
}

// configured are resources that have settings.
var configured = []struct {
	kind kmsg.ConfigResourceType
	name string
}{
	{topicResource, seen},
	{topicResource, hidden},
	{topicResource, gone},
	{brokerResource, "1"},
	{loggerResource, "1"},
	{groupResource, seen},
	{groupResource, hidden},
	{metricsResource, seen},
}

// nameTopics adds topics to a request, each with its first partition.
func (w *rightsWorld) nameTopics(req any, names ...string) {
	topics := reflect.ValueOf(req).Elem().FieldByName("Topics")
	for _, name := range names {
		t := reflect.New(topics.Type().Elem())
		t.Interface().(interface{ Default() }).Default()
		switch f := t.Elem().FieldByName("Topic"); f.Kind() {
		case reflect.Pointer:
			f.Set(reflect.ValueOf(&name))
		default:
			f.SetString(name)
		}
		if f := t.Elem().FieldByName("TopicID"); f.IsValid() {
			f.Set(reflect.ValueOf([16]byte(w.ids[name])))
		}
		if f := t.Elem().FieldByName("Partitions"); f.IsValid() {
			p := reflect.New(f.Type().Elem())
			if d, ok := p.Interface().(interface{ Default() }); ok {
				d.Default()
			}
			f.Set(reflect.Append(f, p.Elem()))
		}
		topics.Set(reflect.Append(topics, t.Elem()))
	}
}

// Each API has a question, and says what rights it needs.
func TestEveryAPIHasRights(t *testing.T) {
	for _, r := range apis() {
		if len(r.permissions) == 0 != r.isFree {
			t.Errorf("%s: the table does not say what rights it needs", r.name)
		}
		if len(questions[r.key]) == 0 {
			t.Errorf("%s: no question shows its rights", r.name)
		}
	}
}
