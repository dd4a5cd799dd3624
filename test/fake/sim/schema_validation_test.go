package sim

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"math/rand/v2"
	"net/http"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/klauspost/compress/zstd"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/chronik-stream/chronik/internal/metadata"
	"github.com/chronik-stream/chronik/internal/schema"
	"github.com/chronik-stream/chronik/internal/testutil/testcluster"
)

const (
	validated      = "orders"
	validateValues = "confluent.value.schema.validation=true"
)

// validatedCluster has three nodes. It borrows the topic helpers of jobQueue.
type validatedCluster struct{ *jobQueue }

func withValidation(t *testing.T, properties map[string]string, test func(v validatedCluster)) {
	testcluster.RunLong(t, func(t *testing.T) {
		c := testcluster.New(t, testcluster.Options{
			Nodes: 3, Rand: rand.New(rand.NewPCG(1, 1)), Flush: time.Millisecond, RaftWrite: time.Millisecond, Properties: properties,
		})
		defer c.Close()
		for _, n := range c.Nodes[:2] { // node 3 validates without serving the registry
			n.Properties = map[string]string{"registry.listeners": testcluster.RegistryListener}
		}
		c.Start()
		awaitAll(t, c, "formation")
		ctx, cancel := withTimeout(5 * time.Minute)
		defer cancel()
		k := c.Client(clientHost, kgo.DefaultProduceTopic(validated))
		defer k.Close()
		test(validatedCluster{&jobQueue{t, ctx, c, k}})
	})
}

// request repeats a request until a node returns 200, and returns the ID in the response.
func (v validatedCluster) request(method, path, body string) (id int32) {
	var last error
	for i := 0; v.ctx.Err() == nil; i++ {
		ctx, cancel := context.WithTimeout(v.ctx, 5*time.Second)
		req, _ := http.NewRequestWithContext(ctx, method, v.c.Nodes[i%2].RegistryURL()+path, strings.NewReader(body))
		req.Header.Set("Content-Type", "application/json")
		resp, err := v.c.HTTPClient(clientHost).Do(req)
		var reply struct{ ID int32 }
		if err == nil {
			_ = json.NewDecoder(resp.Body).Decode(&reply) // a deletion returns no object
			if resp.Body.Close(); resp.StatusCode != http.StatusOK {
				err = errors.New(resp.Status)
			}
		}
		if cancel(); err == nil {
			return reply.ID
		}
		last = err
		time.Sleep(50 * time.Millisecond)
	}
	v.t.Errorf("%s %s: %v", method, path, last)
	return 0
}

// register adds a new version to a subject, and returns a valid value.
func (v validatedCluster) register(subject, doc string) []byte {
	text := fmt.Sprintf(`{"type":"record","name":"Order","doc":%q,"fields":[{"name":"n","type":"int"}]}`, doc)
	id := v.request(http.MethodPost, "/subjects/"+subject+"/versions", fmt.Sprintf(`{"schema":%q}`, text))
	return append(schema.AppendPrefix(nil, id), 2)
}

func (v validatedCluster) registryLeader() *testcluster.Node {
	topics, err := kadm.NewClient(v.k).ListTopicsWithInternal(v.ctx)
	v.must(err)
	return v.c.Node(topics[metadata.SchemaRegistryTopic].Partitions[0].Leader)
}

func (v validatedCluster) want(want error, value []byte) {
	v.t.Helper()
	k := v.c.Client(clientHost, kgo.DisableIdempotentWrite(), kgo.RecordRetries(3))
	defer k.Close()
	if err := k.ProduceSync(v.ctx, &kgo.Record{Topic: validated, Value: value}).FirstErr(); !errors.Is(err, want) {
		v.t.Fatalf("%q: got %v, want %v", value, err, want)
	}
}

// Producers of every codec, with and without transactions, send just-registered and invalid records while the registry's
// leader is killed again and again.
func TestNoInvalidRecordIsStored(t *testing.T) {
	withValidation(t, map[string]string{"transaction.state.log.num.partitions": "1"}, func(v validatedCluster) {
		v.create(validated, []int32{3, 1, 2}, validateValues, "schema.payload.validation=true")
		foreign := v.register("other-value", "foreign")
		loading, stop := context.WithCancel(v.ctx)
		var producers sync.WaitGroup
		codecs := []kgo.CompressionCodec{kgo.NoCompression(), kgo.GzipCompression(), kgo.SnappyCompression(), kgo.Lz4Compression(), kgo.ZstdCompression()}
		for i := range 2 * len(codecs) {
			producers.Go(func() { v.produceMixed(loading, fmt.Sprint("producer-", i), codecs[i/2], i%2 == 1, foreign) })
		}
		for range 3 {
			time.Sleep(2 * time.Second)
			leader := v.registryLeader()
			leader.Kill()
			time.Sleep(time.Second)
			leader.Start()
			awaitAll(v.t, v.c, "the restart")
		}
		stop()
		producers.Wait()

		end := &kgo.Record{Key: []byte("valid")} // a null value
		v.must(v.k.ProduceSync(v.ctx, end).FirstErr())
		k := v.c.Client(clientHost, kgo.ConsumeTopics(validated), kgo.WithDecompressor(bubbleDecompressor{})) // also reads aborted records
		defer k.Close()
		kinds := map[string]bool{}
		for next := int64(0); next <= end.Offset && v.ctx.Err() == nil; {
			k.PollFetches(v.ctx).EachRecord(func(r *kgo.Record) {
				if next = r.Offset + 1; !strings.HasPrefix(string(r.Key), "valid") {
					v.t.Errorf("offset %d holds the invalid value %q", r.Offset, r.Value)
				}
				kinds[fmt.Sprint(r.Attrs.CompressionType(), r.Attrs.IsTransactional())] = true
			})
		}
		if len(kinds) != 2*len(codecs) {
			v.t.Errorf("stored only these codecs, with and without transactions: %v", kinds)
		}
	})
}

