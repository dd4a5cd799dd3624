package seed

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/chronik-stream/chronik/internal/controller"
	"github.com/chronik-stream/chronik/internal/metadata"
	"github.com/chronik-stream/chronik/internal/platform/logging"
	"github.com/chronik-stream/chronik/internal/platform/problem"
	clusterv1 "github.com/chronik-stream/chronik/proto/cluster/v1"
)

// warnEvery is the shortest interval between two warnings about rejected callers.
const warnEvery = 5 * time.Second

// Seeder implements cluster.Seeder and cluster.Approver for an import.
type Seeder struct {
	nodeID   int32
	data     *clusterv1.KafkaData
	log      *slog.Logger
	warnings logging.Limiter
	callers  sync.Map // node ID to its *clusterv1.Hello
}

// NewSeeder returns the Seeder of a node. data describes its imported directory until it has registered once, and is
// nil otherwise.
func NewSeeder(nodeID int32, data *clusterv1.KafkaData, log *slog.Logger) *Seeder {
	return &Seeder{nodeID: nodeID, data: data, log: log, warnings: logging.Limiter{Every: warnEvery}}
}

// Offer sets Hello.kafka.
func (s *Seeder) Offer(own *clusterv1.Hello) { own.Kafka = s.data }

// Respond sets Hello.kafka_rejection. It remembers the nodes of the same Kafka cluster: newer metadata on one of them
// stops the bootstrap, and is reported as a problem afterward.
func (s *Seeder) Respond(caller, response *clusterv1.Hello, clusterID string, img *metadata.Image) {
	if caller.GetKafka() == nil || caller.GetPresetClusterId() != clusterID {
		return
	}
	s.callers.Store(caller.GetNodeId(), caller)
	if img.ClusterID() == "" || img.Seeding().Remaining > 0 {
		return
	}
	response.KafkaRejection = new("")
	if err := controller.CheckKafkaData(img, caller.GetNodeId(), caller.GetKafka()); err != nil {
		const msg = "cluster lacks Kafka's latest metadata"
		s.warnings.Warn(s.log, msg, msg, "peer", caller.GetNodeId(), "error", err.Message)
		response.KafkaRejection = &err.Message
	}
}

// Check returns an error if only one of two initial voters has Kafka's data. The other one's volume may merely not be
// mounted.
func (s *Seeder) Check(voter *clusterv1.Hello) error {
	if (s.data == nil) == (voter.GetKafka() == nil) {
		return nil
	}
	importing, empty := s.nodeID, voter.GetNodeId()
	if s.data == nil {
		importing, empty = empty, importing
	}
	return fmt.Errorf("node %d imports Kafka's data, but initial voter %d has an empty data directory; mount its volume or, "+
		"if the disk is lost, remove node %[2]d from controller.quorum.voters on all nodes, and start it with replace.disk=true", importing, empty)
}

// Choose returns the newest proposal of the initial voters, if this is an import.
func (s *Seeder) Choose(ctx context.Context, voters []*clusterv1.Hello,
	fetch func(ctx context.Context, node int32) (*metadata.Image, error),
) (seed *metadata.Image, waitingFor string, err error) {
	if s.data == nil {
		return nil, "", nil
	}
	newest := slices.MaxFunc(voters, func(x, y *clusterv1.Hello) int {
		return metadata.CompareKafkaPositions(x.GetKafka().GetMetadataEnd(), y.GetKafka().GetMetadataEnd())
	})
	seed, err = fetch(ctx, newest.GetNodeId())
	if err != nil {
		return nil, "", err
	}
	if err := checkMajority(seed.KafkaOrigin().GetVoters(), voters); err != nil {
		return nil, "", err
	}
	for _, caller := range s.callers.Range {
		h := caller.(*clusterv1.Hello)
		if err := controller.CheckKafkaData(seed, h.GetNodeId(), h.GetKafka()); err != nil {
			return nil, "", errors.New(err.Message)
		}
	}
	end := newest.GetKafka().GetMetadataEnd()
	for _, h := range voters {
		if metadata.CompareKafkaPositions(h.GetKafka().GetMetadataEnd(), end) == 0 {
			continue
		}
		earlier, err := fetch(ctx, h.GetNodeId())
		if err != nil {
			return nil, "", err
		}
		if unrelated(earlier, seed) {
			return nil, "", fmt.Errorf("nodes %d and %d have unrelated Kafka metadata logs, as after formatting a majority of the controllers, so the "+
				"import would delete all %d topics of node %[1]d; stop all nodes, run 'chronik-server kafka undo' on each, and see "+
				"'Unrelated metadata logs' in docs/migration/import-nodes.md", h.GetNodeId(), newest.GetNodeId(), earlier.TopicCount())
		}
	}
	s.log.Info("chose newest Kafka metadata", "source_node", newest.GetNodeId(), "epoch", end.GetEpoch(), "offset", end.GetOffset())
	return seed, "", nil
}

