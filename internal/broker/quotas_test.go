package broker

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/chronik-stream/chronik/internal/quota"
	"github.com/chronik-stream/chronik/internal/replica"
	"github.com/chronik-stream/chronik/internal/security/acl"
)

// quotaRequest reads entities like "user=alice client-id=", where an empty name is the default, with changes like "producer_byte_rate=5" and
// "-producer_byte_rate".
func quotaRequest(lines ...string) *kmsg.AlterClientQuotasRequest {
	req := kmsg.NewPtrAlterClientQuotasRequest()
	for _, line := range lines {
		e := kmsg.NewAlterClientQuotasRequestEntry()
		for _, word := range strings.Fields(line) {
			name, value, _ := strings.Cut(word, "=")
			if key, remove := strings.CutPrefix(name, "-"); remove || strings.Contains(name, "_") {
				op := kmsg.NewAlterClientQuotasRequestEntryOp()
				op.Key, op.Remove = key, remove
				_, _ = fmt.Sscan(value, &op.Value)
				e.Ops = append(e.Ops, op)
				continue
			}
			part := kmsg.NewAlterClientQuotasRequestEntryEntity()
			if part.Type = name; value != "" {
				part.Name = kmsg.StringPtr(strings.Trim(value, `"`))
			}
			e.Entity = append(e.Entity, part)
		}
		req.Entries = append(req.Entries, e)
	}
	return req
}

// setQuota sets one quota, of the default if name is empty.
func (b *box) setQuota(kind, name, key string, value int) {
	b.t.Helper()
	resp := do[*kmsg.AlterClientQuotasResponse](b.dialAs("admin"), quotaRequest(fmt.Sprintf("%s=%s %s=%d", kind, name, key, value)), 1)
	if e := resp.Entries[0]; e.ErrorCode != codeNone {
		b.t.Fatal(*e.ErrorMessage)
	}
}

// overdraw makes the raw client use far more than it may.
func (b *box) overdraw(k quota.Kind) {
	b.broker.opts.Quotas.Client(nil, anonymous, "raw").Charge(k, 1e9)
}

func entityText(kind string, name *string) string {
	if name == nil {
		return kind + "=default"
	}
	return kind + "=" + *name
}

// The time in which a request waits for others, or for the controller, is not the client's.
func TestWaitsAreFree(t *testing.T) {
	inBox(t, func(t *testing.T, b *box) {
		b.setQuota("user", "", "request_percentage", 1)
		topics, all, groups, configs := kmsg.NewPtrMetadataRequest(), kmsg.NewPtrMetadataRequest(), kmsg.NewPtrFindCoordinatorRequest(), kmsg.NewPtrDescribeConfigsRequest()
		for i := range fewTopics + 1 {
			name := fmt.Sprint("none", i)
			topics.Topics = append(topics.Topics, kmsg.MetadataRequestTopic{Topic: &name})
			groups.CoordinatorKeys = append(groups.CoordinatorKeys, name)
			configs.Resources = append(configs.Resources, kmsg.DescribeConfigsRequestResource{ResourceType: kmsg.ConfigResourceTypeTopic, ResourceName: name})
		}
		c, places := b.dial(), b.broker.largeResponses.Limit()
		for what, q := range map[string]struct {
			req     kmsg.Request
			version int16
		}{"topics": {topics, 12}, "all topics": {all, 12}, "coordinators": {groups, 6}, "configurations": {configs, 4}} {
			b.broker.largeResponses.Force(places)
			read := c.send(q.req, q.version)
			time.Sleep(200 * time.Millisecond)
			b.broker.largeResponses.Give(places)
			throttle, _ := read().(kmsg.ThrottleResponse).Throttle()
			wantEqual(t, what, throttle, 0)
		}
		b.ctl.setLost(errors.New("no controller"))
		throttle, _ := do[*kmsg.UnregisterBrokerResponse](c, kmsg.NewPtrUnregisterBrokerRequest(), 0).Throttle()
		wantEqual(t, "a broker that leaves", throttle, 0)
	}, func(b *box) { b.rights = &acl.Settings{SuperUsers: []string{"User:" + anonymous}} })
}

