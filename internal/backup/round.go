package backup

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"slices"

	"github.com/chronik-stream/chronik/internal/backup/point"
	"github.com/chronik-stream/chronik/internal/metadata"
	backupv1 "github.com/chronik-stream/chronik/proto/backup/v1"
)

var errFenced = errors.New("it was fenced")

// assignment is a task, and the chain that it extends.
type assignment struct {
	partition
	log   *entry
	chain *point.Chain
	task  *backupv1.Task
}

func assign(p partition, l *entry, chain *point.Chain, floor int64) assignment {
	position := chain.Position
	// Offsets and epochs do not reveal that a failback has replaced records, or has recopied a log without its tombstones.
	if position.PurgedEpoch < p.Mirror().GetTruncatedEpoch() {
		position = point.Position{}
	}
	return assignment{p, l, chain, &backupv1.Task{
		TopicId: p.id.Topic[:], Index: p.Index, LeaderEpoch: p.LeaderEpoch, Position: position.Message(), Floor: floor,
	}}
}

// round is the outcome of one upload call to each leader.
type round struct {
	failures
	brokers map[int32]error // whose call has failed
	backlog int64
	// unfinished means that another round would upload more.
	unfinished bool
}

// catchUp uploads a part of the large backlogs, and optionally of the rewrites. Partitions that keep a backlog count
// as failed.
func (c *coordinator) catchUp(ctx context.Context, img *metadata.Image, withRewrites bool) round {
	var r round
	var work []assignment
	c.catalog.follow(img)
	for p := range partitions(img) {
		if c.excluded(p.topic) {
			continue
		}
		if err := p.unavailable(); err != nil {
			r.add(p, err)
			continue
		}
		l := c.catalog.logs[p.id]
		a, rewrites := l.assignRewrite(p)
		if !withRewrites || !rewrites {
			a = assign(p, l, l.current(), p.Tier().End)
		}
		work = append(work, a)
	}
	c.run(ctx, work, &r)
	c.backlog = r.backlog
	return r
}

// uploadCut uploads the records up to a cut, and removes the partitions from it for which that fails.
func (c *coordinator) uploadCut(ctx context.Context, cut *cut) {
	r := round{failures: cut.failures}
	var work []assignment
	c.catalog.follow(cut.img)
	for p := range partitions(cut.img) {
		if h, l := cut.held[p.id], c.catalog.logs[p.id]; h != nil && !c.excluded(p.topic) {
			a := assign(p, l, l.current(), cut.log(p, false).Floor())
			a.task.Cut = h
			work = append(work, a)
		}
	}
	c.run(ctx, work, &r)
	cut.failures = r.failures
	for id := range r.partitions {
		delete(cut.held, id)
	}
}

func (c *coordinator) excluded(t *metadata.Topic) bool {
	return t.Configs["backup.exclude"] != "" && c.o.Resolve(t.Configs).BackupExclude
}

// run sends the tasks to the leaders, and adds the results to the catalog.
func (c *coordinator) run(ctx context.Context, work []assignment, r *round) {
	byLeader := map[int32][]assignment{}
	for _, a := range work {
		byLeader[a.Leader] = append(byLeader[a.Leader], a)
	}
	brokers := slices.Sorted(maps.Keys(byLeader))
	var responses map[int32]*backupv1.UploadResponse
	responses, r.brokers = callAll(ctx, 0, brokers, func(ctx context.Context, broker int32) (*backupv1.UploadResponse, error) {
		return c.callUpload(ctx, broker, byLeader[broker])
	})
	for _, broker := range brokers {
		for i, a := range byLeader[broker] {
			if err := r.brokers[broker]; err != nil {
				r.add(a.partition, err)
				continue
			}
			result := responses[broker].GetResults()[i]
			if result.GetError() != "" {
				r.add(a.partition, errors.New(result.GetError()))
				continue
			}
			if a.task.GetUntil() != 0 {
				c.catalog.replaceHead(a.log, result)
			} else {
				c.catalog.extend(a.log, a.chain, result)
			}
			c.auditor.reportLoss(a.id, result.GetTieredLoss())
			r.unfinished = r.unfinished || result.GetBacklog() > 0
			if result.GetBacklog() > 0 && !a.task.GetRewrite() {
				r.backlog += result.GetBacklog()
				r.add(a.partition, errBacklog)
			}
		}
	}
}

// callUpload has no timeout, because the duration depends on the copy quota. The broker limits its store requests.
func (c *coordinator) callUpload(ctx context.Context, broker int32, work []assignment) (*backupv1.UploadResponse, error) {
	ctx, stop := while(ctx, func() error {
		if b := c.o.Cluster.Image().Broker(broker); b == nil || b.Fenced {
			return errFenced
		}
		return nil
	})
	defer stop()
	req := &backupv1.UploadRequest{Sequence: c.catalog.next}
	for _, a := range work {
		a.task.CheckTiered = c.auditor.faults[a.id] != nil
		req.Tasks = append(req.Tasks, a.task)
	}
	resp, err := c.client(broker).Upload(ctx, req)
	if err != nil {
		return nil, cmp.Or(context.Cause(ctx), err)
	}
	if len(resp.GetResults()) != len(work) {
		return nil, errors.New("the response lacks results")
	}
	return resp, nil
}
