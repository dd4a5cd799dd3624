package relay

import (
	"slices"
	"sort"
	"time"

	"github.com/chronik-stream/chronik/internal/record"
	"github.com/chronik-stream/chronik/internal/replica"
	"github.com/chronik-stream/chronik/internal/storage"
	replicav1 "github.com/chronik-stream/chronik/proto/replica/v1"
)

const (
	// maxEntries bounds a ledger's memory while a follower stalls. Further batches get no ticket.
	maxEntries = 1 << 14
	// ledgerWait is how long a replication stream waits for an append to record its tickets. The limit keeps a blocked
	// disk from stalling the stream's other partitions.
	ledgerWait = 20 * time.Millisecond
)

// ledger has the tickets of a partition's recent batches.
type ledger struct {
	// turn is a mutex, locked by sending. It is held across the append, because a stream can read a batch as soon as
	// that is in the log.
	turn    chan struct{}
	entries []entry // in offset order
	retired bool    // no longer in Relay.ledgers
}

// entry is the ticket of one batch.
type entry struct {
	id     batchID
	object uint64
	offset int64 // of the payload in its section
	// unsent has the followers that have staged the batch, and have not received its ticket. Entries share its array.
	unsent []sectionCopy
	since  time.Time
}

// batchID identifies a batch in a log. Another leader's batch differs in its epoch, and one that compaction has
// rewritten in its length and CRC.
type batchID struct {
	offset int64
	epoch  int32
	crc    uint32
	length int
}

func idOf(header record.Batch) batchID {
	return batchID{header.BaseOffset(), header.LeaderEpoch(), header.CRC(), header.Length()}
}

// lockLedger returns a partition's ledger, which it creates if necessary.
func (r *Relay) lockLedger(p *replica.Partition) *ledger {
	for {
		found, ok := r.ledgers.Load(p)
		if !ok {
			found, _ = r.ledgers.LoadOrStore(p, &ledger{turn: make(chan struct{}, 1)})
		}
		l := found.(*ledger)
		l.turn <- struct{}{}
		if !l.retired {
			return l
		}
		l.unlock()
	}
}

// lockBriefly reports whether it has locked the ledger within ledgerWait.
func (l *ledger) lockBriefly() bool {
	select {
	case l.turn <- struct{}{}:
		return true
	default:
	}
	late := time.NewTimer(ledgerWait)
	defer late.Stop()
	select {
	case l.turn <- struct{}{}:
		return true
	case <-late.C:
		return false
	}
}

func (l *ledger) unlock() { <-l.turn }

// search returns the index of the first entry at or above an offset.
func (l *ledger) search(offset int64) int {
	return sort.Search(len(l.entries), func(i int) bool { return l.entries[i].id.offset >= offset })
}

// add records the ticket of a batch that was just appended. Entries at or above its offset predate a truncation.
func (l *ledger) add(b record.Batch, object uint64, offset int64, staged []sectionCopy) {
	l.entries = l.entries[:l.search(b.BaseOffset())]
	if len(l.entries) < maxEntries {
		l.entries = append(l.entries, entry{idOf(b), object, offset, staged, time.Now()})
	}
}

func (l *ledger) dropBelow(offset int64) { l.entries = l.entries[l.search(offset):] }

// take returns the location of a batch for a follower, but only once. A follower that fetches the batch again has lost it.
func (l *ledger) take(header record.Batch, follower int32) (object uint64, position int64, ok bool) {
	i := l.search(header.BaseOffset())
	if i == len(l.entries) || l.entries[i].id != idOf(header) {
		return 0, 0, false
	}
	e := &l.entries[i]
	at := slices.IndexFunc(e.unsent, func(c sectionCopy) bool { return c.follower == follower })
	if at < 0 {
		return 0, 0, false
	}
	position = e.unsent[at].position + e.offset
	e.unsent = slices.Concat(e.unsent[:at], e.unsent[at+1:])
	return e.object, position, true
}

// Tickets returns the tickets for those batches in records that a follower has staged, in log order.
func (r *Relay) Tickets(p *replica.Partition, follower int32, records storage.Slice) (tickets []*replicav1.Ticket) {
	found, ok := r.ledgers.Load(p)
	if !ok || !found.(*ledger).reaches(records.Next) {
		return nil
	}
	l := found.(*ledger)
	for at, header := range records.Headers() { // reads the file, so the ledger is not locked meanwhile
		if !l.lockBriefly() {
			break
		}
		object, position, ok := l.take(header, follower)
		l.unlock()
		if ok {
			tickets = append(tickets, &replicav1.Ticket{At: uint32(at), Header: slices.Clone(header), Object: object, Position: position})
		}
	}
	return tickets
}

// reaches reports whether the ledger has an entry below an offset.
func (l *ledger) reaches(offset int64) bool {
	if !l.lockBriefly() {
		return false
	}
	defer l.unlock()
	return l.search(offset) > 0
}

// expireTickets drops the tickets that were recorded before a time, and returns the number of ledgers that remain.
func (r *Relay) expireTickets(before time.Time) (left int) {
	for p, found := range r.ledgers.Range {
		l := found.(*ledger)
		if !l.lockBriefly() {
			left++
			continue
		}
		l.entries = l.entries[sort.Search(len(l.entries), func(i int) bool { return !l.entries[i].since.Before(before) }):]
		l.retired = len(l.entries) == 0
		if l.retired {
			r.ledgers.Delete(p)
		} else {
			left++
		}
		l.unlock()
	}
	return left
}
