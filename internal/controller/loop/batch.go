package loop

import (
	"errors"

	"google.golang.org/protobuf/proto"

	"github.com/chronik-stream/chronik/internal/controller"
	"github.com/chronik-stream/chronik/internal/metadata"
	"github.com/chronik-stream/chronik/internal/quota"
	clusterv1 "github.com/chronik-stream/chronik/proto/cluster/v1"
	metadatav1 "github.com/chronik-stream/chronik/proto/metadata/v1"
)

const (
	// batchCommands bounds the number of commands in one entry.
	batchCommands = 4096
	// clientBytes bounds the records of client commands in one entry, unless they come from a single command. A
	// large entry takes tens of milliseconds, which is acceptable only for a failover.
	clientBytes = 128 << 10
)

// batch is the content of one entry.
type batch struct {
	jobs    []decided
	records []*metadatav1.Record
	bytes   int
	clients int // the part of bytes that comes from client commands
	// registered are the brokers that the batch registers. Their epoch is the entry's index,
	// which is not known before the entry is stored.
	registered map[int32]bool
}

// decided is a job with its response, which becomes valid when the entry is applied.
type decided struct {
	*job
	response *clusterv1.Answer
	records  int
}

// gather decides queued commands, most urgent first, until one entry is full. A command that did not fit into
// the previous entry goes before all others, because it could otherwise starve.
func (l *Loop) gather(lead *leadership) *batch {
	b := &batch{}
	draft := metadata.NewDraft(lead.log.Image())
	env := l.env()
	env.Absent = l.absent(draft.Image())
	if j := l.queue.popPostponed(); j != nil {
		l.decide(lead, b, draft, env, j) // always fits, because the batch is empty
	}
	for c := range controller.Classes {
		l.metrics.queueDepth.WithLabelValues(c.String()).Set(float64(l.queue.depth(c)))
		for len(b.jobs) < batchCommands {
			j := l.queue.pop(c)
			if j == nil {
				break
			}
			if !b.admits(j.cmd) {
				l.queue.pushFront(j)
				return b
			}
			if !l.decide(lead, b, draft, env, j) {
				l.queue.postpone(j)
				return b
			}
		}
	}
	return b
}

// decide adds a job to a batch. It returns false if the job's records do not fit. The job must then be decided
// again for the next entry, on a newer image.
func (l *Loop) decide(lead *leadership, b *batch, draft *metadata.Draft, env controller.Env, j *job) bool {
	if node, ok := entering(j.cmd); ok && !lead.log.IsMember(node) {
		// Membership changes only between entries (see Exclusive), so this check cannot race with a removal.
		b.add(j, nil, 0, &clusterv1.Answer{Code: int32(metadata.CodeBrokerIDNotRegistered), Message: "this node was removed from the cluster"})
		return true
	}
	l.sessions.fillSessionAlive(j.cmd)
	client := l.opts.Quotas.Client(nil, j.cmd.GetClient().GetUser(), j.cmd.GetClient().GetClientId())
	env.Mutations = mutations(client, j.cmd)
	records, response := controller.Decide(draft.Image(), j.cmd, env)
	if l.logEnds.hold(j) {
		return true
	}
	size := metadata.RecordsSize(records)
	if !b.fits(j.class, size, l.opts.Env.Limits.EntryBytes) {
		return false
	}
	if m := env.Mutations; m != nil && response.GetCode() == 0 {
		client.Charge(quota.Mutation, float64(m.Done))
	}
	draft.Apply(records)
	b.add(j, records, size, response)
	return true
}

// entering returns the node that a command registers or unfences. ok is false for any other command.
func entering(cmd *clusterv1.Command) (node int32, ok bool) {
	if c := cmd.GetRegisterBroker(); c != nil {
		return c.GetRequest().GetNodeId(), true
	}
	return cmd.GetUnfenceBroker().GetBrokerId(), cmd.GetUnfenceBroker() != nil
}

// fits reports whether an entry of at most limit bytes has room for the records of one more job. The first job's
// records always fit, because no decision exceeds the limit.
func (b *batch) fits(c controller.Class, size, limit int) bool {
	return len(b.records) == 0 || size == 0 || b.bytes+size <= limit && (c != controller.ClassClient || b.clients+size <= clientBytes)
}

// mutations returns the client's partition mutation quota, or nil if the command has no client or the client has
// no quota.
func mutations(client *quota.Client, cmd *clusterv1.Command) *controller.Mutations {
	left, rate, limited := client.Left(quota.Mutation)
	if !limited || cmd.GetClient() == nil {
		return nil
	}
	return &controller.Mutations{Left: left, Rate: rate, Strict: cmd.GetStrictQuota()}
}

// admits reports whether cmd may be decided in the batch. After a registration, only
// registrations of other brokers may follow: the draft has no epoch for the new broker yet,
// and a command that copies the epoch must not see that.
func (b *batch) admits(cmd *clusterv1.Command) bool {
	if len(b.registered) == 0 {
		return true
	}
	r, ok := cmd.Kind.(*clusterv1.Command_RegisterBroker)
	return ok && !b.registered[r.RegisterBroker.GetRequest().GetNodeId()]
}

func (b *batch) add(j *job, records []*metadatav1.Record, size int, response *clusterv1.Answer) {
	b.jobs = append(b.jobs, decided{j, response, len(records)})
	b.records = append(b.records, records...)
	b.bytes += size
	if j.class == controller.ClassClient {
		b.clients += size
	}
	if r, ok := j.cmd.Kind.(*clusterv1.Command_RegisterBroker); ok && len(records) > 0 {
		if b.registered == nil {
			b.registered = make(map[int32]bool)
		}
		b.registered[r.RegisterBroker.GetRequest().GetNodeId()] = true
	}
}

// respond finishes the jobs of a batch. img must include the records of the batch.
func (l *Loop) respond(b *batch, img *metadata.Image, err error) {
	if len(b.jobs) > 0 {
		l.metrics.entryCommands.Observe(float64(len(b.jobs)))
	}
	var rejection *metadata.Error
	for _, d := range b.jobs {
		switch {
		case errors.As(err, &rejection):
			l.queue.finish(d.job, &clusterv1.Answer{Code: int32(rejection.Code), Message: rejection.Message}, nil)
			continue
		case err != nil:
			l.queue.finish(d.job, nil, err)
			continue
		}
		if d.response.GetMore() && d.records > 0 {
			l.queue.pushFront(d.job) // the next entry gets the rest of its records
			continue
		}
		l.queue.finish(d.job, withIndex(d.response, img.Index()), nil)
	}
}

// withIndex fills in the fields of a response that depend on the entry's index.
func withIndex(a *clusterv1.Answer, index uint64) *clusterv1.Answer {
	if a.GetIndex() == 0 {
		a.Index = index
	}
	if r := a.GetRegisterBroker(); r != nil && r.GetBrokerEpoch() == 0 {
		r = proto.Clone(r).(*clusterv1.RegisterBrokerAnswer)
		r.BrokerEpoch = int64(a.GetIndex())
		a.Kind = &clusterv1.Answer_RegisterBroker{RegisterBroker: r}
	}
	return a
}
