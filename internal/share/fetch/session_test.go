package fetch

import (
	"math"
	"testing"
	"testing/synctest"
	"time"

	"github.com/chronik-stream/chronik/internal/coordinator/sharestate/delivery"
	"github.com/chronik-stream/chronik/internal/platform/memory"
)

func TestSessionEpochs(t *testing.T) {
	type step struct {
		epoch   int32
		request Request
		want    error
	}
	fetch, acknowledge := Request{Partitions: named(0), Fetch: limits()}, Request{Partitions: named(0)}
	open := step{0, fetch, nil}
	for name, steps := range map[string][]step{
		"both requests share the sequence": {open, {1, fetch, nil}, {2, acknowledge, nil}, {3, fetch, nil}},
		"no session":                       {{1, fetch, ErrSessionNotFound}, {1, acknowledge, ErrSessionNotFound}, {-1, fetch, ErrSessionNotFound}},
		"a repeated epoch":                 {open, {1, fetch, nil}, {1, fetch, ErrSessionEpoch}, {2, fetch, nil}},
		"a skipped epoch":                  {open, {2, acknowledge, ErrSessionEpoch}, {1, fetch, nil}},
		"a negative epoch":                 {open, {-2, fetch, ErrSessionEpoch}, {1, fetch, nil}},
		"ShareAcknowledge cannot open":     {{0, acknowledge, ErrSessionEpoch}, {1, fetch, ErrSessionNotFound}},
		"opening cannot acknowledge": {
			{0, Request{Partitions: acks(0, 0, delivery.Accept), Fetch: limits()}, delivery.ErrInvalidAck}, {1, fetch, ErrSessionNotFound},
		},
		"reopening restarts the sequence": {open, {1, fetch, nil}, open, {2, fetch, ErrSessionEpoch}, {1, fetch, nil}},
		"ShareFetch closes":               {open, {-1, fetch, nil}, {1, fetch, ErrSessionNotFound}, open},
		"ShareAcknowledge closes":         {open, {-1, acknowledge, nil}, {-1, acknowledge, ErrSessionNotFound}},
	} {
		t.Run(name, func(t *testing.T) {
			onBroker(t, func(_ *testing.T, b *broker) {
				m := b.member("a")
				for _, s := range steps {
					m.epoch = s.epoch
					m.send(s.request).wantRejected(s.want)
				}
			})
		})
	}
}

func TestTheSessionEpochWrapsToOne(t *testing.T) {
	s := &session{m: &Manager{o: Options{Budget: new(memory.Budget)}}, epoch: math.MaxInt32}
	for _, epoch := range []int32{math.MaxInt32, 1, 2} {
		if err := s.advanceLocked(&Request{Epoch: epoch}); err != nil {
			t.Fatal(err)
		}
	}
}

func TestWhatReleasesTheLocksOfASession(t *testing.T) {
	const released, kept = "0:0-2x2", ""
	for _, tc := range []struct {
		name   string
		action func(*member)
		want   string
	}{
		{"closing", func(m *member) {
			m.epoch = CloseEpoch
			m.send(Request{}).wantRecords("")
		}, released},
		{"closing with an acceptance", func(m *member) {
			m.epoch = CloseEpoch
			m.acknowledge(0, 1, delivery.Accept).wantRecords("")
		}, "0:2-2x2"},
		{"disconnecting", func(m *member) { m.b.manager.Disconnect(m.conn) }, released},
		{"reopening on another connection", func(m *member) { m.b.member(m.name).send(Request{Fetch: limits()}).wantRecords("") }, released},
		{"reopening on the same connection", func(m *member) {
			m.epoch = OpenEpoch
			m.fetch().wantRecords("")
		}, kept},
		{"forgetting the partition", func(m *member) { m.forget(0).wantRecords("") }, kept},
		{"a wrong epoch", func(m *member) {
			m.epoch = 7
			m.acknowledge(0, 2, delivery.Release).wantRejected(ErrSessionEpoch)
		}, kept},
	} {
		t.Run(tc.name, func(t *testing.T) {
			onBroker(t, func(_ *testing.T, b *broker) {
				b.produce(0, 3)
				first, second := b.member("a"), b.member("b")
				first.poll(0).wantRecords("0:0-2x1")
				second.fetch().wantRecords("")
				tc.action(first)
				synctest.Wait()
				second.fetch().wantRecords(tc.want)
			})
		})
	}
}

func TestAnAbandonedConnectionDoesNotCloseTheNewSession(t *testing.T) {
	onBroker(t, func(_ *testing.T, b *broker) {
		b.produce(0, 3)
		old, current := b.member("a"), b.member("a")
		old.poll(0).wantRecords("0:0-2x1")
		current.poll(0).wantRecords("0:0-2x2")
		b.manager.Disconnect(old.conn)
		current.acknowledge(0, 2, delivery.Accept).wantRecords("")
	})
}

func (m *member) forget(index int32) *call {
	f := limits()
	f.Forget = []PartitionID{{topicID, index}}
	return m.send(Request{Fetch: f})
}

func TestASessionRemembersItsPartitions(t *testing.T) {
	onBroker(t, func(_ *testing.T, b *broker) {
		b.produce(0, 1)
		b.produce(1, 1)
		m := b.member("a")
		m.poll(0).wantRecords("0:0-0x1")
		m.poll(1).wantRecords("1:0-0x1")

		b.produce(0, 1)
		m.poll().wantRecords("0:1-1x1")

		b.produce(0, 1)
		m.forget(0).wantRecords("")
		m.acknowledge(0, 1, delivery.Accept).wantRecords("")

		b.produce(1, 1)
		m.epoch = OpenEpoch
		m.poll(0).wantRecords("0:2-2x1")
		m.poll().wantWaiting()
	})
}

func TestTheSessionLimit(t *testing.T) {
	onBroker(t, func(_ *testing.T, b *broker) {
		for _, name := range []string{"a", "b", "c"} {
			b.member(name).fetch().wantRecords("")
		}
		rejected := b.member("d").poll(0)
		rejected.wantWaiting() // or the client would retry in a tight loop
		pass(time.Second)
		rejected.wantRejected(ErrSessionLimit)

		reconnected := b.member("a")
		reconnected.fetch().wantRecords("")
		b.manager.Disconnect(reconnected.conn)
		b.member("d").fetch().wantRecords("")
	})
}

func TestSessionsList256PartitionsPerMiB(t *testing.T) {
	onBroker(t, func(_ *testing.T, b *broker) {
		b.budget.Limit = 1 << 20 / 4 // a leader's share of memory.limit
		var unknown []int32
		for i := range int32(256) {
			unknown = append(unknown, 100+i)
		}
		first := b.member("a")
		first.poll(unknown...).wantRejected(nil)
		b.member("b").fetch().wantRejected(ErrSessionLimit)
		first.forget(100).wantRejected(nil)
		b.member("b").fetch().wantRecords("")
	})
}
