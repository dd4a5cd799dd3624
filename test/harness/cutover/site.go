package cutover

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/chronik-stream/chronik/internal/client"
	adminv1 "github.com/chronik-stream/chronik/proto/admin/v1"
	clusterv1 "github.com/chronik-stream/chronik/proto/cluster/v1"
)

// The topics.
const (
	plain     = "plain"
	trimmed   = "trimmed"
	compacted = "compacted"
)

type partition struct {
	topic string
	index int32
}

func (p partition) String() string { return fmt.Sprintf("%s-%d", p.topic, p.index) }

var partitions = []partition{{plain, 0}, {plain, 1}, {trimmed, 0}, {compacted, 0}}

// Topics returns the topics whose replicas have the same segments.
func Topics() []string { return []string{plain} }

// Site is a cluster with the brokers 1 to 3, and with min.insync.replicas=2.
type Site struct {
	// Name is also the name of the other cluster's mirror, for which its nodes need a source file.
	Name   string
	Client func(...kgo.Opt) *kgo.Client

	k *kgo.Client
}

// violationError is a broken guarantee. Any other error may be a result of the faults, and is retried.
type violationError struct{ error }

func violation(format string, args ...any) error { return violationError{fmt.Errorf(format, args...)} }

// until repeats attempt until it succeeds or finds a violation. When ctx ends, it returns the last error.
func until(ctx context.Context, attempt func(context.Context) error) error {
	for last := error(nil); ; {
		bounded, cancel := context.WithTimeout(ctx, 3*time.Second)
		err := attempt(bounded)
		cancel()
		if err == nil || errors.As(err, new(violationError)) {
			return err
		}
		if last == nil || ctx.Err() == nil {
			last = err
		}
		if !pause(ctx, 200*time.Millisecond) {
			return fmt.Errorf("timed out: %w", last)
		}
	}
}

// pause returns false if ctx has ended.
func pause(ctx context.Context, d time.Duration) bool {
	select {
	case <-ctx.Done():
	case <-time.After(d):
	}
	return ctx.Err() == nil
}

func (s *Site) createTopics(ctx context.Context) error {
	for _, t := range []struct {
		name       string
		partitions int32
		configs    map[string]*string
	}{
		{plain, 2, nil},
		{trimmed, 1, map[string]*string{"segment.ms": new("2000")}},
		{compacted, 1, map[string]*string{"cleanup.policy": new("compact"), "segment.ms": new("1000"), "min.cleanable.dirty.ratio": new("0")}},
	} {
		if _, err := kadm.NewClient(s.k).CreateTopic(ctx, t.partitions, 3, t.configs, t.name); err != nil && !errors.Is(err, kerr.TopicAlreadyExists) {
			return err
		}
	}
	return nil
}

// mirror is the mirror of one site at the other.
type mirror struct{ source, target *Site }

// describe returns the state of every partition. A stopped topic is a violation, because no fault loses records.
func (m mirror) describe(ctx context.Context) (map[partition]*clusterv1.MirrorPartition, error) {
	resp, err := client.Call(ctx, m.target.k, &adminv1.Request{Operation: &adminv1.Request_DescribeMirrors{
		DescribeMirrors: &adminv1.DescribeMirrorsRequest{Mirror: m.source.Name},
	}})
	if err != nil {
		return nil, err
	}
	states := map[partition]*clusterv1.MirrorPartition{}
	for _, described := range resp.GetDescribeMirrors().GetMirrors() {
		for _, t := range described.GetTopics() {
			if t.GetOrigin().GetState() == clusterv1.MirrorState_MIRROR_STATE_STOPPED {
				return nil, violation("topic %s has stopped: %s", t.GetName(), t.GetOrigin().GetReason())
			}
			for i, p := range t.GetPartitions() {
				states[partition{t.GetName(), int32(i)}] = p.GetState()
			}
		}
	}
	if len(states) != len(partitions) {
		return nil, fmt.Errorf("the mirror has %d partitions: %v", len(states), resp)
	}
	return states, nil
}

