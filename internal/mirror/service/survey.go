package service

import (
	"cmp"
	"context"
	"errors"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/chronik-stream/chronik/internal/client"
	"github.com/chronik-stream/chronik/internal/controller"
	"github.com/chronik-stream/chronik/internal/metadata"
	"github.com/chronik-stream/chronik/internal/mirror"
	"github.com/chronik-stream/chronik/internal/mirror/forecast"
	"github.com/chronik-stream/chronik/internal/mirror/metasync"
	"github.com/chronik-stream/chronik/internal/mirror/source"
	adminv1 "github.com/chronik-stream/chronik/proto/admin/v1"
	clusterv1 "github.com/chronik-stream/chronik/proto/cluster/v1"
)

var errNoLogDirs = errors.New("the source reports no log directories; grant DESCRIBE on the source cluster")

// forecast compares the named topics of a new mirror with this cluster. What it cannot find out is a risk, and no
// error. It uses at most half of the time that ctx has left, so that the mirror can still be created.
func (s *Service) forecast(ctx context.Context, client *source.Client, img *metadata.Image, m *clusterv1.Mirror, names []string,
) (*adminv1.MirrorSpace, []*adminv1.MirrorRisk) {
	if len(names) == 0 {
		return nil, nil
	}
	deadline, _ := ctx.Deadline()
	ctx, cancel := context.WithTimeout(ctx, time.Until(deadline)/2)
	defer cancel()
	plan := forecast.Plan{
		ReplicationFactor: s.defaultFactor(img),
		CanTier:           metasync.CanTier(img), MaxBytesPerSecond: m.GetMaxBytesPerSecond(),
	}
	nodes, results, _ := s.probeNodes(ctx, img, m.GetName())
	for i, node := range nodes {
		if b := img.Broker(node); b != nil && !b.ControllerOnly() {
			plan.Rooms = append(plan.Rooms, results[i].RoomBytes)
			plan.DiskRooms = append(plan.DiskRooms, cmp.Or(results[i].LargestRoomBytes, results[i].RoomBytes))
		}
	}
	var err error
	if plan.Topics, err = surveyTopics(ctx, client, img, names); err != nil {
		return nil, []*adminv1.MirrorRisk{{Message: metadata.Clip("cannot check the sizes and settings of the source's topics: " + source.Explain(client.Attribute(err)).Error())}}
	}
	plan.SizeError = source.Explain(client.Attribute(measure(ctx, kadm.NewClient(client.Client), plan.Topics)))
	return plan.Space(), plan.Risks()
}

func surveyTopics(ctx context.Context, from *source.Client, img *metadata.Image, names []string) (topics []forecast.Topic, _ error) {
	listed, err := kadm.NewClient(from.Client).ListTopics(ctx, names...)
	if err != nil {
		return nil, err
	}
	listed, _ = client.WithoutAddingReplicas(ctx, from.Client, listed) // after an error, a replication factor can only be too high
	configs, err := metasync.ReadConfigs(ctx, from, img, names)
	if err != nil {
		return nil, err
	}
	for _, name := range names {
		d, c := listed[name], configs[name]
		id := metadata.ID(d.ID)
		topics = append(topics, forecast.Topic{
			Name: name, ReplicationFactor: d.Partitions.NumReplicas(), Settings: c.Settings, Notes: c.Notes, ConfigError: c.Err,
			NewID: id != metadata.ID{} && !controller.CanKeepTopicID(img, id, name, len(d.Partitions)),
		})
	}
	return topics, nil
}

// measure sets the sizes of the topics' partitions.
func measure(ctx context.Context, admin *kadm.Client, topics []forecast.Topic) error {
	sizes, err := localSizes(ctx, admin)
	if err != nil {
		return err
	}
	var tiered []string
	for i, t := range topics {
		topics[i].PartitionBytes = sizes[t.Name]
		if mirror.TieringConfigs(t.Settings) != nil {
			tiered = append(tiered, t.Name)
		}
	}
	if len(tiered) == 0 {
		return nil
	}
	// No Kafka API reports the size in the object store, so the remote records count as large as the local ones.
	starts, startErr := admin.ListStartOffsets(ctx, tiered...)
	localStarts, localErr := admin.ListLocalLogStartOffsets(ctx, tiered...)
	ends, endErr := admin.ListEndOffsets(ctx, tiered...)
	if err := cmp.Or(startErr, localErr, endErr, starts.Error(), localStarts.Error(), ends.Error()); err != nil {
		return err
	}
	for i, t := range topics {
		for index, bytes := range t.PartitionBytes {
			start, localStart, end := starts[t.Name][index].Offset, localStarts[t.Name][index].Offset, ends[t.Name][index].Offset
			switch {
			case start >= localStart: // all records are local, as in a topic that is not tiered
			case localStart < end:
				t.PartitionBytes[index] = int64(float64(bytes) * float64(end-start) / float64(end-localStart))
			default:
				topics[i].Unmeasured = true
			}
		}
	}
	return nil
}

// localSizes returns the size on disk of the largest replica of each partition, by topic.
func localSizes(ctx context.Context, admin *kadm.Client) (map[string]map[int32]int64, error) {
	brokers, err := admin.DescribeAllLogDirs(ctx, nil)
	if err != nil {
		return nil, err
	}
	sizes, dirs := map[string]map[int32]int64{}, 0
	brokers.Each(func(dir kadm.DescribedLogDir) {
		dirs++
		dir.Topics.Each(func(p kadm.DescribedLogDirPartition) {
			if sizes[p.Topic] == nil {
				sizes[p.Topic] = map[int32]int64{}
			}
			if !p.IsFuture {
				sizes[p.Topic][p.Partition] = max(sizes[p.Topic][p.Partition], p.Size)
			}
		})
	})
	if dirs == 0 { // before version 3, DescribeLogDirs has no error for a missing permission
		return nil, errNoLogDirs
	}
	return sizes, nil
}
