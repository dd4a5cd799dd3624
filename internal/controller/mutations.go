package controller

import (
	"math"

	clusterv1 "github.com/chronik-stream/chronik/proto/cluster/v1"

	"github.com/chronik-stream/chronik/internal/metadata"
)

// Mutations is a client's partition mutation quota (KIP-599), a token bucket. Each created or deleted partition
// costs one token. An operation is within the quota if the balance is not negative beforehand, however many
// tokens it costs.
type Mutations struct {
	Left float64 // tokens left before the command; negative if the client has exceeded its quota
	Rate float64 // new tokens per second
	// Strict means that a client over its quota is rejected. Otherwise its command runs, and it is throttled.
	Strict bool

	// Done is how many partitions the decision creates and deletes.
	Done int

	rejected bool
}

// countMutations charges created or deleted partitions to the client's quota. It returns an error instead if
// the quota is strict and already exceeded.
func (d *decision) countMutations(partitions int) *metadata.Error {
	m := d.env.Mutations
	if m == nil {
		return nil
	}
	if m.Strict && m.left() < 0 {
		m.rejected = true
		return metadata.Errorf(metadata.CodeThrottlingQuotaExceeded,
			"the client exceeded its quota of %v partition creations and deletions per second (controller_mutation_rate); retry in %d ms", m.Rate, m.wait())
	}
	m.Done += partitions
	return nil
}

func (m *Mutations) left() float64 { return m.Left - float64(m.Done) }

// wait returns the milliseconds until the balance is no longer negative.
func (m *Mutations) wait() int32 {
	return int32(min(math.Ceil(1000*-m.left()/m.Rate), math.MaxInt32))
}

// throttle sets the throttle time in a if the client is over its quota. Under a strict quota it does so only if
// an operation was rejected.
func (m *Mutations) throttle(a *clusterv1.Answer) {
	if m != nil && m.left() < 0 && (m.rejected || !m.Strict) {
		a.ThrottleMs = m.wait()
	}
}
