package broker

import (
	"cmp"
	"math"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/chronik-stream/chronik/internal/logdirs"
	"github.com/chronik-stream/chronik/internal/replica"
	"github.com/chronik-stream/chronik/internal/security/acl"
	"github.com/chronik-stream/chronik/internal/storage"
	"github.com/chronik-stream/chronik/internal/storage/datadir"
)

// DescribeLogDirs (key 35), versions 1 to 5, at any broker, about itself: its data directories and the log size
// of each local replica, sorted by topic and partition.
//   - 1: throttling after the response (KIP-219).
//   - 2: flexible.
//   - 3: a top-level error code (KIP-784), which is set only if authorization fails.
//   - 4: total and usable bytes of the volume (KIP-827). A directory that is out of inodes or quota has no usable bytes.
//   - 5: whether the directory is cordoned (KIP-1066).
//
// A null topic list selects all partitions. Partitions without a local replica are omitted. A replica that is
// moving is also listed as a future replica of its destination. Its files are copied, so its lag is an estimate.
func (b *Broker) describeLogDirs(c *call, req *kmsg.DescribeLogDirsRequest) kmsg.Response {
	resp := kmsg.NewPtrDescribeLogDirsResponse()
	if err := c.session.authorizeCluster(acl.Describe); err != nil {
		resp.ErrorCode = code(err)
		return resp
	}
	closed := !b.ctl.Image().NodeState(b.opts.NodeID).AcceptsReplicas()
	index := map[*storage.Directory]int{}
	for i, status := range b.opts.Directories() {
		resp.Dirs = append(resp.Dirs, describeDir(status, closed))
		if status.Logs != nil {
			index[status.Logs] = i
		}
	}
	add := func(dir *storage.Directory, topic string, rp kmsg.DescribeLogDirsResponseDirTopicPartition) {
		if i, online := index[dir]; online {
			addReplica(&resp.Dirs[i], topic, rp)
		}
	}
	for _, p := range b.replicasHere(req.Topics) {
		log := p.LocalLog()
		if log == nil {
			continue // the replica's log is not open yet, or was lost
		}
		rp := kmsg.NewDescribeLogDirsResponseDirTopicPartition()
		rp.Partition, rp.Size = p.Index, log.Size()
		rp.OffsetLag = max(0, p.HighWatermark()-log.End())
		add(log.Directory(), p.Topic, rp)
		if to, copied := b.opts.Mover.Progress(log); to != nil {
			left := 1 - float64(copied)/float64(max(rp.Size, 1))
			rp.IsFuture, rp.Size, rp.OffsetLag = true, copied, int64(left*float64(log.End()-log.LocalStart()))
			add(to, p.Topic, rp)
		}
	}
	return resp
}

func describeDir(status logdirs.Status, closed bool) kmsg.DescribeLogDirsResponseDir {
	d := kmsg.NewDescribeLogDirsResponseDir()
	d.Dir, d.IsCordoned = status.Path, closed
	if status.Logs == nil {
		d.ErrorCode = codeKafkaStorageError
		return d
	}
	d.IsCordoned = closed || status.Logs.Cordoned() || status.Logs.MetadataOnly()
	switch total, free, err := status.Logs.Usage(); {
	case err != nil:
		d.ErrorCode = codeKafkaStorageError
	case total > 0:
		if status.Logs.Full() && free >= datadir.ReserveSize(total) {
			free = 0
		}
		d.TotalBytes, d.UsableBytes = int64(min(total, math.MaxInt64)), int64(min(free, math.MaxInt64))
	}
	return d
}

func addReplica(d *kmsg.DescribeLogDirsResponseDir, topic string, rp kmsg.DescribeLogDirsResponseDirTopicPartition) {
	if n := len(d.Topics); n == 0 || d.Topics[n-1].Topic != topic {
		t := kmsg.NewDescribeLogDirsResponseDirTopic()
		t.Topic = topic
		d.Topics = append(d.Topics, t)
	}
	t := &d.Topics[len(d.Topics)-1]
	t.Partitions = append(t.Partitions, rp)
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
