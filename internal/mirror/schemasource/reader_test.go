package schemasource

import (
	"context"
	"errors"
	"log/slog"
	"net"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/chronik-stream/chronik/internal/metadata"
	"github.com/chronik-stream/chronik/internal/mirror/source"
	metadatav1 "github.com/chronik-stream/chronik/proto/metadata/v1"
)

const testTopic = "_schemas"

// openEmpty returns a reader of a source whose fetch responses have the high watermark 0.
func openEmpty(t *testing.T) (*Reader, *kfake.Cluster) {
	cluster := kfake.MustCluster(kfake.NumBrokers(1), kfake.ClusterID("source"), kfake.SeedTopics(1, testTopic))
	t.Cleanup(cluster.Close)
	client, err := source.New(source.Options{
		Locate:   func(name string) (string, error) { return name, nil },
		ReadFile: func(string) ([]byte, error) { return []byte("bootstrap.servers=" + cluster.ListenAddrs()[0]), nil },
		Dial:     new(net.Dialer).DialContext, Logger: slog.New(slog.DiscardHandler),
	}).Client("dr")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(client.Close)
	r := New(Options{
		ClusterID: "source", ExternalTopic: testTopic, Promoting: func() bool { return false },
		Client: func() (*source.Client, error) { return client, nil }, ServesRegistry: func() bool { return true },
		Siblings: func() []Sibling { return nil },
	})
	t.Cleanup(r.Close)
	return r, cluster
}

func TestOutdatedHighWatermarkIsNotTheEnd(t *testing.T) {
	for name, c := range map[string]struct {
		latest kmsg.ListOffsetsResponseTopicPartition
		last   bool
	}{
		"current":         {last: true},
		"new leader":      {latest: kmsg.ListOffsetsResponseTopicPartition{ErrorCode: kerr.OffsetNotAvailable.Code}},
		"caught up since": {latest: kmsg.ListOffsetsResponseTopicPartition{Offset: 1}},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			r, cluster := openEmpty(t)
			cluster.ControlKey(kmsg.ListOffsets.Int16(), func(req kmsg.Request) (kmsg.Response, error, bool) {
				cluster.KeepControl()
				resp := req.ResponseKind().(*kmsg.ListOffsetsResponse)
				resp.Topics = []kmsg.ListOffsetsResponseTopic{{Topic: testTopic, Partitions: []kmsg.ListOffsetsResponseTopicPartition{c.latest}}}
				return resp, nil, true
			})
			chunk, err := r.Read(t.Context())
			if chunk.Last != c.last || !errors.Is(err, kerr.ErrorForCode(c.latest.ErrorCode)) {
				t.Errorf("got %+v, %v", chunk, err)
			}
		})
	}
}

func TestARecordNamesTheRegistryThatHasWrittenIt(t *testing.T) {
	r, cluster := openEmpty(t)
	producer, err := kgo.NewClient(kgo.SeedBrokers(cluster.ListenAddrs()...), kgo.DefaultProduceTopic(testTopic))
	if err != nil {
		t.Fatal(err)
	}
	defer producer.Close()
	written := &kgo.Record{Key: []byte("k"), Headers: []kgo.RecordHeader{{Key: "X-Registry-Version", Value: []byte("karapace-6.2.0")}}}
	if err := producer.ProduceSync(t.Context(), written).FirstErr(); err != nil {
		t.Fatal(err)
	}
	if chunk, err := r.Read(t.Context()); err != nil || len(chunk.Records) != 1 || chunk.Records[0].Writer != "karapace-6.2.0" {
		t.Errorf("got %+v, %v, want one record of karapace-6.2.0", chunk, err)
	}
}

func TestAGapInUnreadRecordsRestartsTheReader(t *testing.T) {
	r, cluster := openEmpty(t)
	producer, err := kgo.NewClient(kgo.SeedBrokers(cluster.ListenAddrs()...), kgo.DefaultProduceTopic(testTopic))
	if err != nil {
		t.Fatal(err)
	}
	defer producer.Close()
	produce := func() {
		if err := producer.ProduceSync(t.Context(), kgo.KeyStringRecord("k", "v")).FirstErr(); err != nil {
			t.Fatal(err)
		}
	}
	produce()
	if chunk, err := r.Read(t.Context()); err != nil || !chunk.Last {
		t.Fatalf("got %+v, %v", chunk, err)
	}
	produce()
	produce()
	cluster.ControlKey(kmsg.Fetch.Int16(), func(req kmsg.Request) (kmsg.Response, error, bool) {
		cluster.DropControl()
		req.(*kmsg.FetchRequest).Topics[0].Partitions[0].FetchOffset++ // as if compaction had removed the next record
		return nil, nil, false
	})
	if chunk, err := r.Read(t.Context()); err == nil {
		t.Fatalf("got %+v despite the gap", chunk)
	}
	if chunk, err := r.Read(t.Context()); err != nil || !chunk.First {
		t.Errorf("got %+v, %v", chunk, err)
	}
}

