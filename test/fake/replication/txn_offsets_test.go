package replication

import (
	"errors"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/kversion"

	"github.com/chronik-stream/chronik/internal/coordinator/group"
)

// offsetsProducer commits offsets of group "g" in transactions, with one version of TxnOffsetCommit.
type offsetsProducer struct {
	*offsetsCluster
	client  *kgo.Client
	version int16
	id      int64
	epoch   int16
}

func (c *offsetsCluster) producer(version int16) *offsetsProducer {
	versions := kversion.Tip()
	versions.SetMaxKeyVersion(kmsg.TxnOffsetCommit.Int16(), version)
	if version < 5 {
		versions.SetMaxKeyVersion(kmsg.EndTxn.Int16(), 4)
	}
	p := &offsetsProducer{offsetsCluster: c, client: c.Client("producer", kgo.MaxVersions(versions)), version: version}
	req := kmsg.NewPtrInitProducerIDRequest()
	req.TransactionalID, req.TransactionTimeoutMillis = kmsg.StringPtr("txn"), 600_000
	resp, err := req.RequestWith(c.Ctx, p.client)
	c.Must(err)
	c.Must(kerr.ErrorForCode(resp.ErrorCode))
	p.id, p.epoch = resp.ProducerID, resp.ProducerEpoch
	return p
}

// send commits an offset, and under transaction version 1 first adds the group to the transaction.
func (p *offsetsProducer) send(offset int64) error {
	if p.version < 5 {
		req := &kmsg.AddOffsetsToTxnRequest{TransactionalID: "txn", ProducerID: p.id, ProducerEpoch: p.epoch, Group: "g"}
		resp, err := req.RequestWith(p.Ctx, p.client)
		p.Must(err)
		p.Must(kerr.ErrorForCode(resp.ErrorCode))
	}
	return p.sendOnly(offset, -1)
}

func (p *offsetsProducer) sendOnly(offset int64, generation int32) error {
	req := kmsg.NewPtrTxnOffsetCommitRequest()
	req.TransactionalID, req.Group, req.ProducerID, req.ProducerEpoch, req.Generation = "txn", "g", p.id, p.epoch, generation
	req.Topics = []kmsg.TxnOffsetCommitRequestTopic{{
		Topic: "t", TopicID: p.topicID, Partitions: []kmsg.TxnOffsetCommitRequestTopicPartition{{Offset: offset, LeaderEpoch: -1}},
	}}
	resp, err := req.RequestWith(p.Ctx, p.client)
	p.Must(err)
	if resp.Version != p.version {
		p.T.Fatalf("the request had version %d, want %d", resp.Version, p.version)
	}
	return kerr.ErrorForCode(resp.Topics[0].Partitions[0].ErrorCode)
}

// end ends the transaction and waits for its markers.
func (p *offsetsProducer) end(commit bool) {
	req := &kmsg.EndTxnRequest{TransactionalID: "txn", ProducerID: p.id, ProducerEpoch: p.epoch, Commit: commit}
	resp, err := req.RequestWith(p.Ctx, p.client)
	p.Must(err)
	p.Must(kerr.ErrorForCode(resp.ErrorCode))
	if resp.Version >= 5 {
		p.id, p.epoch = resp.ProducerID, resp.ProducerEpoch
	}
	time.Sleep(time.Second)
}

func (c *offsetsCluster) wantStable(offset int64, wantErr error) {
	c.T.Helper()
	g := kmsg.NewOffsetFetchRequestGroup()
	g.Group, g.Topics = "g", []kmsg.OffsetFetchRequestGroupTopic{{TopicID: c.topicID, Partitions: []int32{0}}}
	resp := ask[*kmsg.OffsetFetchResponse](c.clientCluster, c.coordinator, &kmsg.OffsetFetchRequest{
		Groups: []kmsg.OffsetFetchRequestGroup{g}, RequireStable: true,
	}).Groups[0]
	c.Must(kerr.ErrorForCode(resp.ErrorCode))
	p := resp.Topics[0].Partitions[0]
	if err := kerr.ErrorForCode(p.ErrorCode); p.Offset != offset || !errors.Is(err, wantErr) {
		c.T.Errorf("the stable offset is %d with error %v, want %d with %v", p.Offset, err, offset, wantErr)
	}
}

func TestTransactionalOffsets(t *testing.T) {
	withOffsetsTopic(t, "2", func(t *testing.T, c *offsetsCluster) {
		for version := range int16(7) {
			p, base := c.producer(version), 100*int64(version)
			c.Must(c.commit("g", base))
			c.Must(p.send(base + 1))
			c.Must(p.send(base + 2)) // also has sequence 0, and is no duplicate
			c.want("g", base)
			c.wantStable(-1, kerr.UnstableOffsetCommit)
			p.end(true)
			c.wantStable(base+2, nil)

			c.Must(p.send(base + 3))
			late := *p
			p.end(false)
			wantErr := map[int16]error{4: kerr.TransactionAbortable, 5: kerr.InvalidProducerEpoch, 6: kerr.InvalidProducerEpoch}[version]
			if wantErr == nil {
				wantErr = kerr.InvalidTxnState
			}
			if err := late.sendOnly(base+4, -1); !errors.Is(err, wantErr) {
				t.Errorf("version %d: a commit after the end of its transaction: %v, want %v", version, err, wantErr)
			}
			c.wantStable(base+2, nil)
			p.client.Close()
		}
	})
}

func TestTransactionalOffsetsOfAMissingGroup(t *testing.T) {
	withOffsetsTopic(t, "2", func(t *testing.T, c *offsetsCluster) {
		for version, want := range map[int16]error{5: kerr.IllegalGeneration, 6: kerr.GroupIDNotFound} {
			p := c.producer(version)
			if err := p.sendOnly(1, 3); !errors.Is(err, want) {
				t.Errorf("version %d: %v, want %v", version, err, want)
			}
			p.end(false)
			p.client.Close()
		}
	})
}

func TestPendingOffsetsSurviveTheirCoordinator(t *testing.T) {
	withOffsetsTopic(t, "2", func(t *testing.T, c *offsetsCluster) {
		p := c.producer(6)
		defer p.client.Close()
		failOver := func() {
			old := c.Nodes[c.coordinator-1]
			old.Kill()
			time.Sleep(3 * time.Second)
			old.Start()
			time.Sleep(5 * time.Second)
			c.coordinator = c.partition(group.Topic).Leader
		}
		c.Must(c.commit("g", 1))
		c.Must(p.send(2))
		p.end(false)
		failOver()
		c.wantStable(1, nil) // the aborted record is the last of its key

		c.Must(p.send(3))
		failOver()
		c.wantStable(-1, kerr.UnstableOffsetCommit)
		p.end(true)
		c.wantStable(3, nil)
		failOver()
		c.wantStable(3, nil)
	})
}
