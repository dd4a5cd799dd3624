package broker

import (
	"errors"
	"path/filepath"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/chronik-stream/chronik/internal/logdirs"
	"github.com/chronik-stream/chronik/internal/logdirs/moves"
	"github.com/chronik-stream/chronik/internal/metadata"
	"github.com/chronik-stream/chronik/internal/replica"
	"github.com/chronik-stream/chronik/internal/security/acl"
)

// AlterReplicaLogDirs (key 34), versions 1 and 2, at any broker, for its own replicas. It responds when the moves
// have durably started; DescribeLogDirs shows their progress. A request for the current directory cancels a move. A request
// for a replica that the broker does not have yet fails, but selects the directory in which that replica is created.
// As in Kafka, an offline or cordoned directory is rejected first.
//   - 1: throttling after the response (KIP-219).
//   - 2: flexible.
func (b *Broker) alterReplicaLogDirs(c *call, req *kmsg.AlterReplicaLogDirsRequest) kmsg.Response {
	resp := kmsg.NewPtrAlterReplicaLogDirsResponse()
	rejected := c.session.authorizeCluster(acl.Alter)
	dirs := b.opts.Directories()
	for _, d := range req.Dirs {
		at := slices.IndexFunc(dirs, func(s logdirs.Status) bool { return s.Path == filepath.Clean(d.Dir) })
		for _, t := range d.Topics {
			rt := kmsg.NewAlterReplicaLogDirsResponseTopic()
			rt.Topic = t.Topic
			for _, index := range t.Partitions {
				rp := kmsg.NewAlterReplicaLogDirsResponseTopicPartition()
				rp.Partition = index
				switch {
				case rejected != nil:
					rp.ErrorCode = code(rejected)
				case at < 0:
					rp.ErrorCode = codeLogDirNotFound
				default:
					rp.ErrorCode = b.moveReplica(t.Topic, index, dirs[at])
				}
				rt.Partitions = append(rt.Partitions, rp)
			}
			resp.Topics = append(resp.Topics, rt)
		}
	}
	if rejected == nil {
		b.opts.Mover.FlushPins(c.ctx)
	}
	return resp
}

// moveReplica starts a move, and returns its error code.
func (b *Broker) moveReplica(topic string, index int32, to logdirs.Status) int16 {
	if to.Logs == nil {
		return codeKafkaStorageError
	}
	if _, _, err := to.Logs.Usage(); err != nil {
		return codeKafkaStorageError
	}
	p, missing := b.opts.Replicas.ByName([]byte(topic), index)
	future := missing != nil || p.LocalLog() == nil && !p.Offline()
	if !future && p.Offline() {
		return codeKafkaStorageError
	}
	if (future || p.LocalLog().Directory() != to.Logs) && (to.Logs.Cordoned() || to.Logs.MetadataOnly()) {
		return metadata.CodeInvalidReplicaAssignment
	}
	if future && validTopicName(topic) {
		b.opts.Mover.Prefer(topic, index, to.Logs)
	}
	switch {
	case errors.Is(missing, replica.ErrUnknownPartition):
		return code(missing)
	case future:
		return codeReplicaNotAvailable // clients retry, since a reassignment may be adding the replica
	}
	err := b.opts.Mover.Request(p, to.Logs)
	if errors.Is(err, moves.ErrBusy) {
		return codeReplicaNotAvailable
	}
	return code(err)
}