// bubbleDecompressor closes its zstd decoders itself. kgo's default leaves that to a finalizer, which runs outside the
// synctest bubble and crashes the process.
type bubbleDecompressor struct{}

func (bubbleDecompressor) Decompress(src []byte, codec kgo.CompressionCodecType) ([]byte, error) {
	if codec != kgo.CodecZstd {
		return kgo.DefaultDecompressor().Decompress(src, codec)
	}
	d, err := zstd.NewReader(nil, zstd.WithDecoderConcurrency(1))
	if err != nil {
		return nil, err
	}
	defer d.Close()
	return d.DecodeAll(src, nil)
}

// produceMixed alternates between a record with a new schema and each kind of invalid record.
func (v validatedCluster) produceMixed(loading context.Context, name string, codec kgo.CompressionCodec, transactional bool, foreign []byte) {
	opts := []kgo.Opt{kgo.DefaultProduceTopic(validated), kgo.ProducerBatchCompression(codec)}
	if transactional {
		opts = append(opts, kgo.TransactionalID(name))
	}
	padding := strings.Repeat(" ", 500) // kgo compresses only if that saves space
	for round := 0; loading.Err() == nil || round < 4; round++ {
		k := v.c.Client(clientHost, opts...)
		if transactional && k.BeginTransaction() != nil {
			k.Close()
			continue
		}
		valid := v.register(validated+"-value", fmt.Sprint(name, "-", round))
		invalid := [][]byte{foreign, valid[:5], []byte("text"), schema.AppendPrefix(nil, 1<<20)}[round%4]
		if err := k.ProduceSync(v.ctx, &kgo.Record{Key: []byte("valid" + padding), Value: valid}).FirstErr(); errors.Is(err, kerr.InvalidRecord) {
			v.t.Errorf("%s, with a just-registered schema: %v", name, err)
		}
		if err := k.ProduceSync(v.ctx, &kgo.Record{Key: []byte("bad" + padding), Value: invalid}).FirstErr(); err == nil {
			v.t.Errorf("%s: %q was acknowledged", name, invalid)
		}
		if transactional {
			_ = k.EndTransaction(v.ctx, kgo.TryAbort) // the next client aborts it otherwise
		}
		k.Close()
		time.Sleep(rand.N(time.Second))
	}
}

func TestValidationFollowsTheRegistry(t *testing.T) {
	withValidation(t, map[string]string{"registry.topic.replication.factor": "1"}, func(v validatedCluster) {
		v.create("early", []int32{3}, validateValues)
		err := v.k.ProduceSync(v.ctx, &kgo.Record{Topic: "early", Value: schema.AppendPrefix(nil, 1)}).FirstErr()
		if !errors.Is(err, kerr.InvalidRecord) {
			v.t.Errorf("before the registry's first use: %v", err)
		}

		cached, uncached := v.register(validated+"-value", "cached"), v.register(validated+"-value", "uncached")
		leader := v.registryLeader()
		v.create(validated, []int32{leader.ID%3 + 1}, validateValues)
		v.want(nil, cached)
		v.want(kerr.InvalidRecord, append([]byte{1}, make([]byte, 16)...))
		leader.Kill()
		time.Sleep(time.Minute)
		v.want(nil, cached)
		v.want(kerr.NotEnoughReplicas, uncached)
		leader.Start()
		v.must(v.k.ProduceSync(v.ctx, &kgo.Record{Value: uncached}).FirstErr())

		v.request(http.MethodDelete, "/subjects/"+validated+"-value", "")
		time.Sleep(5 * time.Second)
		v.want(kerr.InvalidRecord, cached)

		v.request(http.MethodPut, "/config/"+validated+"-value", `{"alias":"shared"}`)
		v.want(nil, v.register(validated+"-value", "through an alias"))
	})
}

func TestDeadLettersPassValidation(t *testing.T) {
	properties := map[string]string{
		"share.coordinator.state.topic.num.partitions": "1", "offsets.topic.num.partitions": "1",
		"group.share.heartbeat.interval.ms": "500", "group.share.min.heartbeat.interval.ms": "500",
	}
	withValidation(t, properties, func(v validatedCluster) {
		v.create(jobs, []int32{1})
		v.create(deadJobs, []int32{2}, deadLetterOptIn+"=true")
		v.must(v.set(kmsg.ConfigResourceTypeTopic, deadJobs, "confluent.value.schema.validation", "true"))
		v.setGroup("share.auto.offset.reset", "earliest")
		v.setGroup(deadLetterTopic, deadJobs)
		v.setGroup(deadLetterCopy, "true")
		v.produce("no schema")
		v.acknowledge(1, kgo.AckReject)
		letter := v.letters(deadJobs, 1)[0]
		forged := &kgo.Record{Topic: deadJobs, Value: letter.Value, Headers: letter.Headers}
		if err := v.k.ProduceSync(v.ctx, forged).FirstErr(); string(letter.Value) != "no schema" || !errors.Is(err, kerr.InvalidRecord) {
			v.t.Errorf("the dead letter has %q, and a client's copy of it got %v", letter.Value, err)
		}
	})
}
