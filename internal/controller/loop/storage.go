package loop

import (
	"time"

	"github.com/chronik-stream/chronik/internal/metadata"
	clusterv1 "github.com/chronik-stream/chronik/proto/cluster/v1"
)

// A broker's disk is slow if a flush hangs or flushes take long. The broker then hands over its leaderships, and
// leaves the ISRs that can spare it. That helps only if other brokers have faster disks. If all disks are slow,
// perhaps because they share a device, nothing moves.

const (
	// fasterDiskFactor is how many times faster another broker's disk must be before a disk counts as slow.
	fasterDiskFactor = 4
	// flushMemory is how many seconds a slow flush is remembered when brokers are compared. After a hang of all
	// disks, a busy broker immediately reports fast flushes again, while that one flush stays the 99th
	// percentile of a quiet broker for ten seconds. The quiet broker would otherwise look slower.
	flushMemory = 15
	// trustAfter is how long a slow disk must be healthy before its broker rejoins the ISRs that can spare it.
	// Without the delay, a disk that hangs intermittently would make the ISRs flap.
	trustAfter = 10 * time.Second
	// settleFor is how long a slow disk must be healthy before its broker gets leaderships back.
	settleFor = 5 * time.Minute
)

// flushHistory is the slowest flush that a broker has reported in each of the last seconds. The zero value is
// empty.
type flushHistory [flushMemory]struct {
	began   time.Time // start of this second
	slowest time.Duration
}

func (h *flushHistory) record(flush time.Duration, now time.Time) {
	if now.Sub(h[0].began) >= time.Second {
		copy(h[1:], h[:])
		h[0].began, h[0].slowest = now, 0
	}
	h[0].slowest = max(h[0].slowest, flush)
}

func (h *flushHistory) slowest(now time.Time) (flush time.Duration) {
	for _, second := range h {
		if now.Sub(second.began) < flushMemory*time.Second {
			flush = max(flush, second.slowest)
		}
	}
	return flush
}

// updateStorage queues a change of the broker's disk state, if the heartbeat calls for one.
func (s *sessions) updateStorage(sess *session, reg *metadata.Broker, b *clusterv1.Beat) {
	if !s.lead.log.Image().Replicates() {
		return
	}
	storage := s.storageOf(sess, reg, b.GetStorage())
	if storage == reg.Storage {
		return
	}
	queued := s.queueCommand(sess, &clusterv1.Command{Kind: &clusterv1.Command_SetStorage{
		SetStorage: &clusterv1.SetStorage{BrokerId: sess.broker, BrokerEpoch: sess.epoch, Storage: storage},
	}})
	if !queued {
		return
	}
	switch storage {
	case clusterv1.Storage_STORAGE_SUSPECT:
		s.log.Warn("broker disk is slow; moving leadership to other brokers where possible", "broker", sess.broker, "flush", sess.flush)
	case clusterv1.Storage_STORAGE_LOW, clusterv1.Storage_STORAGE_FULL:
		s.log.Warn("broker disk is nearly full; moving leadership to other brokers where possible", "broker", sess.broker)
	case clusterv1.Storage_STORAGE_SETTLING:
		s.log.Info("broker disk is fast again; leadership returns if it stays fast", "broker", sess.broker, "settle_time", settleFor)
	default:
		s.log.Info("broker disk is healthy again", "broker", sess.broker)
	}
}

// storageOf returns the state of a broker's disk that the metadata should have.
func (s *sessions) storageOf(sess *session, reg *metadata.Broker, reported clusterv1.Storage) clusterv1.Storage {
	const suspect, settling = clusterv1.Storage_STORAGE_SUSPECT, clusterv1.Storage_STORAGE_SETTLING
	now := time.Now()
	switch reported {
	case clusterv1.Storage_STORAGE_LOW, clusterv1.Storage_STORAGE_FULL:
		return reported
	case suspect:
		sess.healthySince = time.Time{}
		if reg.Storage == suspect || s.otherDiskFaster(sess, now) {
			return suspect
		}
		return reg.Storage
	}
	if reg.Storage != suspect && reg.Storage != settling {
		return clusterv1.Storage_STORAGE_UNSPECIFIED
	}
	if sess.healthySince.IsZero() {
		sess.healthySince = now
	}
	if reg.Storage == suspect && now.Sub(sess.healthySince) < trustAfter {
		return suspect
	}
	if now.Sub(sess.healthySince) < settleFor {
		return settling
	}
	return clusterv1.Storage_STORAGE_UNSPECIFIED
}

// otherDiskFaster reports whether another broker has had a much faster disk throughout the last seconds.
func (s *sessions) otherDiskFaster(sess *session, now time.Time) bool {
	for _, other := range s.byBroker {
		if other.controllerOnly {
			continue // its disk is idle, and it can take over no partition
		}
		if other != sess && !other.heard.IsZero() && now.Before(other.expires) && fasterDiskFactor*other.flushes.slowest(now) <= sess.flush {
			return true
		}
	}
	return false
}