// TestClientQuotas sets and describes quotas as Kafka's own tests do.
func TestClientQuotas(t *testing.T) {
	inBox(t, func(t *testing.T, b *box) {
		c := b.dial()
		for version := range int16(2) {
			alter := func(validate bool, lines ...string) string {
				req := quotaRequest(lines...)
				req.ValidateOnly = validate
				var out []string
				for _, e := range do[*kmsg.AlterClientQuotasResponse](c, req, version).Entries {
					var entity []string
					for _, part := range e.Entity {
						entity = append(entity, entityText(part.Type, part.Name))
					}
					s := fmt.Sprint(strings.Join(entity, ","), " ", e.ErrorCode)
					if (e.ErrorCode != codeNone) != (e.ErrorMessage != nil) {
						t.Errorf("%s: message %v", s, e.ErrorMessage)
					}
					out = append(out, s)
				}
				return strings.Join(out, "; ")
			}
			describe := func(strict bool, filter ...string) string {
				req := kmsg.NewPtrDescribeClientQuotasRequest()
				req.Strict = strict
				for _, f := range filter {
					kind, name, exact := strings.Cut(f, "=")
					part := kmsg.NewDescribeClientQuotasRequestComponent()
					part.EntityType, part.MatchType = kind, 2
					if exact && name == "" {
						part.MatchType = 1
					} else if exact {
						part.MatchType, part.Match = 0, &name
					}
					req.Components = append(req.Components, part)
				}
				resp := do[*kmsg.DescribeClientQuotasResponse](c, req, version)
				if resp.ErrorCode != codeNone {
					return fmt.Sprint(resp.ErrorCode, resp.ErrorMessage != nil, resp.Entries == nil)
				}
				var out []string
				for _, e := range resp.Entries {
					var words []string
					for _, part := range e.Entity {
						words = append(words, entityText(part.Type, part.Name))
					}
					for _, v := range e.Values {
						words = append(words, fmt.Sprint(v.Key[:4], v.Value))
					}
					out = append(out, strings.Join(words, " "))
				}
				return strings.Join(out, "; ")
			}
			wantEqual(t, "nothing is set", describe(false), "")
			wantEqual(t, "validated only", alter(true, "user=alice producer_byte_rate=5"), "user=alice 0")
			wantEqual(t, "still nothing", describe(false), "")
			wantEqual(t, "set", alter(false, "user=alice producer_byte_rate=5 request_percentage=1.5", "user=alice client-id=app consumer_byte_rate=6",
				"client-id= producer_byte_rate=7", "user= client-id= producer_byte_rate=8", "ip=10.0.0.1 connection_creation_rate=9"),
				"user=alice 0; user=alice,client-id=app 0; client-id=default 0; user=default,client-id=default 0; ip=10.0.0.1 0")
			wantEqual(t, "all", describe(false), "ip=10.0.0.1 conn9; client-id=default prod7; user=default client-id=default prod8; user=alice prod5 requ1.5; user=alice client-id=app cons6")
			wantEqual(t, "strictly all", describe(true), "")
			wantEqual(t, "a user", describe(false, "user=alice"), "user=alice prod5 requ1.5; user=alice client-id=app cons6")
			wantEqual(t, "a user and nothing else", describe(true, "user=alice"), "user=alice prod5 requ1.5")
			wantEqual(t, "users with client ids", describe(false, "user", "client-id"), "user=default client-id=default prod8; user=alice client-id=app cons6")
			wantEqual(t, "the default client id", describe(true, "client-id="), "client-id=default prod7")
			wantEqual(t, "addresses", describe(false, "ip"), "ip=10.0.0.1 conn9")
			wantEqual(t, "nobody", describe(false, "user=bob"), "")
			wantEqual(t, "filters that cannot be", []string{describe(false, "user", "user=a"), describe(false, "ip", "user"), describe(false, "what"), describe(false, "")},
				[]string{"42 true true", "42 true true", "35 true true", "42 true true"})
			wantEqual(t, "refused", alter(false, "user=a user=b producer_byte_rate=1", "what=a producer_byte_rate=1", "producer_byte_rate=1", `user="" producer_byte_rate=1`,
				"user=a producer_byte_rate=-1", "user=a client-id=b no_such=1", `ip="not/an/address" connection_creation_rate=1`, "client-id=twice producer_byte_rate=1", "client-id=twice consumer_byte_rate=1"),
				"user=a,user=b 42; what=a 42;  42; user= 42; user=a 42; user=a,client-id=b 42; ip=not/an/address 42; client-id=twice 42; client-id=twice 42")
			wantEqual(t, "taken away", alter(false, "user=alice -producer_byte_rate -request_percentage -no_such", "user=alice client-id=app -consumer_byte_rate",
				"client-id= -producer_byte_rate", "user= client-id= -producer_byte_rate", "ip=10.0.0.1 -connection_creation_rate"),
				"user=alice 0; user=alice,client-id=app 0; client-id=default 0; user=default,client-id=default 0; ip=10.0.0.1 0")
		}
		b.ctl.setLost(errors.New("nobody answers"))
		resp := do[*kmsg.AlterClientQuotasResponse](c, quotaRequest("user=a producer_byte_rate=1"), 1)
		wantEqual(t, "without a controller", resp.Entries[0].ErrorCode, codeRequestTimedOut)
	})
}

