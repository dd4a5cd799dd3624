package broker

import (
	"cmp"
	"math"
	"path/filepath"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/chronik-stream/chronik/internal/replica"
	"github.com/chronik-stream/chronik/internal/security/acl"
)

// DescribeLogDirs (key 35), versions 1 to 5, at any broker, about itself: its data directory and the log size
// of each local replica, sorted by topic and partition.
//   - 1: throttling after the response (KIP-219).
//   - 2: flexible.
//   - 3: a top-level error code (KIP-784), which is set only if authorization fails.
//   - 4: total and usable bytes of the volume (KIP-827).
//   - 5: whether the directory is cordoned (KIP-1066).
//
// A null topic list selects all partitions. Partitions without a local replica are omitted. Replicas cannot
// move between directories, so there are no future replicas.
func (b *Broker) describeLogDirs(c *call, req *kmsg.DescribeLogDirsRequest) kmsg.Response {
	resp := kmsg.NewPtrDescribeLogDirsResponse()
	if err := c.session.authorizeCluster(acl.Describe); err != nil {
		resp.ErrorCode = code(err)
		return resp
	}
	d := kmsg.NewDescribeLogDirsResponseDir()
	d.Dir, d.IsCordoned = b.logDir(), !b.ctl.Image().NodeState(b.opts.NodeID).AcceptsReplicas()
	total, free, err := b.opts.Replicas.Directory().Usage()
	switch {
	case err != nil:
		d.ErrorCode = codeKafkaStorageError
	case total > 0:
		d.TotalBytes, d.UsableBytes = int64(min(total, math.MaxInt64)), int64(min(free, math.MaxInt64))
	}
	for _, p := range b.replicasHere(req.Topics) {
		log := p.LocalLog()
		if log == nil {
			continue // the replica's log is not open yet, or was lost
		}
		if n := len(d.Topics); n == 0 || d.Topics[n-1].Topic != p.Topic {
			t := kmsg.NewDescribeLogDirsResponseDirTopic()
			t.Topic = p.Topic
			d.Topics = append(d.Topics, t)
		}
		rp := kmsg.NewDescribeLogDirsResponseDirTopicPartition()
		rp.Partition, rp.Size = p.Index, log.Size()
		rp.OffsetLag = max(0, p.HighWatermark()-log.End())
		t := &d.Topics[len(d.Topics)-1]
		t.Partitions = append(t.Partitions, rp)
	}
	resp.Dirs = append(resp.Dirs, d)
	return resp
}

// logDir returns the path of the data directory as it is reported to clients.
func (b *Broker) logDir() string {
	path := b.opts.Replicas.Directory().Path()
	if absolute, err := filepath.Abs(path); err == nil {
		return absolute
	}
	return path
}

// replicasHere returns the requested partitions that have a replica on this broker, sorted and without
// duplicates.
func (b *Broker) replicasHere(topics []kmsg.DescribeLogDirsRequestTopic) []*replica.Partition {
	var list []*replica.Partition
	if topics == nil {
		b.opts.Replicas.Partitions(func(p *replica.Partition) bool {
			list = append(list, p)
			return true
		})
	}
	for _, t := range topics {
		for _, index := range t.Partitions {
			if p, err := b.opts.Replicas.ByName([]byte(t.Topic), index); err == nil {
				list = append(list, p)
			}
		}
	}
	slices.SortFunc(list, func(p, q *replica.Partition) int {
		return cmp.Or(cmp.Compare(p.Topic, q.Topic), cmp.Compare(p.Index, q.Index))
	})
	return slices.Compact(list)
}
