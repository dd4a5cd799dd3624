// Package coordinator runs replicated state machines on the partitions of an internal topic, such as consumer groups
// on __consumer_offsets.
//
// A shard is one partition of the topic together with the state that its records produce. The partition's leader owns
// the shard: one goroutine, one mailbox and one Machine. The shard passes each event (a request or a timer) to the
// machine, which returns records, replies and timers in a Result. The shard applies the records to the machine
// immediately, through the same Apply that loads the log, and appends them to the Log. It sends a reply only after the
// high watermark has passed every record that the reply may depend on. Clients therefore see only committed state,
// which any other broker that loads the shard also has.
//
// # When the log does not commit
//
// Below the min ISR the high watermark stalls. Events marked Writes then fail and timers are postponed, so that no
// change starts that cannot finish. Records that are produced anyway wait until the log accepts them.
//
// Reads must keep working. The replies of a Result marked Reads get ErrUncommitted instead of waiting, and the machine
// then responds from its committed state. For that purpose every record carries a Position, the shard reports which
// positions have committed, and the machine keeps a Journal of what the others overwrote.
//
// # Proof of leadership
//
// A broker may have been replaced without knowing it, so its state may be stale. The commit of an event's records
// proves that it was still the leader. The replies of an event without records wait for Log.Confirm instead
// (leadership.go). That includes rejections, because clients treat many of them as final.
//
// # Group commit
//
// A shard has one append in flight at a time. Records of events that arrive meanwhile form the next batch and share
// one flush. Transactional records are the exception: they are appended at once, and applied only if the log accepts
// them (transaction.go).
//
// # When an append fails
//
// The state is then ahead of the log. It is not rolled back: all waiting replies get the error, the machine is
// discarded, and a new one is loaded from the log. The loss of leadership has the same effect, without the reload.
//
// # Concurrency
//
// Runtime guards the table of shards with one mutex. A shard's state belongs to its goroutine (shard.run), which Load
// starts on behalf of Run. The goroutine exits on Unload, on a Load for a newer epoch, or when Run returns. Submit
// puts an event into the bounded mailbox and never blocks. Replies run on the shard's goroutine and must not block.
// A Job runs on a separate goroutine, which the shard waits for before it drops the machine (jobs.go).
package coordinator

import (
	"context"
	"errors"
	"fmt"
	"time"
)

// Errors that Runtime hands to Event.Fail and to replies. A Log wraps its own errors in one of the first three, so that the
// shard knows how to go on.
var (
	// ErrNotCoordinator means that this broker does not lead the partition.
	ErrNotCoordinator = errors.New("this broker is not the coordinator")
	// ErrLoading means that the shard is still reading its log.
	ErrLoading = errors.New("the coordinator is loading its state; retry")
	// ErrUnavailable means that the partition is below its min ISR. None of the records were appended.
	ErrUnavailable = errors.New("the coordinator's partition has too few in-sync replicas")
	// ErrTimedOut means that the records did not commit in time. They may still commit later.
	ErrTimedOut = errors.New("the coordinator timed out waiting for its write to commit")
	// ErrUncommitted is what a reply marked Reads gets if records that it depends on do not commit in time.
	ErrUncommitted = fmt.Errorf("%w to commit the latest changes", ErrUnavailable)
	// ErrOverloaded means that the shard's mailbox is full.
	ErrOverloaded = errors.New("the coordinator's request queue is full; retry")
	// ErrTooLarge means that the records of one event do not fit into one batch. None were applied.
	ErrTooLarge = errors.New("the request's records exceed the maximum batch size of the coordinator's topic")
	// ErrLoadFailed is the ErrNotCoordinator of a shard that failed to load its state and will retry.
	ErrLoadFailed = fmt.Errorf("%w: it failed to load its state from the log", ErrNotCoordinator)
)

// Record is one record of an internal topic. A nil Value is a tombstone.
type Record struct {
	Key, Value []byte
	// Position is set by the Log for a loaded record, and by the shard for a record of an event.
	Position Position
	// Transaction is nil for a record outside any transaction.
	Transaction *Transaction
	// Imported is set for the records of __transaction_state that Apache Kafka wrote. The Log loads all of them, also
	// those that a later record replaces.
	Imported bool
	// Restored is set for the records that a cluster restore has copied from its source.
	Restored bool
}

// recordOverhead bounds the bytes that a record takes in a batch beside key and value: length, attributes, deltas, two lengths
// and the header count.
const recordOverhead = 32

// Size bounds the bytes that records take in a batch, before compression.
func Size(records []Record) int {
	n := 0
	for _, r := range records {
		n += len(r.Key) + len(r.Value) + recordOverhead
	}
	return n
}