// TestProduceQuota: records are taken at once, and the producer waits.
func TestProduceQuota(t *testing.T) {
	inBox(t, func(t *testing.T, b *box) {
		topic := b.topicOf("t", 1)
		b.setQuota(quotaOfUser, "", "producer_byte_rate", 1000)
		c := b.dial()
		batch := batchOf(t, nil, strings.Repeat("x", 10_900)) // eleven seconds' worth; ten are free
		began := time.Now()
		for i, acks := range []int16{acksAll, acksLeader, acksAll} {
			resp := do[*kmsg.ProduceResponse](c, produceOf(topic, acks, batch), 11)
			wantEqual(t, "appended at", resp.Topics[0].Partitions[0].BaseOffset, i)
			if took := time.Since(began).Round(time.Second); took != time.Duration(max(0, 1+11*(i-1)))*time.Second {
				t.Errorf("request %d is answered after %s", i, took)
			}
			if wait := (time.Duration(resp.ThrottleMillis) * time.Millisecond).Round(time.Second); wait != max(time.Second, 11*time.Second*time.Duration(min(i, 1))) {
				t.Errorf("request %d: the client is to wait %s", i, wait)
			}
		}
		// Without an answer the client is held back all the same.
		time.Sleep(time.Minute)
		began = time.Now()
		c.send(produceOf(topic, acksNone, batch), 11)
		do[*kmsg.ProduceResponse](c, produceOf(topic, acksLeader), 11)
		wantEqual(t, "after acks=0 the next request is served", time.Since(began).Round(time.Second), time.Second)
		wantEqual(t, "throttled", b.counter("chronik_client_throttled_requests_total", "producer_byte_rate"), 5)
		if s := b.counter("chronik_client_throttle_seconds_total", "producer_byte_rate"); s < 23 || s > 26 {
			t.Errorf("throttled for %v s", s)
		}
	})
}

// counter returns a counter that has one label.
func (b *box) counter(name string, labels ...string) float64 {
	b.t.Helper()
	families, err := b.reg.Gather()
	b.must(err)
	for _, f := range families {
		for _, m := range f.GetMetric() {
			var has []string
			for _, l := range m.GetLabel() {
				has = append(has, l.GetValue())
			}
			if f.GetName() == name && slices.Equal(has, labels) {
				return m.GetCounter().GetValue()
			}
		}
	}
	b.t.Fatalf("there is no %s of %s", name, labels)
	return 0
}

