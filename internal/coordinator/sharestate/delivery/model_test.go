package delivery

import (
	"math/rand/v2"
	"slices"
	"testing"
	"time"
)

// modelRecord is one offset of the model, which has no ranges.
type modelRecord struct {
	gap, endsBatch bool // in the log

	state       State
	deliveries  int16
	exhausted   bool
	owner       Owner
	deadline    time.Duration
	ack         AckType
	ackWrite    int // the number of the write that has its acknowledgement; 0 without one
	expiryWrite int // the first write after its lock expired
}

func (r *modelRecord) held() bool { return r.state == Acquired && r.ackWrite == 0 }

// model applies each operation to a Partition and to single records, and compares them.
type model struct {
	t     *testing.T
	intn  func(n int) int
	p     *Partition
	rules Rules
	now   time.Duration

	records       []modelRecord
	logStart, end int // end follows the last offset that was ever touched

	writes, committed int
	writing, stored   *modelWrite
}

type modelWrite struct {
	snapshot Snapshot
	records  []modelRecord
}

func newModel(t *testing.T, intn func(int) int) *model {
	m := &model{t: t, intn: intn, records: make([]modelRecord, 200)}
	m.rules = Rules{DeliveryLimit: int16(2 + intn(6)), MaxLocks: 5 + intn(40), LockDuration: 20, Renewal: intn(4) > 0, DeadLetters: intn(3) > 0}
	for o := 0; o < len(m.records); {
		gap := intn(4) == 1
		for end := min(o+1+intn(12), len(m.records)); o < end; o++ {
			m.records[o] = modelRecord{gap: gap, endsBatch: o == end-1}
		}
	}
	m.p, m.stored = Load(0, Snapshot{}, m.rules), &modelWrite{records: slices.Clone(m.records)}
	return m
}

func firstIncomplete(records []modelRecord) (o int) {
	for o < len(records) && records[o].state.Terminal() {
		o++
	}
	return o
}

func (m *model) inDelivery() (n int) {
	for _, r := range m.records[firstIncomplete(m.records):m.end] {
		if r.state != Archived || r.deliveries > 0 {
			n++
		}
	}
	return n
}

func (m *model) settle(r *modelRecord, t AckType) {
	r.ackWrite, r.exhausted = 0, t == Release && r.deliveries >= m.rules.DeliveryLimit
	r.state = [...]State{Gap: Archived, Accept: Acknowledged, Release: Available, Reject: Archiving}[t]
	if r.exhausted {
		r.state = Archiving
	}
	if r.state == Archiving && !m.rules.DeadLetters {
		r.state = Archived
	}
}

func (m *model) acquire() {
	d := Demand{Owner: Owner(1 + m.intn(3)), MaxRecords: 1 + m.intn(15), Strict: m.intn(2) == 0, BatchSize: m.intn(20)}
	from := slices.IndexFunc(m.records, func(r modelRecord) bool { return r.state == Available })
	if from < 0 {
		return
	}
	first, _, ok := m.p.Wanted(d.MaxRecords)
	if want := from < m.end || m.inDelivery() < m.rules.MaxLocks; ok != want || ok && first != int64(from) {
		m.t.Fatalf("Wanted returned %d %v, want %d %v", first, ok, from, want)
	}
	var log []Extent
	for o, first, n := from, from, 1+m.intn(8); o < len(m.records) && len(log) < n; o++ {
		if r := m.records[o]; r.endsBatch {
			log, first = append(log, Extent{First: int64(first), Last: int64(o), Gap: r.gap}), o+1
		}
	}
	a := m.p.Acquire(m.now, d, log)
	want := m.acquireRecords(d, from, int(log[len(log)-1].Last))
	if got := m.offsets(a.Ranges); !slices.Equal(got, want) || a.Records != len(want) {
		m.t.Fatalf("%+v acquired %+v, want %v", d, a, want)
	}
}

// offsets expands batches, and checks their delivery counts.
func (m *model) offsets(batches []Batch) (all []int) {
	for _, b := range batches {
		for o := b.First; o <= b.Last; o++ {
			if all = append(all, int(o)); m.records[o].deliveries != b.Deliveries {
				m.t.Fatalf("%+v contains offset %d: %+v", b, o, m.records[o])
			}
		}
	}
	return all
}

