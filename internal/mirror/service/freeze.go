package service

import (
	"context"
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"golang.org/x/sync/errgroup"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	"github.com/chronik-stream/chronik/internal/metadata"
	adminv1 "github.com/chronik-stream/chronik/proto/admin/v1"
	clusterv1 "github.com/chronik-stream/chronik/proto/cluster/v1"
	mirrorv1 "github.com/chronik-stream/chronik/proto/mirror/v1"
)

// A reversal must discard no record that arrives after the operator has saved its topics. The leaders therefore reject
// producers from the last comparison of their log ends on, and the controller rejects the reversal if a leader has changed.

const (
	// freezeMargin covers a command that commits after its request has timed out.
	freezeMargin = 10 * time.Second
	thawTimeout  = 2 * time.Second
)

// savedLogs are the saved partitions of one leader.
type savedLogs struct {
	partitions []*mirrorv1.EpochEndsRequest_Partition
	names      []string
	ends       []int64
}

// Freeze suspends the writes to the saved topics that some commands reverse, and binds those commands to the current leaders. It
// fails if a log has grown since it was saved. The caller runs thaw if it does not submit the commands. ctx must have a deadline.
func (s *Service) Freeze(ctx context.Context, saved []*adminv1.SavedTopic, commands []*clusterv1.Command) (thaw func(), _ error) {
	byLeader, err := bindToLeaders(s.o.Cluster.Image(), saved, commands)
	if err != nil {
		return nil, err
	}
	thaw = func() {
		ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), thawTimeout)
		defer cancel()
		_ = s.freezeAll(ctx, byLeader, 0) // the freeze also expires
	}
	deadline, _ := ctx.Deadline()
	if err := s.freezeAll(ctx, byLeader, time.Until(deadline)+freezeMargin); err != nil {
		thaw()
		return nil, err
	}
	return thaw, nil
}

// bindToLeaders adds the leader epochs to the commands that reverse a saved topic, and returns those partitions by leader.
func bindToLeaders(img *metadata.Image, saved []*adminv1.SavedTopic, commands []*clusterv1.Command) (map[int32]*savedLogs, error) {
	ends, byLeader := map[string][]int64{}, map[int32]*savedLogs{}
	for _, t := range saved {
		ends[t.GetName()] = t.GetLogEnds()
	}
	for _, command := range commands {
		r := command.GetReverseMirrorTopic()
		if r == nil {
			continue
		}
		t := img.TopicByID(metadata.ID(r.GetTopicId()))
		if t == nil || ends[t.Name] == nil {
			continue
		}
		if len(t.Partitions) != len(ends[t.Name]) {
			return nil, notDiscarded("topic %s got more partitions during the save; repeat the command", t.Name)
		}
		for _, p := range t.Partitions {
			name := fmt.Sprintf("%s-%d", t.Name, p.Index)
			if p.Leader == metadata.NoLeader {
				return nil, notDiscarded("%s has no leader; start its replicas, and repeat the command", name)
			}
			if byLeader[p.Leader] == nil {
				byLeader[p.Leader] = &savedLogs{}
			}
			l := byLeader[p.Leader]
			l.partitions = append(l.partitions, &mirrorv1.EpochEndsRequest_Partition{TopicId: t.ID[:], Index: p.Index, LeaderEpoch: p.LeaderEpoch})
			l.names, l.ends = append(l.names, name), append(l.ends, ends[t.Name][p.Index])
			r.LeaderEpochs = append(r.LeaderEpochs, p.LeaderEpoch)
		}
	}
	return byLeader, nil
}

func (s *Service) freezeAll(ctx context.Context, byLeader map[int32]*savedLogs, d time.Duration) error {
	var calls errgroup.Group
	for node, l := range byLeader {
		calls.Go(func() error {
			resp, err := s.o.Freeze(ctx, node, &mirrorv1.FreezeRequest{Partitions: l.partitions, DurationMs: d.Milliseconds()})
			switch {
			case status.Code(err) == codes.Unimplemented: // release 0.4.0 has only the command's own check
				return nil
			case err != nil:
				return notDiscarded("node %d cannot suspend the writes: %v; check 'chronik-server cluster status', and repeat the command", node, err)
			}
			return l.compare(resp.GetLogEnds())
		})
	}
	return calls.Wait()
}

func (l *savedLogs) compare(ends []int64) error {
	for i, saved := range l.ends {
		if i >= len(ends) || ends[i] != saved {
			return notDiscarded("%s received records or transaction markers during the save; stop any producers, and repeat the command", l.names[i])
		}
	}
	return nil
}

// notDiscarded has the code from which the command knows that no topic was truncated.
func notDiscarded(format string, args ...any) error {
	return metadata.Errorf(kerr.OperationNotAttempted.Code, "nothing was discarded, because "+format, args...)
}
