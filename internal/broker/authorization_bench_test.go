package broker

import (
	"bytes"
	"fmt"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/chronik-stream/chronik/internal/security/acl"
	"github.com/chronik-stream/chronik/internal/testutil/cputime"
	clusterv1 "github.com/chronik-stream/chronik/proto/cluster/v1"
)

const (
	benchTopics = 1000
	benchRules  = 10 // for each topic
)

// manyRights has ten ACLs for each of a thousand topics, t-0 and up. Clients without a login may read and write the first ten of them.
func manyRights(b *box) {
	cmd := &clusterv1.CreateAcls{}
	for i := range benchTopics {
		for j := range benchRules {
			who := fmt.Sprint("User:u", j)
			if i < 10 && j < 2 {
				who = "User:" + anonymous
			}
			cmd.Acls = append(cmd.Acls, &clusterv1.Acl{
				ResourceType: int32(acl.Topic), PatternType: int32(acl.Literal), Name: fmt.Sprint("t-", i), Principal: who, Host: acl.Wildcard,
				Operation: int32(acl.Read) + int32(j%2), Permission: int32(acl.Allow),
			})
		}
	}
	b.ctl.mustDo(&clusterv1.Command{Kind: &clusterv1.Command_CreateAcls{CreateAcls: cmd}})
	if n := b.ctl.Image().ACLs().Len(); n != benchTopics*benchRules {
		b.t.Fatal(n, "ACLs")
	}
}

// rightsPipelined is how many requests a client of BenchmarkRights sends at once.
const rightsPipelined = 20

// rightsClient returns a client that produces or fetches one small record a request, at a broker of its own.
func rightsClient(b *testing.B, api string, rights bool) *rawProducer {
	box := overTCP(b, func(b *box) {
		if rights {
			b.rights = &acl.Settings{}
		}
	})
	topic := box.topicOf("t-0", 1, "write.caching=true")
	if rights {
		manyRights(box)
	}
	batch := batchOf(b, nil, string(make([]byte, 100)))
	p := newRawProducer(b, box, topic, 12, rightsPipelined, batch)
	p.send(rightsPipelined)
	if end := one(b, do[*kmsg.ListOffsetsResponse](box.dial(), listOf(topic.name), 6).Topics).Partitions[0].Offset; end != rightsPipelined {
		b.Fatal(end, "records are written")
	}
	if api == "fetch" {
		req := fetchOf(topic, 0)
		req.Topics[0].Partitions[0].PartitionMaxBytes = int32(len(batch))
		req.Version = 12
		p.frame = bytes.Repeat(kmsg.NewRequestFormatter(kmsg.FormatterClientID("raw")).AppendRequest(nil, req, 7), rightsPipelined)
	}
	return p
}

// BenchmarkRights is the processor time of a produce and a fetch of one small record, with 10,000 ACLs and without an authorizer, and of Metadata of all
// topics for who may see ten of a thousand. The client's part is in it. The two brokers are loaded in turns, because the machine's speed changes by more
// than they differ.
func BenchmarkRights(b *testing.B) {
	const sendsPerTurn = 100
	for _, api := range []string{"produce", "fetch"} {
		b.Run(api, func(b *testing.B) {
			open, guarded := rightsClient(b, api, false), rightsClient(b, api, true)
			turn := func(p *rawProducer) float64 {
				begin := cputime.Used()
				for range sendsPerTurn {
					p.send(rightsPipelined)
				}
				return float64(cputime.Used() - begin)
			}
			var without, with float64
			for b.Loop() {
				without += turn(open)
				with += turn(guarded)
			}
			requests := float64(b.N * sendsPerTurn * rightsPipelined)
			b.ReportMetric(without/requests, "open-cpu-ns/request")
			b.ReportMetric(with/requests, "acls-cpu-ns/request")
			b.ReportMetric(with/without, "ratio")
		})
	}
	b.Run("metadata", func(b *testing.B) {
		box := overTCP(b, func(b *box) { b.rights = &acl.Settings{} })
		box.ctl.subscribe(box.broker) // no logs are made
		cmd := &clusterv1.CreateTopics{}
		for i := range benchTopics {
			cmd.Topics = append(cmd.Topics, &clusterv1.CreateTopics_Topic{Name: fmt.Sprint("t-", i), NumPartitions: 3, ReplicationFactor: 1})
		}
		box.ctl.mustDo(&clusterv1.Command{Kind: &clusterv1.Command_CreateTopics{CreateTopics: cmd}})
		manyRights(box)
		c := box.dial()
		wantEqual(b, "topics", len(metadataOf(c, 12).Topics), 10)
		begin := cputime.Used()
		for b.Loop() {
			box.broker.metadataCache.Clear()
			metadataOf(c, 12)
		}
		b.ReportMetric(float64(cputime.Used()-begin)/float64(b.N), "cpu-ns/request")
	})
}