// TestFetchQuota: a client above its quota is answered at once and waits afterwards, with a session and without one, and nothing is lost. A fetch while the
// quota is exceeded gets no records.
func TestFetchQuota(t *testing.T) {
	inBox(t, func(t *testing.T, b *box) {
		topic := b.topicOf("t", 1)
		c := b.dial()
		for range 30 {
			produceTo(c, 11, produceOf(topic, acksAll, batchOf(t, nil, strings.Repeat("x", 900))))
		}
		b.setQuota(quotaOfClientID, "", "consumer_byte_rate", 1000)
		for _, session := range []bool{false, true} {
			began := time.Now()
			var offset int64
			id, epoch, throttled := int32(0), int32(0), 0
			for offset < 30 {
				req := fetchOf(topic, offset)
				if session {
					req.SessionID, req.SessionEpoch = id, epoch
				}
				sent := time.Now()
				resp := do[*kmsg.FetchResponse](c, req, 12)
				parts := fetchedParts(resp)
				if resp.ThrottleMillis > 0 {
					throttled++
					time.Sleep(time.Duration(resp.ThrottleMillis) * time.Millisecond)
				} else if time.Since(sent) > 0 {
					t.Fatal("a client that has waited is kept waiting")
				}
				for _, p := range parts {
					wantEqual(t, "error", p.ErrorCode, codeNone)
					all := offsetsOf(t, p.RecordBatches)
					wantEqual(t, "the first batch", all[0], offset)
					offset += int64(len(all))
				}
				if session {
					if id, epoch = resp.SessionID, epoch+1; id == 0 {
						epoch = 0
					}
				}
			}
			took := time.Since(began)
			if took < 15*time.Second || took > 40*time.Second || throttled == 0 {
				t.Errorf("30 kB at 1 kB a second, of which ten seconds' worth come at once, took %s, with %d waits", took, throttled)
			}
			time.Sleep(time.Minute)
		}
		// A session whose first answer had no partitions is none.
		b.overdraw(quota.Fetch)
		req := fetchOf(topic, 0)
		req.SessionEpoch = 0
		resp := do[*kmsg.FetchResponse](c, req, 12)
		wantEqual(t, "session, partitions and sessions kept", []any{resp.SessionID, len(resp.Topics), resp.ThrottleMillis > 0, len(b.broker.sessions.byID)}, []any{0, 0, true, 1})
	})
}

// TestFetchQuotaBelowABatch: a batch that is larger than the quota will ever allow is delivered all the same.
func TestFetchQuotaBelowABatch(t *testing.T) {
	inBox(t, func(t *testing.T, b *box) {
		topic := b.topicOf("t", 1)
		c := b.dial()
		for range 2 {
			produceTo(c, 11, produceOf(topic, acksAll, batchOf(t, nil, strings.Repeat("x", 50_000))))
		}
		b.setQuota(quotaOfUser, anonymous, "consumer_byte_rate", 1000)
		resp := do[*kmsg.FetchResponse](c, fetchOf(topic, 0), 12)
		wantEqual(t, "the first batch alone", offsetsOf(t, fetchedParts(resp)[0].RecordBatches), []int64{0})
		if resp.ThrottleMillis < 30_000 {
			t.Errorf("and then the client waits %d ms", resp.ThrottleMillis)
		}
		began := time.Now()
		resp = do[*kmsg.FetchResponse](c, fetchOf(topic, 1), 12)
		wantEqual(t, "the second when the time is over", offsetsOf(t, fetchedParts(resp)[0].RecordBatches), []int64{1})
		wantEqual(t, "and no later", time.Since(began).Round(time.Second), 40*time.Second)
	})
}

// TestClientsWithQuotas: producer and consumer of franz-go get everything across, as fast as they may.
func TestClientsWithQuotas(t *testing.T) {
	inBox(t, func(t *testing.T, b *box) {
		b.topic("t", 3)
		b.setQuota(quotaOfClientID, "slow", "producer_byte_rate", 100_000)
		b.setQuota(quotaOfClientID, "slow", "consumer_byte_rate", 50_000)
		cl := b.client(kgo.ClientID("slow"), kgo.DefaultProduceTopic("t"), kgo.ConsumeTopics("t"), kgo.ProducerBatchMaxBytes(20_000), kgo.ProducerBatchCompression(kgo.NoCompression()))
		defer cl.Close()
		began := time.Now()
		const n = 3000 // of 1,000 bytes
		for i := range n {
			cl.Produce(t.Context(), &kgo.Record{Value: []byte(fmt.Sprintf("%01000d", i))}, func(_ *kgo.Record, err error) {
				if err != nil {
					t.Error(err)
				}
			})
		}
		b.must(cl.Flush(t.Context()))
		produced := time.Since(began)
		seen := map[string]bool{}
		for len(seen) < n {
			f := cl.PollFetches(t.Context())
			b.must(f.Err())
			f.EachRecord(func(r *kgo.Record) { seen[string(r.Value)] = true })
		}
		consumed := time.Since(began)
		if produced < 15*time.Second || produced > 60*time.Second || consumed < 40*time.Second || consumed > 3*time.Minute {
			t.Errorf("3 MB at 100 kB and 50 kB a second took %s and %s", produced, consumed)
		}
	})
}