func TestTheRegistryIsFoundBehindAGatewayThatRemovesFeatures(t *testing.T) {
	for internal, want := range map[bool]string{true: metadata.SchemaRegistryTopic, false: testTopic} {
		r, cluster := openEmpty(t)
		if err := r.relocate(t.Context()); err != nil {
			t.Fatal(err)
		}
		brokers, err := kmsg.NewPtrMetadataRequest().RequestWith(t.Context(), r.shared)
		if err != nil {
			t.Fatal(err)
		}
		cluster.ControlKey(kmsg.ApiVersions.Int16(), func(req kmsg.Request) (kmsg.Response, error, bool) {
			cluster.KeepControl()
			resp := req.ResponseKind().(*kmsg.ApiVersionsResponse)
			resp.ApiKeys = []kmsg.ApiVersionsResponseApiKey{{ApiKey: kmsg.Metadata.Int16(), MaxVersion: 12}, {ApiKey: req.Key(), MaxVersion: 3}}
			return resp, nil, true
		})
		cluster.ControlKey(kmsg.Metadata.Int16(), func(req kmsg.Request) (kmsg.Response, error, bool) {
			cluster.KeepControl()
			resp := req.ResponseKind().(*kmsg.MetadataResponse)
			resp.ClusterID, resp.Brokers = brokers.ClusterID, brokers.Brokers
			for _, topic := range req.(*kmsg.MetadataRequest).Topics {
				resp.Topics = append(resp.Topics, kmsg.MetadataResponseTopic{
					Topic: topic.Topic, IsInternal: internal && *topic.Topic != testTopic, Partitions: make([]kmsg.MetadataResponseTopicPartition, 1),
				})
			}
			return resp, nil, true
		})
		r.identifiedAt, r.usage = time.Time{}, hasSchemas
		if found, err := r.locate(t.Context()); err != nil || found.topic != want {
			t.Errorf("internal=%t: found %+v, %v", internal, found, err)
		}
	}
}

func TestTheRegistryOfAnExportedSourceIsNoLongerFollowed(t *testing.T) {
	r, cluster := openEmpty(t)
	if err := cluster.CreateTopic(metadata.SchemaRegistryTopic, 1, nil); err != nil {
		t.Fatal(err)
	}
	r.isChronik, r.identifiedAt = true, time.Now()
	if chunk, err := r.Read(t.Context()); err != nil || chunk.Topic != testTopic {
		t.Errorf("got %+v, %v", chunk, err)
	}
}

func TestADedicatedControllerCopiesNoSchemas(t *testing.T) {
	for name, c := range map[string]struct {
		nodes []metadata.Broker // the first is the controller
		want  int32
	}{
		"combined":         {[]metadata.Broker{{ID: 2}, {ID: 1}}, 2},
		"dedicated":        {[]metadata.Broker{{ID: 1, Roles: metadata.ControllerOnly}, {ID: 2, Fenced: true}, {ID: 3}}, 3},
		"no active broker": {[]metadata.Broker{{ID: 1, Roles: metadata.ControllerOnly}, {ID: 2, InControlledShutdown: true}}, metadata.NoLeader},
	} {
		active := &metadatav1.ControllerActive{Node: c.nodes[0].ID, Term: 1}
		records := []*metadata.Record{{Kind: &metadatav1.Record_ControllerActive{ControllerActive: active}}}
		for _, b := range c.nodes {
			records = append(records, metadata.BrokerRecord(&b))
		}
		img, _ := metadata.Empty().Apply(1, records)
		if got := Node(img); got != c.want {
			t.Errorf("%s: node %d copies the schemas, want %d", name, got, c.want)
		}
	}
}

func TestADisabledCopyIsNotAnEmptySource(t *testing.T) {
	for _, interrupted := range []bool{false, true} {
		r, _ := openEmpty(t)
		r.o.ExternalTopic = ""
		r.o.Copies = func(context.Context) (Copies, error) { return Copies{Any: interrupted}, nil }
		if chunk, err := r.Read(t.Context()); err != nil || chunk.Skipped == "" || (chunk.Obstacle != "") != interrupted {
			t.Errorf("got %+v, %v, want the reason for reading nothing, and an obstacle: %v", chunk, err, interrupted)
		}
	}
}

func TestAnUnusedRegistryMustBeReadableAgainBeforeAPromotion(t *testing.T) {
	r, cluster := openEmpty(t)
	if err := r.relocate(t.Context()); err != nil {
		t.Fatal(err)
	}
	own := location{topic: metadata.SchemaRegistryTopic}
	r.usage, r.peekedAt = onlyReservations, time.Now()
	cluster.Close()
	if got, err := r.currentUsage(t.Context(), own); got != onlyReservations || err != nil {
		t.Errorf("during a short outage, got %d, %v", got, err)
	}
	r.o.Promoting = func() bool { return true }
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	if got, err := r.currentUsage(ctx, own); err == nil {
		t.Errorf("got the outdated result %d", got)
	}
}

func TestATopicThatCannotBeFollowedIsAnError(t *testing.T) {
	r, cluster := openEmpty(t)
	r.o.ExternalTopic = "spread"
	if err := cluster.CreateTopic(r.o.ExternalTopic, 3, nil); err != nil {
		t.Fatal(err)
	}
	if chunk, err := r.Read(t.Context()); err == nil || !strings.Contains(err.Error(), "schema copy") {
		t.Errorf("got %+v, %v, want an error with the remedy", chunk, err)
	}
}
