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
func (s *sessions) compare(sess *session, b *clusterv1.Beat) error {
	if sess.broker == s.opts.NodeID {
		return nil
	}
	index := b.GetImageIndex()
	digest, ok := s.opts.Host.Digest(index)
	switch {
	case !ok:
		return nil
	case digest == b.GetDigest():
		sess.agreement = same
		s.mismatch = s.mismatch && s.anyDiffers()
		return nil
	}
	if sess.agreement != differs {
		s.metrics.mismatches.Inc()
		s.log.Error("metadata images of two nodes differ at the same index", "node", s.opts.NodeID, "other", sess.broker,
			"index", index, "digest", fmt.Sprintf("%016x", digest), "other_digest", fmt.Sprintf("%016x", b.GetDigest()))
	}
	if !s.mismatch {
		// Earlier results are older than the mismatch, so every broker is compared again at
		// its next heartbeat.
		s.mismatch = true
		for _, other := range s.byBroker {
			other.agreement = unknown
		}
	}
	sess.agreement = differs
	// This node agrees with itself. A broker that is silent or was not compared does not count.
	live, agree, differ := 1, 1, 0
	for id, other := range s.byBroker {
		if id == s.opts.NodeID || other.heard.IsZero() {
			continue
		}
		live++
		switch other.agreement {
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
		s.opts.Host.Diverged(index, sess.broker)
	// If all brokers are compared and tied, the controller's image wins, because the decisions were based on it.
	case 2*agree > live, allCompared:
		return &DivergedError{index}
	}
	return nil
}

func (s *sessions) anyDiffers() bool {
	for _, sess := range s.byBroker {
		if sess.agreement == differs {
			return true
		}
	}
	return false
}
