package broker

import (
	"context"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/chronik-stream/chronik/internal/replica"
	"github.com/chronik-stream/chronik/internal/wire"
)

const (
	// remoteSearches is how many partitions of one request wait for the object store concurrently.
	remoteSearches = 16
	// backlogAgeWait is how long "group describe" waits for the object store before it shows the age of a
	// group's backlog as unknown.
	backlogAgeWait = 2 * time.Second
)

// offsetSearches looks up the partitions of one ListOffsets request. Those that may need the object store run last, and
// concurrently, within the request's timeout (KIP-1075).
type offsetSearches struct {
	broker *Broker
	call   *call
	req    *kmsg.ListOffsetsRequest
	began  time.Time
	remote []func(context.Context)

	unreadable, overdue bool // the request has wire.TagUnreadable and wire.TagOverdueTransaction, respectively
}

func (b *Broker) newSearches(c *call, req *kmsg.ListOffsetsRequest) *offsetSearches {
	s := &offsetSearches{broker: b, call: c, req: req, began: time.Now()}
	_, s.unreadable = wire.Tag(&req.UnknownTags, wire.TagUnreadable)
	_, s.overdue = wire.Tag(&req.UnknownTags, wire.TagOverdueTransaction)
	return s
}

// start runs or queues the search for one partition. r is filled in by the time that wait returns.
func (s *offsetSearches) start(p *replica.Partition, q *kmsg.ListOffsetsRequestTopicPartition, r *kmsg.ListOffsetsResponseTopicPartition) {
	_, age := wire.BacklogAgeTag(&q.UnknownTags)
	if (age || q.Timestamp >= 0 || q.Timestamp == maxTimestamp) && p.HasRemote() {
		s.remote = append(s.remote, func(ctx context.Context) { s.search(ctx, p, q, r) })
	} else {
		s.search(s.call.ctx, p, q, r)
	}
}

func (s *offsetSearches) wait() {
	if len(s.remote) == 0 {
		return
	}
	defer s.call.awaited(time.Now())
	timeout := s.broker.opts.Configs.Config().Tiering.ListOffsetsTimeout
	if s.call.version >= 10 && s.req.TimeoutMillis > 0 {
		timeout = time.Duration(s.req.TimeoutMillis) * time.Millisecond
	}
	ctx, cancel := context.WithDeadline(s.call.ctx, s.began.Add(timeout))
	defer cancel()
	var wg sync.WaitGroup
	slots := make(chan struct{}, remoteSearches)
	for _, search := range s.remote {
		slots <- struct{}{}
		wg.Go(func() {
			search(ctx)
			<-slots
		})
	}
	wg.Wait()
}

func (s *offsetSearches) search(ctx context.Context, p *replica.Partition, q *kmsg.ListOffsetsRequestTopicPartition, r *kmsg.ListOffsetsResponseTopicPartition) {
	if err := offsetFor(ctx, p, q.Timestamp, s.req.IsolationLevel == 1, r); err != nil {
		*r = noOffset(q.Partition, code(err))
		if r.ErrorCode == codeOffsetNotAvailable && s.call.version < 5 {
			r.ErrorCode = codeLeaderNotAvailable
		}
		return
	}
	if s.unreadable {
		if why := p.Unreadable(); why != nil {
			r.UnknownTags.Set(wire.TagUnreadable, []byte(*message(why)))
		}
	}
	if s.overdue {
		if t, ok := p.OverdueTransaction(); ok {
			r.UnknownTags.Set(wire.TagOverdueTransaction, wire.AppendOverdueTransaction(nil, t.First, t.Age))
		}
	}
	if committed, ok := wire.BacklogAgeTag(&q.UnknownTags); ok {
		ctx, cancel := context.WithDeadline(ctx, s.began.Add(backlogAgeWait))
		defer cancel()
		wire.SetBacklogAgeTag(&r.UnknownTags, p.BacklogAge(ctx, committed, s.broker.opts.Clock.NowMillis()))
	}
}