func (m *model) acquireRecords(d Demand, from, last int) (taken []int) {
	room, overshoot, suspects := m.rules.MaxLocks-m.inDelivery(), false, int16(0)
	for o := from; o <= last; o++ {
		r := &m.records[o]
		if o > from && m.records[o-1].endsBatch && !r.gap {
			if overshoot = false; len(taken) >= d.MaxRecords {
				break
			}
		}
		if r.state != Available {
			continue
		}
		if r.gap {
			r.state, m.end = Archived, max(m.end, o+1)
			continue
		}
		suspect := r.deliveries >= 2 && 2*r.deliveries >= m.rules.DeliveryLimit
		if suspect && taken == nil {
			suspects, d.Strict, d.MaxRecords = r.deliveries, true, min(d.MaxRecords, m.suspectLimit(o))
		}
		if (suspect || suspects > 0) && r.deliveries != suspects || d.Strict && len(taken) == d.MaxRecords {
			break
		}
		if o >= m.end {
			if room <= 0 && !overshoot {
				break
			}
			room, overshoot, m.end = room-1, !d.Strict, o+1
		}
		r.state, r.deliveries, r.owner, r.deadline = Acquired, r.deliveries+1, d.Owner, m.now+m.rules.LockDuration
		taken = append(taken, o)
	}
	return taken
}

func (m *model) suspectLimit(o int) int {
	n, deliveries := 0, m.records[o].deliveries
	if deliveries+1 == m.rules.DeliveryLimit {
		return 1
	}
	for o+n < len(m.records) && m.records[o+n].state == Available && m.records[o+n].deliveries == deliveries {
		n++
	}
	return n - n/2
}

// acknowledge mostly names records that the owner holds.
func (m *model) acknowledge() {
	owner, valid := Owner(1+m.intn(3)), true
	var acks []Ack
	chosen := map[int]AckType{}
	t := Accept
	for o := max(0, firstIncomplete(m.records)-3); o < min(m.end+2, len(m.records)); o++ {
		r := m.records[o]
		own := r.held() && r.owner == owner
		if own && m.intn(6) == 1 || !own && m.intn(100) != 1 {
			continue
		}
		if m.intn(4) == 1 {
			t = []AckType{Gap, Accept, Release, Release, Release, Reject, Renew}[m.intn(7)]
		}
		if o >= m.logStart || m.rules.DeadLetters {
			chosen[o], valid = t, valid && own && m.now < r.deadline && (t != Renew || m.rules.Renewal)
		} else {
			t = Accept
		}
		if n := len(acks) - 1; n >= 0 && acks[n].Last == int64(o-1) {
			acks[n].Last, acks[n].Types = int64(o), append(acks[n].Types, t)
		} else {
			acks = append(acks, Ack{int64(o), int64(o), []AckType{t}})
		}
	}
	for i, a := range acks {
		if slices.Min(a.Types) == slices.Max(a.Types) {
			acks[i].Types = a.Types[:1]
		}
	}
	needsWrite, err := m.p.Acknowledge(m.now, owner, acks)
	wantWrite := false
	for o, t := range chosen {
		if r := &m.records[o]; valid && t == Renew {
			r.deadline = m.now + m.rules.LockDuration
		} else if valid {
			r.ack, r.ackWrite, wantWrite = t, m.writes+1, true
		}
	}
	if ValidateAcks(acks, true) != nil || (err == nil) != valid || needsWrite != wantWrite {
		m.t.Fatalf("%v returned %v, %v; want write %v, valid %v", acks, needsWrite, err, wantWrite, valid)
	}
}

// durable returns the records as a write would store them.
func (m *model) durable() []modelRecord {
	records := slices.Clone(m.records)
	for o, r := range records {
		if r.held() {
			r.state, r.deliveries = Available, r.deliveries-1
		} else if r.state == Acquired {
			m.settle(&r, r.ack)
		}
		records[o] = modelRecord{
			gap: r.gap, endsBatch: r.endsBatch, state: r.state, deliveries: r.deliveries, exhausted: r.deliveries >= m.rules.DeliveryLimit,
		}
	}
	return records
}

// write starts or ends a write. One that fails may have been stored nevertheless.
func (m *model) write() {
	if m.writing == nil {
		m.writes++
		m.writing = &modelWrite{m.p.BeginWrite().Snapshot, m.durable()}
		return
	}
	committed := m.intn(5) != 1
	if committed || m.intn(2) == 0 {
		m.stored = m.writing
	}
	m.writing = nil
	m.p.EndWrite(m.now, committed)
	if committed {
		m.committed = m.writes
	}
	for o := range m.records {
		if r := &m.records[o]; r.ackWrite == m.writes {
			if r.ackWrite = 0; committed {
				m.settle(r, r.ack)
			}
		}
	}
	m.trim(m.logStart)
}

