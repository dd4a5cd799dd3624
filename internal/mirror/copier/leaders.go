package copier

import (
	"bytes"
	"context"
	"errors"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/chronik-stream/chronik/internal/metadata"
	"github.com/chronik-stream/chronik/internal/mirror"
)

// requestTimeout bounds a request to the source, including the transfer of a large batch over a slow link.
const requestTimeout = time.Minute

var errOmitted = errors.New("the source's response omits the partition")

// leaders is a source's metadata for some topics.
type leaders struct {
	cluster    string
	topics     map[string]*kmsg.MetadataResponseTopic
	partitions map[sourcePartition]*kmsg.MetadataResponseTopicPartition
}

type sourcePartition struct {
	topic string
	index int32
}

func (p *partition) atSource() sourcePartition { return sourcePartition{p.name, p.index} }

// knownSourceID returns the ID that the source's topic had when the copy was created. It may be empty.
func (p *partition) knownSourceID() []byte {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.origin.GetSourceTopicId()
}

// location is where the source serves a partition.
type location struct {
	topicID       metadata.ID
	broker, epoch int32
}

func requestLeaders(ctx context.Context, to kmsg.Requestor, partitions []*partition) (*leaders, error) {
	l := &leaders{topics: map[string]*kmsg.MetadataResponseTopic{}, partitions: map[sourcePartition]*kmsg.MetadataResponseTopicPartition{}}
	req := kmsg.NewPtrMetadataRequest()
	for _, p := range partitions {
		if _, listed := l.topics[p.name]; !listed {
			l.topics[p.name] = nil
			req.Topics = append(req.Topics, kmsg.MetadataRequestTopic{Topic: &p.name})
		}
	}
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	resp, err := req.RequestWith(ctx, to)
	if err != nil {
		return nil, err
	}
	if resp.ClusterID == nil {
		return nil, errors.New("the source reports no cluster ID")
	}
	l.cluster = *resp.ClusterID
	for i := range resp.Topics {
		t := &resp.Topics[i]
		if t.Topic == nil {
			continue
		}
		l.topics[*t.Topic] = t
		for j := range t.Partitions {
			l.partitions[sourcePartition{*t.Topic, t.Partitions[j].Partition}] = &t.Partitions[j]
		}
	}
	return l, nil
}

// locate finds a partition, and checks that the cluster and the topic are still the mirrored ones.
func (l *leaders) locate(p *partition) (location, error) {
	knownID := p.knownSourceID()
	t, state := l.topics[p.name], l.partitions[p.atSource()]
	switch {
	case l.cluster != p.sourceCluster:
		return location{}, mirror.OtherCluster(l.cluster, p.sourceCluster)
	case t == nil:
		return location{}, errOmitted
	case t.ErrorCode == kerr.UnknownTopicOrPartition.Code:
		return location{}, mirror.Deleted
	case t.ErrorCode != 0:
		return location{}, kerr.ErrorForCode(t.ErrorCode)
	case len(knownID) > 0 && t.TopicID != metadata.ID{} && !bytes.Equal(knownID, t.TopicID[:]):
		return location{}, mirror.Recreated
	case state == nil:
		return location{}, mirror.Deleted
	case state.Leader < 0:
		return location{}, errors.New("the partition has no leader at the source")
	}
	return location{t.TopicID, state.Leader, state.LeaderEpoch}, nil
}

// find is locate for a partition with an open log. It also checks that the source's leader is not older than the copy.
func (l *leaders) find(p *partition) (location, error) {
	at, err := l.locate(p)
	if err != nil {
		return location{}, err
	}
	if copied := p.copy.State().LastEpoch; at.epoch >= 0 && at.epoch < copied {
		if len(p.knownSourceID()) == 0 {
			return location{}, mirror.Recreated
		}
		// A deposed leader would report its shorter log as a truncation.
		return location{}, errors.New(mirror.OlderEpoch(at.epoch, copied) + p.snapshotAdvice())
	}
	return at, nil
}

// snapshotAdvice names the local cause of records that are newer than the source's, if the partition can have it.
func (p *partition) snapshotAdvice() string {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.stored.GetTruncatedEpoch() == 0 {
		return ""
	}
	return "; if instead a node here was restored from a disk snapshot, the copy has records that an undo or resync had discarded, " +
		"so delete the topic here to copy it again"
}
