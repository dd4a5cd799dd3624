package txn

import (
	"slices"
	"time"
)

// Transaction is how a request identifies its transaction.
type Transaction struct {
	ID            string
	ProducerID    int64
	ProducerEpoch int16
	// Version2 selects the rules of transaction version 2.
	Version2 bool
}

func (t Transaction) producer() Producer { return Producer{t.ProducerID, t.ProducerEpoch} }

// Request is Init, Add or End.
type Request interface {
	// TransactionalID returns the id that the request is about.
	TransactionalID() string
	// decide returns the effect of the request on md, which is nil for an unknown id. It does not modify md.
	decide(md *Metadata, nowMillis int64) decision
}

// decision is the effect of a request.
type decision struct {
	next *Metadata // nil: the state does not change
	// wait repeats the request when the transaction in the resulting state has completed.
	wait bool
	err  error
}

// Init is an InitProducerId request. It fences earlier producers and aborts their transaction.
type Init struct {
	ID      string
	Timeout time.Duration
	// Producer is the identity of a producer that wants a new epoch (KIP-360), or NoProducer.
	Producer Producer
	// Floor is the lowest producer id for a new producer. A running producer keeps a lower one: if the response
	// with another id were lost, its retry could not be told from the request of a fenced producer.
	Floor int64
	// UnusedID is NoProducerID, except after ErrNeedsProducerID.
	UnusedID int64
}

// TransactionalID implements Request.
func (r Init) TransactionalID() string { return r.ID }

func (r Init) decide(md *Metadata, _ int64) decision {
	next := Metadata{Producer: Producer{ID: r.UnusedID}, PreviousID: NoProducerID, NextID: NoProducerID}
	if md != nil {
		bump, repeated := BumpFinal, false
		if r.Producer != NoProducer {
			bump, repeated = BumpRecoverable, md.isPrevious(r.Producer)
			if !repeated && !md.isCurrent(r.Producer) {
				return decision{err: ErrFenced}
			}
		}
		switch {
		case md.State == Ongoing:
			return decision{next: abort(*md, bump), wait: true}
		case md.State.preparing():
			return decision{wait: true}
		}
		next = *md
		next.Bump = bump
		switch {
		case repeated && md.Producer.Epoch <= lastEpoch: // the producer has yet to learn the current epoch
		case md.Producer.Epoch >= lastEpoch, r.Producer == NoProducer && md.Producer.ID < r.Floor:
			next.rotate(r.UnusedID)
		default:
			next.Producer.Epoch++
		}
	}
	if next.Producer.ID == NoProducerID {
		return decision{err: ErrNeedsProducerID}
	}
	next.State, next.StartMillis, next.TimeoutMillis = Empty, -1, int32(r.Timeout.Milliseconds())
	return decision{next: &next}
}

// Add adds partitions to a producer's transaction, and starts the transaction if there is none.
type Add struct {
	Transaction
	Partitions []Partition
}

// TransactionalID implements Request.
func (r Add) TransactionalID() string { return r.ID }

func (r Add) decide(md *Metadata, nowMillis int64) decision {
	if err := checkProducer(md, r.producer()); err != nil {
		return decision{err: err}
	}
	missing := func(p Partition) bool { return !md.Partitions.Contains(p) }
	switch {
	case md.State.preparing():
		return decision{wait: true}
	case md.State == Ongoing && !slices.ContainsFunc(r.Partitions, missing):
		return decision{}
	}
	next := *md
	if md.State != Ongoing {
		next.State, next.StartMillis = Ongoing, nowMillis
	}
	next.Partitions, next.Bump, next.Version2 = md.Partitions.with(r.Partitions), BumpFinal, r.Version2
	return decision{next: &next}
}

func checkProducer(md *Metadata, p Producer) error {
	switch {
	case md == nil:
		return ErrProducerIDMapping
	case !md.isCurrent(p):
		return md.reject(p)
	}
	return nil
}

// End is an EndTxn request.
type End struct {
	Transaction
	Commit bool
	// Checked is set after an UncheckedError, and CheckErr is then the reason to reject the commit, if any.
	Checked  bool
	CheckErr error
	// UnusedID is NoProducerID, except after ErrNeedsProducerID.
	UnusedID int64
}

// TransactionalID implements Request.
func (r End) TransactionalID() string { return r.ID }

func (r End) decide(md *Metadata, nowMillis int64) decision {
	if md != nil && md.State != Empty && md.isPrevious(r.producer()) {
		return r.afterBump(md)
	}
	if err := checkProducer(md, r.producer()); err != nil {
		return decision{err: err}
	}
	next := *md
	switch {
	case md.State == Ongoing:
	case !r.Version2 && md.State.endedWith(r.Commit):
		return decision{} // a repetition
	case !r.Version2:
		return decision{err: ErrInvalidState}
	case md.State.preparing():
		return decision{wait: true}
	case !r.Commit:
		// The producer cannot know whether one of its batches started a transaction. The bump fences them all.
		next.StartMillis = nowMillis
	case md.State == CompleteCommit && !md.Version2:
		// This repeats a commit of version 1, and the producer expects a new epoch.
	default:
		return decision{err: ErrInvalidState}
	}
	next.State, next.Version2 = PrepareAbort, r.Version2
	if r.Commit {
		next.State = PrepareCommit
	}
	if r.Version2 {
		if md.Producer.Epoch == lastEpoch {
			if next.NextID = r.UnusedID; r.UnusedID == NoProducerID {
				return decision{err: ErrNeedsProducerID}
			}
		}
		next.Producer.Epoch++
		next.Bump = BumpEnded
	}
	if md.State != Ongoing {
		return decision{next: complete(next)} // there is no partition to write a marker to
	}
	return decision{next: &next}
}

// afterBump decides the request of a producer that has not learned of the latest epoch bump.
func (r End) afterBump(md *Metadata) decision {
	switch {
	case md.Bump == BumpEnded && md.State.endedWith(r.Commit):
		// A repetition, in either version: Flink repeats the commits of a checkpoint with a new client.
		return decision{}
	case md.Bump == BumpEnded && r.Version2:
		return decision{err: ErrInvalidState}
	case r.Commit || !r.Version2:
		// The coordinator has aborted the transaction. Kafka Streams recovers from this error only (KAFKA-20785).
		return decision{err: ErrFenced}
	case md.current().Epoch <= lastEpoch:
		return decision{}
	case md.State.preparing():
		return decision{wait: true}
	case r.UnusedID == NoProducerID:
		return decision{err: ErrNeedsProducerID}
	}
	next := *md
	next.rotate(r.UnusedID)
	return decision{next: &next}
}

// abort returns the coordinator's own decision to abort an ongoing transaction. It fences the producer's epoch.
func abort(md Metadata, bump Bump) *Metadata {
	md.State, md.Bump, md.Version2 = PrepareAbort, bump, true
	md.Producer.Epoch = min(md.Producer.Epoch, lastEpoch) + 1
	return &md
}

// fenceAll returns a state that rejects every epoch, and gives the next producer a new producer id. A bump by one is not
// enough after a restore, because the source has issued further epochs.
func fenceAll(md Metadata) *Metadata {
	md.Producer.Epoch, md.Bump, md.NextID = lastEpoch+1, BumpFinal, NoProducerID
	return &md
}

// complete returns the state after the markers of a decided transaction are written.
func complete(md Metadata) *Metadata {
	if md.State == PrepareCommit {
		md.State = CompleteCommit
	} else {
		md.State = CompleteAbort
	}
	if md.NextID != NoProducerID {
		md.rotate(md.NextID)
	}
	md.Partitions = nil
	return &md
}
