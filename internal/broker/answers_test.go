package broker

import (
	"fmt"
	"net"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// The tests whose names begin with TestAnswers are tables of requests with the responses of Kafka 4.4.0. They ask a broker of this
// package, or the one at the address in this variable: with it, TestKafkaGivesTheseAnswers of test/interop/clients asks a real Kafka.
const answersOf = "TEST_ANSWERS_OF"

// answer is one row: a request, and Kafka's response as fmt.Sprint writes it.
type answer struct {
	name string
	ask  func(a *asker) any
	want string
}

// asker asks a broker, which may be Kafka: it prepares everything by requests. Each row has a broker or at least topics of its own.
type asker struct {
	*rawConn
	dial func() *rawConn // another connection
}

// checkAnswers asks everything in the table.
func checkAnswers(t *testing.T, table []answer) {
	for _, row := range table {
		t.Run(row.name, func(t *testing.T) {
			check := func(t *testing.T, dial func() *rawConn) {
				got := fmt.Sprint(row.ask(&asker{dial(), dial}))
				t.Log(got)
				if got != row.want {
					t.Errorf("got  %s\nwant %s", got, row.want)
				}
			}
			address := os.Getenv(answersOf)
			if address == "" {
				inBox(t, func(t *testing.T, b *box) { check(t, b.dial) })
				return
			}
			check(t, func() *rawConn {
				conn, err := net.Dial("tcp", address)
				if err != nil {
					t.Fatal(err)
				}
				t.Cleanup(func() { conn.Close() })
				return &rawConn{t: t, conn: conn, id: "raw"}
			})
		})
	}
}

// topic creates a topic, named after the row, with settings as "name=value", and waits until its partitions have leaders.
func (a *asker) topic(partitions int32, settings ...string) topicRef {
	a.t.Helper()
	req := kmsg.NewPtrCreateTopicsRequest()
	rt := kmsg.NewCreateTopicsRequestTopic()
	rt.Topic, rt.NumPartitions, rt.ReplicationFactor = a.name(), partitions, 1
	for _, s := range settings {
		entry := kmsg.NewCreateTopicsRequestTopicConfig()
		name, value, _ := strings.Cut(s, "=")
		entry.Name, entry.Value = name, &value
		rt.Configs = append(rt.Configs, entry)
	}
	req.Topics = append(req.Topics, rt)
	created := one(a.t, do[*kmsg.CreateTopicsResponse](a.rawConn, req, 7).Topics)
	if created.ErrorCode != codeNone {
		a.t.Fatalf("%s: code %d: %s", rt.Topic, created.ErrorCode, orNullText(created.ErrorMessage))
	}
	for !a.led(rt.Topic, int(partitions)) {
		time.Sleep(10 * time.Millisecond)
	}
	return topicRef{rt.Topic, created.TopicID}
}

// name is a name for a topic, a group or the like that only this row of this run uses.
func (a *asker) name() string {
	name := strings.Map(func(r rune) rune {
		if r == '/' || r == ' ' || r == ',' {
			return '-'
		}
		return r
	}, a.t.Name())
	return fmt.Sprint(name, "-", os.Getpid())
}

// led reports whether the leaders of all partitions of a topic serve them. Kafka's metadata has the partitions a little earlier.
func (a *asker) led(topic string, partitions int) bool {
	a.t.Helper()
	req := kmsg.NewPtrListOffsetsRequest()
	rt := kmsg.NewListOffsetsRequestTopic()
	rt.Topic = topic
	for i := range partitions {
		rp := kmsg.NewListOffsetsRequestTopicPartition()
		rp.Partition, rp.Timestamp = int32(i), -1
		rt.Partitions = append(rt.Partitions, rp)
	}
	req.Topics = append(req.Topics, rt)
	for _, p := range one(a.t, do[*kmsg.ListOffsetsResponse](a.rawConn, req, 6).Topics).Partitions {
		if p.ErrorCode == codeNone {
			partitions--
		}
	}
	return partitions == 0
}

func TestAnswersOfAdministration(t *testing.T) {
	change := func(a *asker, r kmsg.IncrementalAlterConfigsRequestResource) any {
		req := kmsg.NewPtrIncrementalAlterConfigsRequest()
		req.Resources = append(req.Resources, r)
		result := one(a.t, do[*kmsg.IncrementalAlterConfigsResponse](a.rawConn, req, 1).Resources)
		return []any{result.ErrorCode, result.ErrorMessage != nil}
	}
	checkAnswers(t, []answer{
		{"a creation that is only validated has a topic id", func(a *asker) any {
			req := kmsg.NewPtrCreateTopicsRequest()
			rt := kmsg.NewCreateTopicsRequestTopic()
			rt.Topic, rt.NumPartitions, rt.ReplicationFactor = a.name(), 3, 1
			req.Topics, req.ValidateOnly = append(req.Topics, rt), true
			r := one(a.t, do[*kmsg.CreateTopicsResponse](a.rawConn, req, 7).Topics)
			return []any{r.ErrorCode, r.TopicID != [16]byte{}, r.NumPartitions, r.ReplicationFactor, len(r.Configs) > 0}
		}, "[0 true 3 1 true]"},
		{"deleting a setting of a topic that does not exist", func(a *asker) any {
			return change(a, ops(topicResource, a.topic(1).name, "no.such.setting"))
		}, "[0 false]"},
		{"deleting a setting of a broker that does not exist", func(a *asker) any {
			return change(a, ops(brokerResource, "1", "no.such.setting"))
		}, "[0 false]"},
		{"deleting a setting of a group that does not exist", func(a *asker) any {
			return change(a, ops(groupResource, a.name(), "no.such.setting"))
		}, "[0 false]"},
		{"deleting a setting of client metrics that does not exist", func(a *asker) any {
			return change(a, ops(metricsResource, a.name(), "no.such.setting"))
		}, "[0 false]"},
		{"setting one that does not exist", func(a *asker) any {
			return change(a, ops(topicResource, a.topic(1).name, "no.such.setting=1"))
		}, "[40 true]"},
		{"deleting a setting of no topic", func(a *asker) any {
			return change(a, ops(topicResource, a.name(), "retention.ms"))
		}, "[3 true]"},
		{"deleting the level of a logger that does not exist", func(a *asker) any {
			return change(a, ops(loggerResource, "1", "no.such.logger"))
		}, "[40 true]"},
		{"a setting of a group without a name", func(a *asker) any {
			return change(a, ops(groupResource, "", "no.such.setting=1"))
		}, "[42 true]"},
		{"elections that are not needed or not possible", func(a *asker) any {
			req := kmsg.NewPtrElectLeadersRequest()
			req.TimeoutMillis = 10_000
			rt := kmsg.NewElectLeadersRequestTopic()
			rt.Topic, rt.Partitions = a.topic(1).name, []int32{0, 7}
			req.Topics = append(req.Topics, rt)
			resp := do[*kmsg.ElectLeadersResponse](a.rawConn, req, 2)
			all := []any{resp.ErrorCode}
			for _, p := range one(a.t, resp.Topics).Partitions {
				all = append(all, p.Partition, p.ErrorCode)
				if p.Partition == 0 {
					all = append(all, orNullText(p.ErrorMessage))
				}
			}
			return all
		}, "[0 0 84 Leader election not needed for topic partition. 7 3]"},
		{"reassignments", func(a *asker) any {
			req := kmsg.NewPtrListPartitionReassignmentsRequest()
			req.TimeoutMillis = 10_000
			all := do[*kmsg.ListPartitionReassignmentsResponse](a.rawConn, req, 0)
			for _, name := range []string{a.topic(1).name, "nobody"} {
				rt := kmsg.NewListPartitionReassignmentsRequestTopic()
				rt.Topic, rt.Partitions = name, []int32{0, 7}
				req.Topics = append(req.Topics, rt)
			}
			some := do[*kmsg.ListPartitionReassignmentsResponse](a.rawConn, req, 0)
			return []any{all.ErrorCode, len(all.Topics), some.ErrorCode, len(some.Topics)}
		}, "[0 0 0 0]"},
		{"the endpoint of a description of controllers", func(a *asker) any {
			req := kmsg.NewPtrDescribeClusterRequest()
			req.EndpointType = endpointController
			resp := do[*kmsg.DescribeClusterResponse](a.rawConn, req, 1)
			return []any{resp.ErrorCode, resp.EndpointType}
		}, "[114 1]"},
	})
}

func TestAnswersOfSecurity(t *testing.T) {
	checkAnswers(t, []answer{
		{"DescribeAcls", func(a *asker) any {
			req := kmsg.NewPtrDescribeACLsRequest()
			req.ResourceType, req.ResourcePatternType = kmsg.ACLResourceTypeAny, kmsg.ACLResourcePatternTypeAny
			req.Operation, req.PermissionType = kmsg.ACLOperationAny, kmsg.ACLPermissionTypeAny
			resp := do[*kmsg.DescribeACLsResponse](a.rawConn, req, 3)
			return []any{resp.ErrorCode, resp.ErrorMessage != nil, len(resp.Resources)}
		}, "[54 true 0]"},
		{"CreateAcls", func(a *asker) any {
			req := kmsg.NewPtrCreateACLsRequest()
			c := kmsg.NewCreateACLsRequestCreation()
			c.ResourceType, c.ResourceName, c.ResourcePatternType = kmsg.ACLResourceTypeTopic, "t", kmsg.ACLResourcePatternTypeLiteral
			c.Principal, c.Host, c.Operation, c.PermissionType = "User:u", "*", kmsg.ACLOperationRead, kmsg.ACLPermissionTypeAllow
			req.Creations = append(req.Creations, c, c)
			var codes []int16
			for _, r := range do[*kmsg.CreateACLsResponse](a.rawConn, req, 3).Results {
				codes = append(codes, r.ErrorCode)
			}
			return codes
		}, "[54 54]"},
		{"DeleteAcls", func(a *asker) any {
			req := kmsg.NewPtrDeleteACLsRequest()
			f := kmsg.NewDeleteACLsRequestFilter()
			f.ResourceType, f.ResourcePatternType = kmsg.ACLResourceTypeTopic, kmsg.ACLResourcePatternTypeAny
			f.Operation, f.PermissionType = kmsg.ACLOperationAny, kmsg.ACLPermissionTypeAny
			req.Filters = append(req.Filters, f, f)
			var codes []int16
			for _, r := range do[*kmsg.DeleteACLsResponse](a.rawConn, req, 3).Results {
				codes = append(codes, r.ErrorCode)
			}
			return codes
		}, "[54 54]"},
		{"SaslHandshake", func(a *asker) any {
			req := kmsg.NewPtrSASLHandshakeRequest()
			req.Mechanism = "PLAIN"
			resp := do[*kmsg.SASLHandshakeResponse](a.rawConn, req, 1)
			return []any{resp.ErrorCode, resp.SupportedMechanisms}
		}, "[34 []]"},
		{"SaslAuthenticate", func(a *asker) any {
			req := kmsg.NewPtrSASLAuthenticateRequest()
			req.SASLAuthBytes = []byte("\x00user\x00password")
			resp := do[*kmsg.SASLAuthenticateResponse](a.rawConn, req, 2)
			return []any{resp.ErrorCode, resp.ErrorMessage != nil, resp.SASLAuthBytes}
		}, "[34 true []]"},
		{"they are listed by ApiVersions", func(a *asker) any {
			req := kmsg.NewPtrApiVersionsRequest()
			req.ClientSoftwareName, req.ClientSoftwareVersion = "test", "1"
			var ranges []string
			for _, k := range do[*kmsg.ApiVersionsResponse](a.rawConn, req, 3).ApiKeys {
				if slices.Contains([]int16{17, 29, 30, 31, 36, 46}, k.ApiKey) {
					ranges = append(ranges, fmt.Sprint(k.ApiKey, ":", k.MinVersion, "-", k.MaxVersion))
				}
			}
			slices.Sort(ranges)
			return ranges
		}, "[17:0-1 29:1-3 30:1-3 31:1-3 36:0-2 46:0-0]"},
		{"authorized operations of an unknown topic id", func(a *asker) any {
			req := kmsg.NewPtrMetadataRequest()
			req.IncludeTopicAuthorizedOperations = true
			rt := kmsg.NewMetadataRequestTopic()
			rt.TopicID = [16]byte{1}
			req.Topics = append(req.Topics, rt)
			r := one(a.t, do[*kmsg.MetadataResponse](a.rawConn, req, 12).Topics)
			return []any{r.ErrorCode, r.AuthorizedOperations}
		}, "[100 -2147483648]"},
		{"authorized operations in DescribeTopicPartitions", func(a *asker) any {
			req := kmsg.NewPtrDescribeTopicPartitionsRequest()
			req.ResponsePartitionLimit = 10
			for _, name := range []string{a.topic(1).name, "nobody"} {
				rt := kmsg.NewDescribeTopicPartitionsRequestTopic()
				rt.Topic = name
				req.Topics = append(req.Topics, rt)
			}
			list := []string{}
			for _, r := range do[*kmsg.DescribeTopicPartitionsResponse](a.rawConn, req, 0).Topics {
				list = append(list, fmt.Sprint(r.ErrorCode, " ", r.AuthorizedOperations))
			}
			slices.Sort(list)
			return list
		}, "[0 3576 3 3576]"},
		{"authorized operations", func(a *asker) any {
			req := kmsg.NewPtrMetadataRequest()
			req.IncludeTopicAuthorizedOperations = true
			for _, name := range []string{a.topic(1).name, "nobody", "not a name"} {
				rt := kmsg.NewMetadataRequestTopic()
				rt.Topic = &name
				req.Topics = append(req.Topics, rt)
			}
			got := map[string]string{} // Kafka answers in an order of its own
			for _, rt := range do[*kmsg.MetadataResponse](a.rawConn, req, 12).Topics {
				name := orNullText(rt.Topic)
				if name == a.name() {
					name = "topic"
				}
				got[name] = fmt.Sprint(rt.ErrorCode, " ", rt.AuthorizedOperations)
			}
			return got
		}, "map[nobody:3 3576 not a name:17 3576 topic:0 3576]"},
	})
}

func TestAnswersOfFetch(t *testing.T) {
	// told formats the partitions of a fetch response, by topic and partition, and whether it took as long as it may.
	told := func(a *asker, version int16, req *kmsg.FetchRequest) string {
		const wait = 500 * time.Millisecond
		req.MaxWaitMillis = int32(wait / time.Millisecond)
		begin := time.Now()
		resp := do[*kmsg.FetchResponse](a.rawConn, req, version)
		req.SessionID = resp.SessionID
		all := []string{}
		for _, rt := range resp.Topics {
			name := "topic"
			if rt.Topic != a.name() && rt.Topic != "" {
				name = rt.Topic
			}
			for _, p := range rt.Partitions {
				all = append(all, fmt.Sprint(name, " ", p.Partition, ": code ", p.ErrorCode, ", to ", p.HighWatermark, ", stable ", p.LastStableOffset, ", from ", p.LogStartOffset,
					", aborted ", p.AbortedTransactions != nil, ", records ", len(p.RecordBatches) > 0))
			}
		}
		slices.Sort(all)
		if time.Since(begin) >= wait {
			all = append(all, "waited")
		}
		return strings.Join(all, "; ")
	}
	// cut is a topic whose first partition has the offsets 2 to 5.
	cut := func(a *asker) topicRef {
		topic := a.topic(2)
		for range 2 {
			r := one(a.t, produceTo(a.rawConn, 12, produceOf(topic, acksAll, batchOf(a.t, nil, "a", "b", "c"))))
			wantEqual(a.t, "produced", r.ErrorCode, 0)
		}
		req := kmsg.NewPtrDeleteRecordsRequest()
		req.TimeoutMillis = 10_000
		rt := kmsg.NewDeleteRecordsRequestTopic()
		rt.Topic = topic.name
		rt.Partitions = []kmsg.DeleteRecordsRequestTopicPartition{{Offset: 2}}
		req.Topics = append(req.Topics, rt)
		wantEqual(a.t, "deleted up to", one(a.t, one(a.t, do[*kmsg.DeleteRecordsResponse](a.rawConn, req, 2).Topics).Partitions).LowWatermark, 2)
		return topic
	}
	at := func(offset int64) func(a *asker) any {
		return func(a *asker) any { return told(a, 12, fetchOf(cut(a), offset)) }
	}
	const outOfRange = "topic 0: code 1, to -1, stable -1, from -1, aborted false, records false"
	unknown := topicRef{"nobody", [16]byte{1}}
	checkAnswers(t, []answer{
		{"below the start of the log", at(1), outOfRange},
		{"beyond the end of the log", at(7), outOfRange},
		{"at the start of the log", at(2), "topic 0: code 0, to 6, stable 6, from 2, aborted false, records true"},
		{"at the end of the log", at(6), "topic 0: code 0, to 6, stable 6, from 2, aborted false, records false; waited"},
		{"of an unknown topic alone", func(a *asker) any {
			return told(a, 12, fetchOf(unknown, 0))
		}, "nobody 0: code 3, to -1, stable -1, from -1, aborted true, records false"},
		{"of an unknown topic and one without news", func(a *asker) any {
			req := fetchOf(unknown, 0)
			addPart(req, a.topic(1), 0, 0)
			return told(a, 12, req)
		}, "nobody 0: code 3, to -1, stable -1, from -1, aborted true, records false; " +
			"topic 0: code 0, to 0, stable 0, from 0, aborted false, records false; waited"},
		{"of an unknown partition and one without news", func(a *asker) any {
			req := fetchOf(a.topic(1), 0)
			req.Topics[0].Partitions = append(req.Topics[0].Partitions, req.Topics[0].Partitions[0])
			req.Topics[0].Partitions[1].Partition = 9
			return told(a, 12, req)
		}, "topic 0: code 0, to 0, stable 0, from 0, aborted false, records false; " +
			"topic 9: code 3, to -1, stable -1, from -1, aborted true, records false; waited"},
		{"of an unknown id and a topic without news", func(a *asker) any {
			req := fetchOf(unknown, 0)
			addPart(req, a.topic(1), 0, 0)
			return told(a, 16, req)
		}, "topic 0: code 0, to 0, stable 0, from 0, aborted false, records false; " +
			"topic 0: code 100, to -1, stable -1, from -1, aborted true, records false; waited"},
		{"of an unknown topic and one out of range", func(a *asker) any {
			req := fetchOf(unknown, 0)
			addPart(req, a.topic(1), 0, 9)
			return told(a, 12, req)
		}, "nobody 0: code 3, to -1, stable -1, from -1, aborted true, records false; " + outOfRange},
		{"of an unknown topic, in a session", func(a *asker) any {
			req := fetchOf(unknown, 0)
			addPart(req, a.topic(1), 0, 0)
			req.SessionEpoch = 0
			first := told(a, 12, req)
			req.SessionEpoch, req.Topics = 1, nil
			return first + ". Then " + told(a, 12, req)
		}, "nobody 0: code 3, to -1, stable -1, from -1, aborted true, records false; " +
			"topic 0: code 0, to 0, stable 0, from 0, aborted false, records false; waited. " +
			"Then nobody 0: code 3, to -1, stable -1, from -1, aborted true, records false; waited"},
	})
}

// TestAnswersOfConnections: requests that Kafka answers, where another broker might close the connection.
func TestAnswersOfConnections(t *testing.T) {
	// unknown asks for topics whose names are too long, and returns how many the response has.
	unknown := func(c *rawConn, names, length int) any {
		req := kmsg.NewPtrMetadataRequest()
		for i := range names {
			rt := kmsg.NewMetadataRequestTopic()
			rt.Topic = kmsg.StringPtr(fmt.Sprint(i) + strings.Repeat("x", length))
			req.Topics = append(req.Topics, rt)
		}
		refused := 0
		for _, rt := range do[*kmsg.MetadataResponse](c, req, 12).Topics {
			if rt.ErrorCode == codeInvalidTopic {
				refused++
			}
		}
		return refused
	}
	checkAnswers(t, []answer{
		{"the first request comes late", func(a *asker) any {
			time.Sleep(12 * time.Second)
			return unknown(a.rawConn, 1, 250)
		}, "1"},
		{"a first request of 3 MiB", func(a *asker) any { return unknown(a.rawConn, 100, 30_000) }, "100"},
		{"a later request of 3 MiB", func(a *asker) any {
			return []any{unknown(a.rawConn, 1, 250), unknown(a.rawConn, 100, 30_000)}
		}, "[1 100]"},
		{"a fetch of 9 MiB", func(a *asker) any {
			req := kmsg.NewPtrFetchRequest()
			for i := range 300 {
				rt := kmsg.NewFetchRequestTopic()
				rt.Topic = fmt.Sprint(i) + strings.Repeat("x", 30_000)
				rt.Partitions = append(rt.Partitions, kmsg.NewFetchRequestTopicPartition())
				req.Topics = append(req.Topics, rt)
			}
			return len(do[*kmsg.FetchResponse](a.rawConn, req, 12).Topics)
		}, "300"},
	})
}
