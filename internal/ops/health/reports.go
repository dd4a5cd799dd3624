package health

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/chronik-stream/chronik/internal/ops"
	"github.com/chronik-stream/chronik/internal/problem"
	"github.com/chronik-stream/chronik/internal/wire"
	adminv1 "github.com/chronik-stream/chronik/proto/admin/v1"
)

// fencedTimeout bounds the wait for a fenced node. A node that is starting accepts connections and does not respond.
const fencedTimeout = 500 * time.Millisecond

// report is what only one node knows.
type report struct {
	lostPeers []int32
	problems  []problem.Problem // Kafka, and Chronik up to 0.3.0, send none
}

// collectReports requests the report of every reachable node.
func (s *Status) collectReports(ctx context.Context, cl *kgo.Client, patience time.Duration) {
	reports, errs := make([]report, len(s.Nodes)), make([]error, len(s.Nodes))
	var all sync.WaitGroup
	for i, n := range s.Nodes {
		if n.reachable() {
			all.Go(func() { reports[i], errs[i] = requestReport(ctx, cl, n, patience) })
		}
	}
	all.Wait()
	lost := make([][]int32, len(s.Nodes))
	for i, n := range s.Nodes {
		if errs[i] != nil && !n.Fenced {
			s.Problems = append(s.Problems, fmt.Sprintf("node %d did not report its health: %s", n.ID, ops.ErrorText(errs[i], "")))
		}
		lost[i], s.reported = reports[i].lostPeers, append(s.reported, reports[i].problems...)
	}
	s.BrokenLinks = brokenLinks(s.Nodes, lost)
}

func (n Node) reachable() bool { return n.Addr != "-" && n.Unreached == "" }

func requestReport(ctx context.Context, cl *kgo.Client, n Node, patience time.Duration) (report, error) {
	request := cl.Broker(int(n.ID)).RetriableRequest
	if n.Fenced { // the client's metadata omits it
		direct, err := kgo.NewClient(slices.Concat(cl.Opts(), []kgo.Opt{kgo.SeedBrokers(n.Addr)})...)
		if err != nil {
			return report{}, err
		}
		defer direct.Close()
		request, patience = direct.SeedBrokers()[0].Request, fencedTimeout
	}
	ctx, cancel := context.WithTimeout(ctx, patience)
	defer cancel()
	req := kmsg.NewPtrDescribeClusterRequest()
	req.UnknownTags.Set(wire.TagBrokenLinks, []byte{})
	list := &adminv1.Request{Operation: &adminv1.Request_ListProblems{ListProblems: &adminv1.ListProblemsRequest{}}}
	if err := wire.SetMessage(&req.UnknownTags, wire.TagEnvelope, list); err != nil {
		return report{}, err
	}
	resp, err := request(ctx, req)
	if err != nil {
		return report{}, err
	}
	return decodeReport(resp.(*kmsg.DescribeClusterResponse))
}

func decodeReport(resp *kmsg.DescribeClusterResponse) (report, error) {
	envelope := &adminv1.Response{}
	_, err := wire.Message(&resp.UnknownTags, wire.TagEnvelope, envelope)
	err = cmp.Or(ops.KafkaError(resp.ErrorCode, resp.ErrorMessage), err, ops.KafkaError(int16(envelope.GetErrorCode()), &envelope.ErrorMessage))
	if err != nil {
		return report{}, err
	}
	ids, _ := wire.Tag(&resp.UnknownTags, wire.TagBrokenLinks)
	r := report{lostPeers: wire.NodeIDs(ids)}
	for _, p := range envelope.GetListProblems().GetProblems() {
		r.problems = append(r.problems, wire.DecodeProblem(p))
	}
	return r, nil
}

// judgeReports adds the problems that single nodes have detected.
func (s *Status) judgeReports() {
	slices.SortStableFunc(s.reported, func(a, b problem.Problem) int {
		return cmp.Or(cmp.Compare(a.Kind, b.Kind), compareTopics(a.Topic, b.Topic), cmp.Compare(a.Partition, b.Partition))
	})
	failures, warnings := problem.Summarize(slices.Concat(s.linkProblems(), s.overdueProblems(), s.stuckQueueProblems(), s.reported))
	s.Problems, s.Warnings = append(s.Problems, failures...), append(s.Warnings, warnings...)
}