func (m *model) trim(logStart int) {
	m.p.Trim(int64(logStart))
	m.logStart, m.end = logStart, max(m.end, logStart)
	for o := range logStart {
		if r := &m.records[o]; r.state == Available || r.held() && !m.rules.DeadLetters {
			r.state = Archived
		}
	}
}

func (m *model) reload() {
	s := m.stored.snapshot
	m.p, m.records, m.writing, m.end = Load(0, s, m.rules), slices.Clone(m.stored.records), nil, 0
	var complete int64
	for o, r := range m.records {
		if r.state != Available || r.deliveries > 0 {
			m.end = o + 1
		}
		if r.state.Terminal() {
			complete++
		}
	}
	if s.StartOffset != int64(firstIncomplete(m.records)) || s.StartOffset+s.Completed() != complete {
		m.t.Fatalf("stored %+v, want start %d and %d complete records", s, firstIncomplete(m.records), complete)
	}
	m.trim(m.logStart)
}

// expire also abandons the locks of an owner that is not 0.
func (m *model) expire(owner Owner) {
	m.p.Abandon(m.now, owner)
	for o := range m.records {
		r := &m.records[o]
		if r.owner == owner {
			r.deadline = m.now
		}
		if r.held() && r.deadline <= m.now {
			m.settle(r, Release)
			r.expiryWrite = m.writes + 1
		}
	}
	m.trim(m.logStart)
}

func (m *model) deadLetters() {
	limit := 1 + m.intn(10)
	var want []int
	for o, r := range m.records {
		if r.state == Archiving && r.expiryWrite <= m.committed && len(want) < limit && (want == nil || r.exhausted == m.records[want[0]].exhausted) {
			want = append(want, o)
		}
	}
	d := m.p.DeadLetters(int64(limit))
	if !slices.Equal(m.offsets(d.Batches), want) || want != nil && d.Exhausted != m.records[want[0]].exhausted {
		m.t.Fatalf("dead letters %+v, want %v", d, want)
	}
	written := want[:len(want)-m.intn(len(want)+1)]
	m.p.Archive(d, int64(len(written)))
	for _, o := range written {
		m.records[o].state = Archived
	}
}

func (m *model) step() {
	switch n := m.intn(100); {
	case n < 28:
		m.acquire()
	case n < 48:
		m.acknowledge()
	case n < 72:
		m.write()
	case n < 78:
		m.now += time.Duration(m.intn(15))
	case n < 88:
		m.expire(Owner(m.intn(4)))
	case n < 96:
		m.deadLetters()
	case n < 99:
		m.reload()
	default:
		m.trim(min(max(m.logStart, firstIncomplete(m.records)+m.intn(30)), len(m.records)))
	}
	m.compare()
}

func (m *model) compare() {
	start := firstIncomplete(m.records)
	if m.p.StartOffset() != int64(start) || m.p.end != int64(m.end) {
		m.t.Fatalf("offsets %d to %d, want %d to %d", m.p.StartOffset(), m.p.end, start, m.end)
	}
	var deadlines []time.Duration
	for o := start; o < m.end; o++ {
		r, s := m.records[o], m.p.spans[m.p.find(int64(o))]
		if s.State != r.state || s.Deliveries != r.deliveries || s.held() != r.held() || r.held() && s.owner != r.owner {
			m.t.Fatalf("offset %d is %+v, want %+v", o, s, r)
		}
		if r.held() {
			deadlines = append(deadlines, r.deadline)
		}
	}
	if at, ok := m.p.NextExpiry(); ok != (deadlines != nil) || ok && at != slices.Min(deadlines) {
		m.t.Fatalf("next expiry %v %v, want the first of %v", at, ok, deadlines)
	}
	if m.writing == nil && !m.p.Dirty() && !slices.Equal(m.durable(), m.stored.records) {
		m.t.Fatal("the state differs from the stored one, but is not dirty")
	}
}

func TestModel(t *testing.T) {
	seeds := uint64(150)
	if testing.Short() {
		seeds = 10
	}
	for seed := range seeds {
		t.Run("", func(t *testing.T) {
			m := newModel(t, rand.New(rand.NewPCG(seed, 0)).IntN)
			for steps := 0; firstIncomplete(m.records) < len(m.records); steps++ {
				if m.step(); steps > 100_000 {
					t.Fatalf("the start offset stalls at %d", m.p.StartOffset())
				}
			}
		})
	}
}
