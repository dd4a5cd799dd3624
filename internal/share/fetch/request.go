package fetch

import (
	"time"

	"github.com/chronik-stream/chronik/internal/coordinator/sharestate/delivery"
	"github.com/chronik-stream/chronik/internal/metadata"
	"github.com/chronik-stream/chronik/internal/storage"
)

// PartitionID identifies a topic partition.
type PartitionID struct {
	Topic metadata.ID
	Index int32
}

// Request is a ShareFetch or ShareAcknowledge request.
type Request struct {
	Group, Member string
	Epoch         int32
	Renewing      bool
	Partitions    []PartitionRequest
	Fetch         *Fetch // nil for ShareAcknowledge
	// Authorize returns an error unless the client may read a topic. A fetch calls it again after it has waited.
	Authorize func(topic metadata.ID) error
}

// PartitionRequest has the acknowledgements for a partition. In a fetch, it also adds the partition to the session.
type PartitionRequest struct {
	PartitionID
	Acks []delivery.Ack
}

// Fetch holds the fields that only ShareFetch has. The limits apply to all partitions together.
type Fetch struct {
	Forget             []PartitionID
	MaxWait            time.Duration
	MinBytes, MaxBytes int
	MaxRecords         int // 0 acquires nothing
	BatchSize          int
	Strict             bool
}

// Response is the result of a Request.
type Response struct {
	Err          error // the request had no effect
	LockDuration time.Duration
	// Partitions has those that the request named, and those with records or an error.
	Partitions []PartitionResponse
}

// PartitionResponse is the result for one partition.
type PartitionResponse struct {
	PartitionID
	AckErr, FetchErr error
	Records          storage.Slice    // whole batches; the receiver must release them
	Acquired         []delivery.Batch // the offsets in Records that the member has locked
}