// caughtUp reports whether all partitions are known to have finished their first copy.
func (m mirror) caughtUp(ctx context.Context) bool {
	ctx, cancel := context.WithTimeout(ctx, time.Second)
	defer cancel()
	states, err := m.describe(ctx)
	for _, state := range states {
		if state.GetProgress().GetSyncedMs() == 0 {
			return false
		}
	}
	return err == nil
}

// reach sends a request until all partitions are in a phase, and returns their states.
func (m mirror) reach(ctx context.Context, phase clusterv1.MirrorPhase, req *adminv1.Request) (map[partition]*clusterv1.MirrorPartition, error) {
	var states map[partition]*clusterv1.MirrorPartition
	accepted := false
	err := until(ctx, func(ctx context.Context) (err error) {
		var rejection error // it may be that of a retry whose first attempt has succeeded
		if !accepted {
			_, rejection = client.Call(ctx, m.target.k, req)
			accepted = rejection == nil
		}
		if states, err = m.describe(ctx); err != nil {
			return errors.Join(rejection, err)
		}
		for p, state := range states {
			if state.GetPhase() != phase {
				return errors.Join(rejection, fmt.Errorf("%v is %v", p, state))
			}
		}
		return nil
	})
	return states, err
}

func (m mirror) create(ctx context.Context) error {
	_, err := m.reach(ctx, clusterv1.MirrorPhase_MIRROR_PHASE_COPYING, &adminv1.Request{Operation: &adminv1.Request_CreateMirror{
		CreateMirror: &adminv1.CreateMirrorRequest{
			Mirror: &clusterv1.Mirror{Name: m.source.Name, Topics: []string{".*"}, Groups: []string{".*"}}, ProducersRestarted: true,
		},
	}})
	return err
}

// cutOver returns the end of the mirrored records in each partition, and the sum of their aborted transactions.
func (m mirror) cutOver(ctx context.Context, action clusterv1.ChangeMirror_Action) (points map[partition]int64, aborts int, _ error) {
	states, err := m.reach(ctx, clusterv1.MirrorPhase_MIRROR_PHASE_OPEN, &adminv1.Request{Operation: &adminv1.Request_ChangeMirror{
		ChangeMirror: &adminv1.ChangeMirrorRequest{Mirror: m.source.Name, Action: action},
	}})
	points = map[partition]int64{}
	for p, state := range states {
		points[p] = state.GetPoint().GetOffset()
		aborts += int(state.GetAbortedCount())
	}
	return points, aborts, err
}

// reverse turns the target, which was the source, into the mirror.
func (m mirror) reverse(ctx context.Context) error {
	_, err := m.reach(ctx, clusterv1.MirrorPhase_MIRROR_PHASE_COPYING, &adminv1.Request{Operation: &adminv1.Request_ReverseMirror{
		ReverseMirror: &adminv1.ReverseMirrorRequest{Mirror: &clusterv1.Mirror{Name: m.source.Name}, Accept: true},
	}})
	return err
}

// committedOffset returns a group's offset in the first partition, or -1.
func (s *Site) committedOffset(ctx context.Context, group string) (kadm.Offset, error) {
	offsets, err := kadm.NewClient(s.k).FetchOffsets(ctx, group)
	if o, ok := offsets.Lookup(partitions[0].topic, partitions[0].index); ok {
		return o.Offset, errors.Join(err, o.Err)
	}
	return kadm.Offset{At: -1}, err
}

// noOpenTransaction returns an error while a coordinator has an unfinished transaction.
func (s *Site) noOpenTransaction(ctx context.Context) error {
	open, err := kadm.NewClient(s.k).ListTransactions(ctx, nil, []string{"Ongoing", "PrepareCommit", "PrepareAbort"})
	if err == nil && len(open) > 0 {
		err = fmt.Errorf("the coordinators of %s have open transactions: %+v", s.Name, open.Sorted())
	}
	return err
}
