package history

import (
	"context"
	"encoding/binary"
	"errors"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
)

// produceValidated writes one record with each schema that has just been registered. Its key is the schema's subject, so
// the key of a valid record is the topic's subject.
func (x *registryWorkload) produceValidated(ctx context.Context) {
	k := x.Clients(nil, kgo.DisableIdempotentWrite(), kgo.ProducerLinger(0), kgo.DefaultProduceTopic(x.topic),
		kgo.RetryBackoffFn(func(int) time.Duration { return 200 * time.Millisecond }))
	defer k.Close()
	validated := map[string]*string{"confluent.value.schema.validation": new("true"), "schema.payload.validation": new("true")}
	x.created = x.retry(ctx, func() error {
		_, err := x.ensureTopic(ctx, kadm.NewClient(k), x.topic, 1, Kind{Replicas: 3}, validated)
		return err
	}) == nil
	for {
		select {
		case <-ctx.Done():
			return
		case r := <-x.fresh:
			x.produceOne(ctx, k, r)
		}
	}
}

func (x *registryWorkload) produceOne(ctx context.Context, k *kgo.Client, r *registration) {
	ctx, cancel := context.WithTimeout(ctx, registryTimeout)
	defer cancel()
	value := append(binary.BigEndian.AppendUint32([]byte{0}, uint32(r.id)), 0) // a zero byte is a value of every field type
	err := k.ProduceSync(ctx, &kgo.Record{Key: []byte(r.subject), Value: value}).FirstErr()
	switch valid, rejected := r.subject == x.subject, errors.Is(err, kerr.InvalidRecord); {
	case valid && rejected:
		x.report(validRejected, "ID %d at %s: %v", r.id, time.Now().Format("04:05.000"), err)
	case !valid && err == nil:
		x.report(invalidStored, "ID %d of subject %s was acknowledged", r.id, r.subject)
	case rejected:
		x.note(invalidRecord, nil)
	case err == nil:
		x.note(validRecord, nil)
	}
}

// checkValidated reads the topic, because an invalid record may be stored without an acknowledgment.
func (x *registryWorkload) checkValidated(ctx context.Context) error {
	if !x.created {
		return nil
	}
	k := x.Clients(nil, kgo.ConsumeTopics(x.topic))
	defer k.Close()
	var ends map[partition]int64
	err := x.retry(ctx, func() (err error) {
		ends, err = logEnds(ctx, kadm.NewClient(k), x.topic)
		return err
	})
	if err != nil {
		return err
	}
	for next := int64(0); next < ends[partition{x.topic, 0}] && ctx.Err() == nil; {
		k.PollFetches(ctx).EachRecord(func(r *kgo.Record) {
			if next = r.Offset + 1; string(r.Key) != x.subject {
				x.report(invalidStored, "offset %d has a schema of subject %s", r.Offset, r.Key)
			}
		})
	}
	return ctx.Err()
}
