package controller

import (
	"math"

	"github.com/chronik-stream/chronik/internal/metadata"
	clusterv1 "github.com/chronik-stream/chronik/proto/cluster/v1"
	metadatav1 "github.com/chronik-stream/chronik/proto/metadata/v1"
)

// producerIDBlock is how many producer ids a broker gets in one block, as in Kafka.
const producerIDBlock = 1000

// allocateProducerIDs allocates a block of ids that were never used before.
func (d *decision) allocateProducerIDs(c *clusterv1.AllocateProducerIds) (*clusterv1.Answer, *metadata.Error) {
	if _, err := d.registered(c.GetBrokerId(), c.GetBrokerEpoch()); err != nil {
		return nil, err
	}
	first := d.img.NextProducerID()
	if first > math.MaxInt64-producerIDBlock {
		return nil, metadata.Errorf(metadata.CodeUnknownServerError, "producer ids are exhausted")
	}
	d.emit(&metadatav1.Record{Kind: &metadatav1.Record_ProducerIds{ProducerIds: &metadatav1.ProducerIds{Next: first + producerIDBlock}}})
	return &clusterv1.Answer{Kind: &clusterv1.Answer_AllocateProducerIds{
		AllocateProducerIds: &clusterv1.AllocateProducerIdsAnswer{First: first, Count: producerIDBlock},
	}}, nil
}

// retireProducerIDs gives the next producer of each transactional id a new producer id, after a replica of
// metadata.TransactionStateTopic has lost records. The image does the same by itself for an unclean election.
func (d *decision) retireProducerIDs() {
	if next := d.img.NextProducerID(); next != d.img.ProducerIDFloor() && d.img.HasMirroring() { // earlier levels have no floor
		ids := &metadatav1.ProducerIds{Next: next, Floor: next, NoneBelowFloor: d.img.NoOldProducerIDs()}
		d.emitAndApply(&metadatav1.Record{Kind: &metadatav1.Record_ProducerIds{ProducerIds: ids}})
	}
}

// maxJumpTarget bounds the result of producerIDJump, so that producer ids stay exact in JSON parsers and in
// clients that represent numbers as 64-bit floats.
const maxJumpTarget = 1 << 53

// producerIDJump returns the record that advances the next producer id to a random value above next.
//
// Every cluster allocates producer ids from 0, and a copy of a cluster continues where its original was, so two
// clusters can issue the same id. In a log with batches from both clusters, a new producer's batches could then
// be mistaken for retries and dropped. A jump skips only a fraction of the remaining ids, initially between
// 2^41 and 2^48, so that copies of copies do not exhaust them.
func (d *decision) producerIDJump(next int64) *metadatav1.Record {
	first := next == 0 && d.img.FeatureLevel(metadata.MirrorVersion) >= metadata.LevelStandby
	if span := (maxJumpTarget - next) / 32; span > 0 {
		least := span / 128
		next += least + int64(d.env.Intn(int(span-least)))
	}
	ids := &metadatav1.ProducerIds{Next: next, Floor: next, NoneBelowFloor: first}
	return &metadatav1.Record{Kind: &metadatav1.Record_ProducerIds{ProducerIds: ids}}
}

// termSkip bounds the ids that a term skips. Millions of terms fit below maxJumpTarget.
const termSkip = math.MaxInt32

// skipProducerIDs starts a controller's term at a random id. A cluster that returns from a disk snapshot would otherwise issue
// the ids again that it has issued since. Their producers may still run, and a mirror can bring their batches back.
func (d *decision) skipProducerIDs() {
	next := d.img.NextProducerID()
	if d.img.FeatureLevel(metadata.MirrorVersion) < metadata.LevelStandby || next > maxJumpTarget-termSkip {
		return
	}
	if skip := int64(d.env.Intn(termSkip)); skip > 0 {
		d.emit(&metadatav1.Record{Kind: &metadatav1.Record_ProducerIds{ProducerIds: &metadatav1.ProducerIds{Next: next + skip}}})
	}
}
