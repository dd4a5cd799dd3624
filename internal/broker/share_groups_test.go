package broker

import (
	"bytes"
	"testing"
	"time"

	"github.com/chronik-stream/chronik/internal/coordinator/sharestate/delivery"
)

// The first consumer's session stays open, so the leader keeps its cached state throughout.
func TestShareAdministrationReachesTheLeader(t *testing.T) {
	inBox(t, func(t *testing.T, b *box) {
		q := queueBox{b, t, b.topicOf("jobs", 2)}
		q.configure("share.auto.offset.reset=earliest")
		q.produce(10)
		admin := newShareGroupClient(b.dial(), "g", "jobs")
		work := func(member string) []any {
			defer admin.peer(member).await(2).beatAt(-1)
			c := q.consumer(member)
			return []any{c.fetch(), c.ack(7, 9, delivery.Accept), admin.offsets(0)}
		}
		q.want(work("a"), "[0-9#1 ok [0:0+7]]")
		q.want([]any{admin.reset(0, 5), work("b")}, "[p0 [5-9#1 ok [0:5+2]]]")
		q.want([]any{admin.deleteOffsets(), work("c")}, "[t0 [0-9#1 ok [0:0+7]]]")
		q.want([]any{deleteGroups(admin.rawConn, 2, "g"), work("d")}, "[[0] [0-9#1 ok [0:0+7]]]")

		q.restart()
		admin = newShareGroupClient(b.dial(), "g", "jobs")
		q.want(admin.offsets(), "[0:0+7 1:-1-1]")
		b.deleteTopic("jobs")
		q.source = b.topicOf("jobs", 2)
		q.produce(10)
		q.want([]any{admin.offsets(), work("e")}, "[[] [0-9#1 ok [0:0+7]]]")
	})
}

func TestShareResetOverridesStateOfAnEarlierGroup(t *testing.T) {
	inQueue(t, func(q queueBox, _, _ *shareConsumer) {
		q.initialize(2_000_000_000, 9)
		admin := newShareGroupClient(q.dial(), "g", "jobs")
		q.want(admin.reset(0, 5), "15")
		time.Sleep(time.Minute)
		q.want(q.storedStart(), "5")
	})
}

func TestShareAdministrationIsAudited(t *testing.T) {
	var out bytes.Buffer
	inBox(t, func(t *testing.T, b *box) {
		b.topic("x", 1)
		m := newShareGroupClient(b.dial(), "g", "x").await(1)
		out.Reset()
		for range 2 { // the first round is rejected
			m.reset(0, 0)
			m.deleteOffsets()
			deleteGroups(m.rawConn, 2, "g")
			m.beatAt(-1)
		}
		const by = " on=g user=ANONYMOUS address=10.0.0.2 listener=PLAINTEXT"
		wantEqual(t, "the log", out.String(), `msg=accepted action="reset share offsets"`+by+" topic=x\n"+
			`msg=accepted action="delete share offsets"`+by+" topic=x\n"+`msg=accepted action="delete group"`+by+"\n")
	}, withAudit(&out))
}

func TestShareGroupMetrics(t *testing.T) {
	inBox(t, func(t *testing.T, b *box) {
		b.export(1000)
		c := b.dial()
		produceTo(c, 11, produceOf(b.topicOf("x", 2), acksAll, batchOf(t, nil, make([]string, 10)...)))
		m := newShareGroupClient(c, "g", "x")
		wantEqual(t, "resets", []any{m.reset(0, 4), m.reset(1, 99), m.reset(0, -2), m.reset(-1, 0)}, "[p0 p0 p42 p3]")
		m.await(2)
		newShareGroupClient(c, "unstarted", "x").await(2)
		newShareGroupClient(c, "\xff", "x").await(2)
		wantSeries(t, b.scrape("chronik_sharegroup", "kafka_consumergroup", "chronik_consumergroup_lag_records"), `
chronik_sharegroup_lag_records{sharegroup="g",topic="x"} 6
chronik_sharegroup_lag_unknown{} 0
chronik_sharegroup_members{sharegroup="g"} 1
chronik_sharegroup_members{sharegroup="unstarted"} 1`)

		b.ctl.addBroker(2)
		b.topic("y", 2) // broker 2 leads one partition, and does not respond
		partial := newShareGroupClient(c, "partial", "y")
		wantEqual(t, "resets", []any{partial.reset(0, 0), partial.reset(1, 0)}, "[p0 p0]")
		wantSeries(t, b.scrape("chronik_sharegroup_lag"), `
chronik_sharegroup_lag_records{sharegroup="g",topic="x"} 6
chronik_sharegroup_lag_unknown{} 1`)
	})
}
