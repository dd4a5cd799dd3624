package broker

import (
	"path/filepath"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/chronik-stream/chronik/internal/security/acl"
)

// AlterReplicaLogDirs (key 34), versions 1 and 2, at any broker about itself: says of each replica whether it is in the directory that is named for it.
// There is one directory, so that nothing ever moves. kafka-reassign-partitions asks when it is given a file that it has printed itself.
//
//   - 1: throttled after the answer (KIP-219).
//   - 2: flexible.
func (b *Broker) alterReplicaLogDirs(c *call, req *kmsg.AlterReplicaLogDirsRequest) kmsg.Response {
	resp := kmsg.NewPtrAlterReplicaLogDirsResponse()
	refused := c.session.authorizeCluster(acl.Alter)
	_, _, failed := b.o.Replicas.Directory().Usage()
	for _, d := range req.Dirs {
		for _, t := range d.Topics {
			rt := kmsg.NewAlterReplicaLogDirsResponseTopic()
			rt.Topic = t.Topic
			for _, index := range t.Partitions {
				rp := kmsg.NewAlterReplicaLogDirsResponseTopicPartition()
				p, missing := b.o.Replicas.ByName([]byte(t.Topic), index)
				switch rp.Partition = index; {
				case refused != nil:
					rp.ErrorCode = code(refused)
				case filepath.Clean(d.Dir) != b.logDir():
					rp.ErrorCode = codeLogDirNotFound
				case missing != nil || p.LocalLog() == nil && !p.Offline():
					rp.ErrorCode = codeReplicaNotAvailable // clients ask again: it may be on its way here
				case failed != nil || p.Offline():
					rp.ErrorCode = codeKafkaStorageError
				}
				rt.Partitions = append(rt.Partitions, rp)
			}
			resp.Topics = append(resp.Topics, rt)
		}
	}
	return resp
}
