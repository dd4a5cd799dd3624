package loop

import (
	"fmt"

	clusterv1 "github.com/chronik-stream/chronik/proto/cluster/v1"
)

// agreement is the result of the last comparison of a broker's image with this node's.
type agreement int

const (
	unknown agreement = iota // not compared yet, for example because this node has no image of that index
	same
	differs
)

// DivergedError is the response to a heartbeat of a broker whose image differs from the majority's.
type DivergedError struct{ Index uint64 }

func (e *DivergedError) Error() string {
	return fmt.Sprintf("the metadata image at index %d differs from the majority's", e.Index)
}

// compare compares a broker's digest with that of this node's image of the same index. It
// returns a *DivergedError if the broker differs from the majority, and calls
// Host.Diverged if this node does. The caller holds mu.
func (s *sessions) compare(x *session, b *clusterv1.Beat) error {
	if x.broker == s.o.NodeID {
		return nil
	}
	index := b.GetImageIndex()
	digest, ok := s.o.Host.Digest(index)
	switch {
	case !ok:
		return nil
	case digest == b.GetDigest():
		x.agrees = same
		s.mismatch = s.mismatch && s.anyDiffers()
		return nil
	}
	if x.agrees != differs {
		s.m.mismatches.Inc()
		s.log.Error("metadata images of two nodes differ at the same index", "node", s.o.NodeID, "other", x.broker,
			"index", index, "digest", fmt.Sprintf("%016x", digest), "other_digest", fmt.Sprintf("%016x", b.GetDigest()))
	}
	if !s.mismatch {
		// Earlier results are older than the mismatch, so every broker is compared again at
		// its next heartbeat.
		s.mismatch = true
		for _, y := range s.byBroker {
			y.agrees = unknown
		}
	}
	x.agrees = differs
	// This node agrees with itself. A broker that is silent or was not compared does not count.
	live, agree, differ := 1, 1, 0
	for id, y := range s.byBroker {
		if id == s.o.NodeID || y.heard.IsZero() {
			continue
		}
		live++
		switch y.agrees {
		case same:
			agree++
		case differs:
			differ++
		case unknown:
		}
	}
	allCompared := agree+differ == len(s.lead.log.Image().Brokers())
	switch {
	case 2*differ > live:
		s.o.Host.Diverged(index, x.broker)
	// If all brokers are compared and tied, the controller's image wins, because the decisions were based on it.
	case 2*agree > live, allCompared:
		return &DivergedError{index}
	}
	return nil
}

func (s *sessions) anyDiffers() bool {
	for _, x := range s.byBroker {
		if x.agrees == differs {
			return true
		}
	}
	return false
}
