package broker

import (
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/chronik-stream/chronik/internal/metadata"
	"github.com/chronik-stream/chronik/internal/replica"
	"github.com/chronik-stream/chronik/internal/security/acl"
)

// WriteTxnMarkers (27), versions 1 and 2. Admin clients use it to abort a hanging transaction. Coordinators send
// their markers over the Raft port instead.
//
//	2   the transaction version of each marker (KIP-1228)

func (b *Broker) writeTxnMarkers(c *call, req *kmsg.WriteTxnMarkersRequest) kmsg.Response {
	op, rejected := b.admitMarkers(c.session)
	resp := kmsg.NewPtrWriteTxnMarkersResponse()
	var writes []replica.MarkerWrite
	var results []*kmsg.WriteTxnMarkersResponseMarkerTopicPartition // parallel to writes
	for _, m := range req.Markers {
		marker := replica.Marker{
			ProducerID: m.ProducerID, ProducerEpoch: m.ProducerEpoch, CoordinatorEpoch: m.CoordinatorEpoch,
			Commit: m.Committed, Version2: m.TransactionVersion >= 2,
		}
		rm := kmsg.WriteTxnMarkersResponseMarker{ProducerID: m.ProducerID}
		for _, t := range m.Topics {
			partitions := make([]kmsg.WriteTxnMarkersResponseMarkerTopicPartition, len(t.Partitions))
			for i, index := range t.Partitions {
				var p *replica.Partition
				err := rejected
				if err == nil {
					p, err = b.markerPartition(marker, t.Topic, index)
				}
				partitions[i].Partition, partitions[i].ErrorCode = index, code(err)
				if err == nil {
					writes, results = append(writes, replica.MarkerWrite{Partition: p, Marker: marker}), append(results, &partitions[i])
				}
			}
			rm.Topics = append(rm.Topics, kmsg.WriteTxnMarkersResponseMarkerTopic{Topic: t.Topic, Partitions: partitions})
		}
		resp.Markers = append(resp.Markers, rm)
	}
	if len(writes) == 0 {
		return resp
	}
	allowedBy, began := b.authorizer(), time.Now()
	b.opts.Transactions.WriteMarkers(c.ctx, writes)
	c.awaited(began)
	for i, w := range writes {
		results[i].ErrorCode = code(w.Err)
		switch results[i].ErrorCode {
		case codeNone:
			c.session.changed(allowedBy, markerChange(op, &w))
		case codeInvalidProducerEpoch, codeCoordinatorFenced, codeNotEnoughReplicas: // the marker was not appended, so there is nothing to audit
		default:
			c.session.outstanding(allowedBy, markerChange(op, &w))
		}
	}
	return resp
}

// admitMarkers returns the permission by which the client may write markers, or the error for all of them.
func (b *Broker) admitMarkers(s *session) (acl.Operation, error) {
	op := acl.Alter
	if !s.allowed(op, acl.Cluster, acl.ClusterName) {
		op = acl.ClusterAction
	}
	if err := s.authorizeCluster(op); err != nil {
		return op, err
	}
	if err := b.ctl.Image().RequireFeature("transaction markers", metadata.TransactionVersion, 1); err != nil {
		return op, err
	}
	if b.opts.Transactions == nil {
		return op, errTransactions
	}
	return op, nil
}

// markerPartition returns the partition for a valid marker if this broker leads it.
func (b *Broker) markerPartition(m replica.Marker, topic string, index int32) (*replica.Partition, error) {
	if m.ProducerID < 0 || m.ProducerEpoch < 0 {
		return nil, fmt.Errorf("%w: a marker needs a producer id and epoch", errInvalidRequest)
	}
	p, err := b.opts.Replicas.ByName([]byte(topic), index)
	if err != nil {
		return nil, err
	}
	return p, p.CheckLeader(-1)
}

// markerChange describes a marker for the audit log.
func markerChange(op acl.Operation, w *replica.MarkerWrite) change {
	action := "abort transaction"
	if w.Marker.Commit {
		action = "commit transaction"
	}
	return change{action: action, name: w.Partition.Topic, op: op, on: acl.Cluster, more: []string{
		"partition", fmt.Sprint(w.Partition.Index), "producer_id", fmt.Sprint(w.Marker.ProducerID),
		"producer_epoch", fmt.Sprint(w.Marker.ProducerEpoch), "coordinator_epoch", fmt.Sprint(w.Marker.CoordinatorEpoch),
	}}
}