// Log is the log of one partition of the internal topic, as its leader sees it.
type Log interface {
	// Load calls apply with the records in the order of offsets, from the start of the log to the end that it has when Load is called. It
	// may leave out records that a later one of their key replaces, as compaction does. The error wraps ErrNotCoordinator if this
	// broker does not lead the partition in epoch; an error of apply is returned as it is.
	//
	// Records above the high watermark have the position Inherited, and do not replace records below it.
	//
	// If there is no error, committed is called once: with nil when the high watermark has passed that end, else with an error. It may be
	// called before Load returns, from any goroutine, and does not block.
	Load(ctx context.Context, epoch int32, apply func(Record) error, committed func(error)) error

	// Append appends records as one batch, as the leader of epoch. The log is unchanged if the error wraps ErrUnavailable
	// or ErrRejected.
	//
	// If there is no error, done is called once: with nil when the high watermark has passed the batch, else with an error.
	// It may be called before Append returns, from any goroutine, and does not block.
	Append(epoch int32, records []Record, done func(error)) error

	// Commits reports whether enough replicas are in sync for the high watermark to move.
	Commits() bool

	// Leadership does not block.
	Leadership() Leadership

	// Confirm returns nil if this broker still led the partition in epoch at some moment during the call. Otherwise
	// the error wraps ErrNotCoordinator. It returns within a bounded time, and works below the min ISR.
	Confirm(ctx context.Context, epoch int32) error
}

// Now is the time of an event. Machines get it as a value, so that they depend on no clock.
type Now struct {
	// Time is monotonic, for deadlines.
	Time time.Time
	// Millis is the wall clock in milliseconds since the Unix epoch, for timestamps in records.
	Millis int64
	// Epoch is the leader epoch of the shard's partition, which is Kafka's coordinator epoch.
	Epoch int32
	// Stalled reports that the log cannot commit. An event that is not marked Writes should then return no records.
	Stalled bool
}

// Reply sends a response. err is nil when all records that the response depends on are below the high watermark. Otherwise it
// is one of the errors above, and the response must be that error (but see Result.Reads). A reply is called once, on the shard's goroutine, and does
// not block.
type Reply func(err error)

// Timer sets, moves or cancels a timer of the shard.
type Timer struct {
	// ID names the timer. It is any comparable value. To set an id again moves its timer.
	ID any
	// After is the time until the timer fires. A negative value cancels it.
	After time.Duration
}

// Result is the result of an event.
type Result struct {
	// Key names the part of the state that the event was about, a group for example. The replies of an event without records
	// wait until earlier records of the same key, and of no key, are committed. If Key is empty they wait for all earlier
	// records of the shard.
	Key string
	// Records are applied to the machine, and then appended in one batch, in this order.
	Records []Record
	// Replies are called in this order once Records, and the earlier records that they wait for, are committed.
	Replies []Reply
	// Timers are set at once.
	Timers []Timer
	// Reads marks an event without records that can also be served from committed state. If the log cannot commit,
	// or does not within the write timeout, its replies get ErrUncommitted. They may then read the machine.
	Reads bool
	// NoWait marks an event whose replies depend on no uncommitted record.
	NoWait bool
	// Lease marks a periodic event for which Leased is proof enough, because a stale reply does no more harm than a
	// delayed one.
	Lease bool
	// Jobs run in the background.
	Jobs []Job
	// Calls are jobs that wait for other nodes instead of computing. They do not count toward the limit of running jobs.
	Calls []Job
	// Then are further steps of the event. Each sees the records of those before it, and no other event runs in between.
	// Their records may go into different batches, so each step must leave a consistent state.
	Then []Step
}

// Machine is the state of one shard. All its methods run on the shard's goroutine. The state has two parts: one that is in the
// log, which only Apply changes, and one that is not (the requests that wait for a rebalance, the ends of sessions), which
// events change and which is lost with the shard.
type Machine interface {
	// Apply applies a record to the state. While the shard loads, it is called with the records of the log, at least with the
	// last of each key; their bytes are valid during the call only. Later it is called with each record that an event has
	// returned. The state must depend only on the last record of each key, because the log is compacted.
	//
	// Apply ignores records of a kind that it does not know. An error means that a record of a known kind cannot be read, and
	// ends the loading.
	Apply(Record) error
	// Committed reports that the high watermark has passed all records up to and including a position. It is called
	// before the replies that waited for them.
	Committed(upTo Position)
	// Loaded is called once, after the last record of the log and before the first event.
	Loaded(now Now) Result
	// Expire is called when a timer of a Result fires.
	Expire(now Now, id any) Result
	// Unload returns the replies that the machine still holds. The runtime calls them with an error, and does not use the
	// machine again.
	Unload() []Reply
}

// Event is a request to a shard.
type Event[M Machine] struct {
	// Run is called on the shard's goroutine with its machine.
	Run func(m M, now Now) Result
	// Fail is called once instead of Run if the shard cannot take the event: by Submit itself, or later by the shard. It does
	// not block.
	Fail func(err error)
	// Writes marks an event that changes the state. It fails with ErrUnavailable while the log does not commit.
	Writes bool
}
