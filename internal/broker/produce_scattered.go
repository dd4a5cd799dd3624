package broker

import "time"

// pipeliningLasts is how long a producer counts as asynchronous after a request that overlapped its previous one.
const pipeliningLasts = time.Second

// noteScattered reports the batches of an asynchronous producer's request for several partitions to the storage,
// which then lets flushes linger. A producer that waits for each response, or for a commit, would only be slowed.
// It must be called before the response is queued.
func (s *session) noteScattered(r *produceRequest) {
	if len(r.targets) < 2 || r.body.TransactionalID != nil {
		return
	}
	now := s.pending.start
	if s.pending.n > 1 || s.client.HasPendingResponses() {
		s.pipelined = now
	}
	if now.Sub(s.pipelined) < pipeliningLasts && !r.targets[0].partition.Config().WriteCaching {
		s.b.o.Replicas.Directory().NoteScattered(len(r.targets))
	}
}