// TestFetchQuotaIsShared: of two consumers under one quota the one that asks for much is not kept waiting by the one that asks for little.
func TestFetchQuotaIsShared(t *testing.T) {
	inBox(t, func(t *testing.T, b *box) {
		topic := b.topicOf("t", 1)
		for range 300 {
			produceTo(b.dial(), 11, produceOf(topic, acksAll, batchOf(t, nil, strings.Repeat("x", 900))))
		}
		b.setQuota(quotaOfClientID, "", "consumer_byte_rate", 1000)
		var got [2]int64
		var wg sync.WaitGroup
		for i, most := range []int32{1000, 50 << 20} {
			c := b.dial()
			wg.Go(func() {
				for began := time.Now(); time.Since(began) < 2*time.Minute; {
					resp := do[*kmsg.FetchResponse](c, fetchOf(topic, got[i], func(r *kmsg.FetchRequest) { r.MaxBytes = most }), 12)
					for _, p := range fetchedParts(resp) {
						got[i] += int64(len(offsetsOf(t, p.RecordBatches)))
					}
					time.Sleep(time.Duration(resp.ThrottleMillis) * time.Millisecond)
				}
			})
		}
		wg.Wait()
		if min(got[0], got[1]) < 30 {
			t.Errorf("in two minutes, with 1 kB a second: %d records for who asks for one at a time, %d for who asks for all", got[0], got[1])
		}
	})
}

// A consumer with a backlog that is above its quota for time gets all records, with pauses.
func TestRecordsComeAboveTheQuotaForTime(t *testing.T) {
	inBox(t, func(t *testing.T, b *box) {
		topic := b.topicOf("t", 1)
		c := b.dial()
		const n = 20
		for range n {
			produceTo(c, 11, produceOf(topic, acksAll, batchOf(t, nil, "x")))
		}
		b.setQuota(quotaOfUser, anonymous, "request_percentage", 1)
		b.overdraw(quota.Request)
		began := time.Now()
		for offset := int64(0); offset < n; {
			if time.Since(began) > 2*time.Minute {
				t.Fatalf("%d of %d records came in two minutes", offset, n)
			}
			b.broker.opts.Quotas.Client(nil, anonymous, "raw").Charge(quota.Request, 0.1) // time stands still while a request is served here
			req := fetchOf(topic, offset)
			req.MaxBytes = 1
			resp := do[*kmsg.FetchResponse](c, req, 12)
			if resp.ThrottleMillis == 0 {
				t.Fatal("the client does not wait")
			}
			offset += int64(len(offsetsOf(t, fetchedParts(resp)[0].RecordBatches)))
			time.Sleep(time.Duration(resp.ThrottleMillis) * time.Millisecond)
		}
	})
}

// A client is not charged for the time in which its request waits.
func TestWaitingIsNotCharged(t *testing.T) {
	inBox(t, func(t *testing.T, b *box) {
		r := b.replicated("orders")
		c := b.dial()
		answer := c.send(produceOf(r.topicRef, acksAll, batchOf(t, nil, "x")), 9)
		b.settle()
		n := new(replica.Notifications)
		r.fetched(1, n)
		n.Send()
		answer()
		b.setQuota(quotaOfUser, anonymous, "request_percentage", 1)
		req := kmsg.NewPtrDeleteRecordsRequest()
		req.TimeoutMillis = 5000
		rt := kmsg.NewDeleteRecordsRequestTopic()
		rp := kmsg.NewDeleteRecordsRequestTopicPartition()
		rt.Topic, rp.Offset = r.name, 1
		rt.Partitions = append(rt.Partitions, rp)
		req.Topics = append(req.Topics, rt)
		began := time.Now()
		resp := do[*kmsg.DeleteRecordsResponse](c, req, 2) // the follower does not delete them
		wantEqual(t, "error, time, throttled for", []any{resp.Topics[0].Partitions[0].ErrorCode, time.Since(began), resp.ThrottleMillis},
			[]any{codeRequestTimedOut, 5 * time.Second, 0})
	})
}
