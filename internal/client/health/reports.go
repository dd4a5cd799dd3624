package health

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/chronik-stream/chronik/internal/client"
	"github.com/chronik-stream/chronik/internal/platform/problem"
	"github.com/chronik-stream/chronik/internal/wire"
	adminv1 "github.com/chronik-stream/chronik/proto/admin/v1"
)

// fencedTimeout bounds the wait for a fenced node. A node that is starting accepts connections and does not respond.
const fencedTimeout = 500 * time.Millisecond

// report is what only one node knows.
type report struct {
	lostPeers []int32
	unclean   []string
	recovered bool                      // from quorum loss
	problems  []problem.Problem         // Kafka, and Chronik up to 0.3.0, send none
	settings  map[string]string         // those that must be equal on all brokers
	logs      *kmsg.ListOffsetsResponse // nil if the node leads nothing
}

// collectReports requests the report of every reachable node. source relays the reports of nodes that have no
// address for clients, such as dedicated controllers.
func (s *Status) collectReports(ctx context.Context, cl *kgo.Client, source *kgo.Broker, patience time.Duration) {
	ctx, cancel := context.WithTimeout(ctx, patience)
	defer cancel()
	reports, errs := make([]report, len(s.Nodes)), make([]error, len(s.Nodes))
	var all sync.WaitGroup
	for i, n := range s.Nodes {
		switch {
		case n.reachable():
			all.Go(func() { reports[i], errs[i] = s.requestReport(ctx, cl, n) })
		case n.Addr == "-" && !n.Fenced:
			all.Go(func() { reports[i], errs[i] = requestProblems(ctx, retrying{source}, &n.ID) })
		}
	}
	all.Wait()
	lost := make([][]int32, len(s.Nodes))
	for i, n := range s.Nodes {
		switch {
		case errs[i] == nil || n.Fenced:
		case errors.Is(errs[i], context.DeadlineExceeded):
			s.fail(fmt.Sprintf("node %d did not report its health within %s; check its process and its log", n.ID, patience))
		default:
			s.fail(fmt.Sprintf("node %d did not report its health: %s", n.ID, client.ErrorText(errs[i], "")))
		}
		if reports[i].logs != nil {
			s.addLogs(reports[i].logs)
		}
		s.addUnclean(reports[i].unclean)
		lost[i], s.reported = reports[i].lostPeers, append(s.reported, reports[i].problems...)
	}
	s.BrokenLinks = brokenLinks(s.Nodes, lost)
	s.compareSettings(reports)
	s.findLeftOut(reports)
}

// compareSettings only warns, because a rolling restart that changes a setting must be able to continue.
func (s *Status) compareSettings(reports []report) {
	nodes := map[string]map[string][]string{} // by setting and value
	for i, r := range reports {
		for name, value := range r.settings {
			if nodes[name] == nil {
				nodes[name] = map[string][]string{}
			}
			nodes[name][value] = append(nodes[name][value], fmt.Sprint(s.Nodes[i].ID))
		}
	}
	for _, name := range slices.Sorted(maps.Keys(nodes)) {
		var values []string
		for _, value := range slices.Sorted(maps.Keys(nodes[name])) {
			ids, noun := nodes[name][value], "node"
			if len(ids) > 1 {
				noun = "nodes"
			}
			values = append(values, fmt.Sprintf("%q on %s %s", value, noun, client.Some(ids)))
		}
		if len(values) > 1 {
			s.reported = append(s.reported, problem.Problem{Kind: problem.Registry, Warning: true, Message: fmt.Sprintf(
				"%s is %s, so its effect depends on the leader; set the same value on all brokers", name, strings.Join(values, " and "))})
		}
	}
}

func (n Node) reachable() bool { return n.Addr != "-" && n.Unreached == "" }

// retrying is a kmsg.Requestor that retries after a closed connection.
type retrying struct{ broker *kgo.Broker }

func (r retrying) Request(ctx context.Context, req kmsg.Request) (kmsg.Response, error) {
	return r.broker.RetriableRequest(ctx, req)
}

func (s *Status) requestReport(ctx context.Context, cl *kgo.Client, n Node) (report, error) {
	var node kmsg.Requestor = retrying{cl.Broker(int(n.ID))}
	// The client's metadata omits a fenced node. Without a leader, the unanswered DescribeQuorum request still blocks
	// one of the client's connections.
	if n.Fenced || s.Leader < 0 {
		direct, err := kgo.NewClient(slices.Concat(cl.Opts(), []kgo.Opt{kgo.SeedBrokers(n.Addr)})...)
		if err != nil {
			return report{}, err
		}
		defer direct.Close()
		node = direct.SeedBrokers()[0]
	}
	if n.Fenced {
		ctx, cancel := context.WithTimeout(ctx, fencedTimeout)
		defer cancel()
		return requestProblems(ctx, node, nil)
	}
	r, err := requestProblems(ctx, node, nil)
	if led := s.led[n.ID]; err == nil && len(led) > 0 {
		r.logs, err = logsRequest(led).RequestWith(ctx, node)
	}
	return r, err
}

// requestProblems requests a node's own problems, broken links and unclean elections, or the problems that it relays for another node.
func requestProblems(ctx context.Context, node kmsg.Requestor, relayFor *int32) (report, error) {
	req := kmsg.NewPtrDescribeClusterRequest()
	if relayFor == nil {
		req.UnknownTags.Set(wire.TagBrokenLinks, []byte{})
		req.UnknownTags.Set(wire.TagUncleanElections, []byte{})
	}
	list := &adminv1.Request{Operation: &adminv1.Request_ListProblems{ListProblems: &adminv1.ListProblemsRequest{NodeId: relayFor}}}
	if err := wire.SetMessage(&req.UnknownTags, wire.TagEnvelope, list); err != nil {
		return report{}, err
	}
	resp, err := req.RequestWith(ctx, node)
	if err != nil {
		return report{}, err
	}
	return decodeReport(resp)
}

func decodeReport(resp *kmsg.DescribeClusterResponse) (report, error) {
	envelope := &adminv1.Response{}
	_, err := wire.Message(&resp.UnknownTags, wire.TagEnvelope, envelope)
	err = cmp.Or(client.KafkaError(resp.ErrorCode, resp.ErrorMessage), err, client.KafkaError(int16(envelope.GetErrorCode()), &envelope.ErrorMessage))
	if err != nil {
		return report{}, err
	}
	ids, _ := wire.Tag(&resp.UnknownTags, wire.TagBrokenLinks)
	r := report{lostPeers: wire.NodeIDs(ids), unclean: decodeUnclean(resp), settings: envelope.GetListProblems().GetUniformSettings()}
	r.recovered = envelope.GetListProblems().GetRecovered()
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
	s.found = slices.Concat(s.found, s.linkProblems(), s.overdueProblems(), s.stuckQueueProblems(), s.reported)
}
