package broker

import (
	"path/filepath"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/chronik-stream/chronik/internal/security/acl"
)

// AlterReplicaLogDirs (key 34), versions 1 and 2, at any broker, for its own replicas. A broker has one log
// directory, so nothing ever moves: the response only confirms that each replica is in the requested directory.
// kafka-reassign-partitions sends this request when its input is a plan that it printed itself.
//   - 1: throttling after the response (KIP-219).
//   - 2: flexible.
func (b *Broker) alterReplicaLogDirs(c *call, req *kmsg.AlterReplicaLogDirsRequest) kmsg.Response {
	resp := kmsg.NewPtrAlterReplicaLogDirsResponse()
	rejected := c.session.authorizeCluster(acl.Alter)
	_, _, failed := b.opts.Replicas.Directory().Usage()
	for _, d := range req.Dirs {
		for _, t := range d.Topics {
			rt := kmsg.NewAlterReplicaLogDirsResponseTopic()
			rt.Topic = t.Topic
			for _, index := range t.Partitions {
				rp := kmsg.NewAlterReplicaLogDirsResponseTopicPartition()
				p, missing := b.opts.Replicas.ByName([]byte(t.Topic), index)
				rp.Partition = index
				switch {
				case rejected != nil:
					rp.ErrorCode = code(rejected)
				case filepath.Clean(d.Dir) != b.logDir():
					rp.ErrorCode = codeLogDirNotFound
				case missing != nil || p.LocalLog() == nil && !p.Offline():
					rp.ErrorCode = codeReplicaNotAvailable // clients retry, since a reassignment may be adding the replica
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
