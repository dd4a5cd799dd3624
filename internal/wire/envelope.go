package wire

import (
	"time"

	"github.com/chronik-stream/chronik/internal/platform/problem"
	adminv1 "github.com/chronik-stream/chronik/proto/admin/v1"
)

// TagEnvelope is the tagged field of DescribeCluster that holds an adminv1.Request, and in the response an
// adminv1.Response. New status and operations use it instead of a tag each.
const TagEnvelope = 10_100

// OperationName returns the field name of a request's operation, or "" if this release does not know it.
func OperationName(req *adminv1.Request) string {
	m := req.ProtoReflect()
	if field := m.WhichOneof(m.Descriptor().Oneofs().ByName("operation")); field != nil {
		return string(field.Name())
	}
	return ""
}

// EncodeProblem converts a problem for the envelope.
func EncodeProblem(p problem.Problem) *adminv1.Problem {
	return &adminv1.Problem{
		Kind: string(p.Kind), Warning: p.Warning, Topic: p.Topic, Partition: p.Partition,
		Group: []byte(p.Group), Message: []byte(p.Message), Detail: []byte(p.Detail),
	}
}

// DecodeProblem is the inverse of EncodeProblem.
func DecodeProblem(p *adminv1.Problem) problem.Problem {
	return problem.Problem{
		Kind: problem.Kind(p.GetKind()), Warning: p.GetWarning(), Topic: p.GetTopic(), Partition: p.GetPartition(),
		Group: string(p.GetGroup()), Message: string(p.GetMessage()), Detail: string(p.GetDetail()),
	}
}

// OperationTimeout returns the timeout_ms of a request's operation, or 0 if it has none.
func OperationTimeout(req *adminv1.Request) time.Duration {
	m := req.ProtoReflect()
	field := m.WhichOneof(m.Descriptor().Oneofs().ByName("operation"))
	if field == nil {
		return 0
	}
	timed, ok := m.Get(field).Message().Interface().(interface{ GetTimeoutMs() int32 })
	if !ok {
		return 0
	}
	return time.Duration(max(timed.GetTimeoutMs(), 0)) * time.Millisecond
}