// unrelated reports whether a controller's metadata is not an earlier state of the newest one. Positions cannot show that,
// because newly formatted controllers start another log with the same cluster ID. A controller that was only behind may also
// have none of the current topics, so that must coincide with other voters, or with the loss of the offsets topic.
func unrelated(earlier, newest *metadata.Image) bool {
	if earlier == nil || earlier.TopicCount() == 0 {
		return false
	}
	for topic := range earlier.Topics() {
		if newest.TopicByID(topic.ID) != nil {
			return false
		}
	}
	voters := func(img *metadata.Image) []int32 { return slices.Sorted(slices.Values(img.KafkaOrigin().GetVoters())) }
	return earlier.TopicByName(metadata.OffsetsTopic) != nil || !slices.Equal(voters(earlier), voters(newest))
}

func checkMajority(kafkaVoters []int32, voters []*clusterv1.Hello) error {
	var ids []int32
	present := 0
	for _, h := range voters {
		ids = append(ids, h.GetNodeId())
		if slices.Contains(kafkaVoters, h.GetNodeId()) {
			present++
		}
	}
	if 2*present > len(kafkaVoters) {
		return nil
	}
	return fmt.Errorf("the import needs a majority of Kafka's voters (%s), but the initial voters are %s; "+
		"list Kafka's controllers in controller.quorum.voters", idList(kafkaVoters), idList(ids))
}

func idList(ids []int32) string {
	var texts []string
	for _, id := range ids {
		texts = append(texts, strconv.Itoa(int(id)))
	}
	return strings.Join(texts, ", ")
}

// Problems reports the nodes whose Kafka metadata is newer than the imported metadata, until they register. On the
// controller, it also reports the Kafka brokers that have not registered since the import.
func (s *Seeder) Problems(img, onController *metadata.Image) (problems []problem.Problem) {
	for _, caller := range s.callers.Range {
		h := caller.(*clusterv1.Hello)
		if b := img.Broker(h.GetNodeId()); img.KafkaOrigin() == nil || img.KafkaOrigin().GetFinished() || b != nil && !b.Awaited() {
			continue
		}
		if err := controller.CheckKafkaData(img, h.GetNodeId(), h.GetKafka()); err != nil {
			problems = append(problems, problem.Problem{Kind: problem.Logs, Message: "the imported metadata is stale: " + err.Message})
		}
	}
	if onController == nil || onController.RestoreOrigin() != nil {
		return problems
	}
	for _, id := range onController.AwaitedBrokers() {
		problems = append(problems, problem.Problem{Kind: problem.Logs, Message: fmt.Sprintf(
			"Kafka's broker %d has not arrived since the import (replicas: %d); start it with kafka.import=true (after 'kafka undo' "+
				"if it has an earlier import) or, if it no longer exists, run 'chronik-server cluster unregister %[1]d'", id, onController.BrokerPartitionCount(id, metadata.RoleReplica))})
	}
	return problems
}

// Approved reads Hello.kafka_rejection.
func (s *Seeder) Approved(response *clusterv1.Hello) (bool, error) {
	if reason := response.GetKafkaRejection(); reason != "" {
		return false, errors.New(reason)
	}
	return response != nil && response.KafkaRejection != nil, nil
}

// Waiting logs that the conversion waits.
func (s *Seeder) Waiting(cause string) {
	s.log.Warn("waiting for the controllers before converting Kafka's data", "node", s.nodeID,
		"error", cmp.Or(cause, "no controller has imported Kafka's metadata yet"))
}
