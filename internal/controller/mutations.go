package controller

import (
	"math"

	clusterv1 "github.com/chronik-stream/chronik/proto/cluster/v1"

	"github.com/chronik-stream/chronik/internal/metadata"
)

// Mutations is a client's quota for changes of partitions (KIP-599): each created or deleted partition takes a token. A command is
// carried out if there is any token left, however many tokens it takes.
type Mutations struct {
	Left float64 // tokens left when the command came; below 0 the client has exceeded its quota
	Rate float64 // new tokens per second
	// Strict: without a token left, the command is refused. Otherwise it is carried out, and the client is throttled.
	Strict bool

	// Done is how many partitions the decision creates and deletes.
	Done int

	refused bool
}

// countMutations counts created or deleted partitions, or refuses the command if the client must wait.
func (d *decision) countMutations(partitions int) *metadata.Error {
	m := d.env.Mutations
	if m == nil {
		return nil
	}
	if m.Strict && m.left() < 0 {
		m.refused = true
		return metadata.Errorf(metadata.CodeThrottlingQuotaExceeded,
			"the client exceeded its quota of %v partition creations and deletions per second (controller_mutation_rate); retry in %d ms", m.Rate, m.wait())
	}
	m.Done += partitions
	return nil
}

func (m *Mutations) left() float64 { return m.Left - float64(m.Done) }

// wait returns how many milliseconds it takes until there is a token again.
func (m *Mutations) wait() int32 {
	return int32(min(math.Ceil(1000*-m.left()/m.Rate), math.MaxInt32))
}

// throttle sets how long the client must wait in the answer.
func (m *Mutations) throttle(a *clusterv1.Answer) {
	if m != nil && m.left() < 0 && (m.refused || !m.Strict) {
		a.ThrottleMs = m.wait()
	}
}
