package broker

import (
	"errors"
	"time"

	"github.com/chronik-stream/chronik/internal/config"
	"github.com/chronik-stream/chronik/internal/record"
	"github.com/chronik-stream/chronik/internal/registry/validation"
	"github.com/chronik-stream/chronik/internal/replica"
)

// checkSchemas validates the decompressed records of a batch against the topic's schemas.
func (s *session) checkSchemas(r *produceRequest, topic string, t *config.Topic, b record.Batch, records []byte) error {
	err := s.broker.opts.Validator.Check(&r.schemas, topic, t, b, records)
	if rejected, ok := errors.AsType[*record.RejectedError](err); ok {
		s.broker.warnLimited("rejected records that fail schema validation", "topic", topic, "user", s.user, "client_id", s.clientID,
			"host", s.host, "records", rejected.Count, "reason", rejected.Records[0].Why)
	}
	return err
}

// checkAfterLookup fetches schemas from the registry after checkBatch has returned validation.ErrLookup. No
// slot of openBatches is held during the wait. The connection's reader waits for the registry, so later batches
// cannot overtake this one. All checks are then repeated, because the leader or the topic's settings may have
// changed.
func (s *session) checkAfterLookup(r *produceRequest, p *replica.Partition, b record.Batch) (record.Batch, error) {
	s.appendGroups()
	s.pending.notify.Send() // earlier batches and their consumers must not wait for the registry
	for {
		began := time.Now()
		err := s.broker.opts.Validator.Lookup(s.broker.ctx, &r.schemas)
		s.pending.remote += time.Since(began)
		s.wall = 0
		if err != nil {
			return nil, err
		}
		if checked, err := s.checkBatch(r, p, b); !errors.Is(err, validation.ErrLookup) {
			return checked, err
		}
	}
}

// reserveSequence makes the log expect a batch that its producer will send again. Otherwise a log that does not
// know the producer could accept a later batch, whose schema is cached, as the producer's first, and would then
// reject this one forever.
func reserveSequence(p *replica.Partition, b record.Batch) {
	if b.ProducerID() >= 0 {
		_, _ = p.Guard(b.ProducerID(), b.ProducerEpoch(), b.BaseSequence()) // if Guard fails, the log rejects later batches anyway
	}
}
