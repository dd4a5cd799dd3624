//go:build upgrade

package upgrade

import (
	"context"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/chronik-stream/chronik/internal/metadata"
	"github.com/chronik-stream/chronik/test/harness/history"
	"github.com/chronik-stream/chronik/test/harness/proctest"
)

// TestRollingUpgradeEnablesQueues starts with what 0.2.0 allowed: settings of a share group, and a user's topic with the
// name of the state topic. Both survive an upgrade and a rollback. The settings apply once the features are raised.
func TestRollingUpgradeEnablesQueues(t *testing.T) {
	const group, deadLetters, reserved = "workers", "dlq.probes", metadata.ShareGroupStateTopic
	underLoad(t, v020, history.Kind{Replicas: 3}, func(r *rolling) {
		if _, err := r.adm.CreateTopics(r.ctx, 1, 3, nil, reserved); err != nil {
			t.Fatal(err)
		}
		r.setGroup(group, "share.auto.offset.reset", "earliest")
		r.setGroup(group, "errors.deadletterqueue.topic.name", deadLetters)
		k := r.client(nil)
		defer k.Close()
		for _, bin := range []string{r.latest, r.earlier, r.latest} {
			for _, n := range r.Nodes {
				r.restart(n, bin)
				awaitInSync(r.ctx, t, r.adm, 3)
			}
			for _, key := range []kmsg.Key{
				kmsg.ShareGroupHeartbeat, kmsg.ShareGroupDescribe, kmsg.ShareFetch, kmsg.ShareAcknowledge,
				kmsg.DescribeShareGroupOffsets, kmsg.AlterShareGroupOffsets, kmsg.DeleteShareGroupOffsets,
			} {
				if r.advertises(key) {
					t.Errorf("%s is advertised before the features are raised", key.Name())
				}
			}
			if err := k.ProduceSync(r.ctx, &kgo.Record{Topic: reserved}).FirstErr(); err != nil {
				t.Fatalf("writing to the user's topic: %v", err)
			}
		}
		if said, err := r.command("cluster", "upgrade"); err == nil || !strings.Contains(said, reserved) {
			t.Fatalf("the upgrade does not report the user's topic: %s", said)
		}
		r.consume(reserved, 3)
		if _, err := r.adm.DeleteTopic(r.ctx, reserved); err != nil {
			t.Fatal(err)
		}
		r.done("cluster", "upgrade")
		for !r.advertises(kmsg.ShareFetch) {
			time.Sleep(50 * time.Millisecond)
		}
		r.consume(probes, probed, kgo.ShareGroup(group)) // records that 0.2.0 wrote
		for said := ""; !strings.Contains(said, `share group "workers" is stuck on probes-0`) && r.ctx.Err() == nil; time.Sleep(time.Second) {
			said, _ = r.command("cluster", "status")
		}
		r.done("topic", "create", deadLetters, "-c", "errors.deadletterqueue.group.enable=true")
		r.consume(deadLetters, probed)
		r.done("cluster", "status", "--exit-when-healthy", "--timeout", "1m")
	})
}

func (r *rolling) setGroup(group, name, value string) {
	r.t.Helper()
	k := r.client(nil)
	defer k.Close()
	if err := setGroupConfig(r.ctx, k, group, name, value); err != nil {
		r.t.Fatal(err)
	}
}

// consume waits for n records of a topic. In a share group it rejects them.
func (r *rolling) consume(topic string, n int, opts ...kgo.Opt) {
	r.t.Helper()
	k := r.client(nil, append(opts, kgo.ConsumeTopics(topic))...)
	defer k.Close()
	ctx, cancel := context.WithTimeout(r.ctx, proctest.Patience)
	defer cancel()
	for n > 0 {
		if ctx.Err() != nil {
			r.t.Fatalf("%d records of %s are missing", n, topic)
		}
		k.PollFetches(ctx).EachRecord(func(record *kgo.Record) {
			record.Ack(kgo.AckReject)
			n--
		})
	}
}
