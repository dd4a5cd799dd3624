// Package deadletter writes the rejected and exhausted records of share groups to their dead-letter topics (KIP-1191).
//
// The leader of the source partition builds the records (letters.go) and sends them to the leader of the dead-letter
// partition (append.go). No user's permissions cover that write, so both nodes check the topic's name and opt-in.
//
// A Writer stores nothing. Its caller keeps the records in the state delivery.Archiving and retries until they are
// written, so a record may be written twice but is not lost.
package deadletter

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"strings"
	"sync"
	"time"

	"golang.org/x/sync/semaphore"

	"github.com/chronik-stream/chronik/internal/config"
	"github.com/chronik-stream/chronik/internal/coordinator/sharerpc"
	"github.com/chronik-stream/chronik/internal/coordinator/sharestate"
	"github.com/chronik-stream/chronik/internal/coordinator/sharestate/delivery"
	"github.com/chronik-stream/chronik/internal/metadata"
	"github.com/chronik-stream/chronik/internal/platform/clock"
	"github.com/chronik-stream/chronik/internal/platform/logging"
	"github.com/chronik-stream/chronik/internal/platform/memory"
	"github.com/chronik-stream/chronik/internal/record"
	"github.com/chronik-stream/chronik/internal/replica"
	clusterv1 "github.com/chronik-stream/chronik/proto/cluster/v1"
	sharev1 "github.com/chronik-stream/chronik/proto/share/v1"
)

const (
	// callTimeout bounds one append, on both nodes, and the creation of a topic.
	callTimeout = 5 * time.Second

	topicSetting = "errors.deadletterqueue.topic.name"
	optInSetting = "errors.deadletterqueue.group.enable"
)

// Options are what a Writer needs from its node. All fields are required.
type Options struct {
	NodeID      int32
	Image       func() *metadata.Image
	Config      func() *config.Config
	CreateTopic func(context.Context, *clusterv1.CreateTopics_Topic) (*metadata.Topic, error)
	Replicas    *replica.Manager
	Peers       *sharerpc.Client
	Memory      *memory.Account
	Clock       clock.Clock
	Logger      *slog.Logger
}

// Writer writes dead letters. It is safe for concurrent use.
type Writer struct {
	o        Options
	copying  chan struct{}       // has a token while source records are decompressed, which bounds their memory
	sending  *semaphore.Weighted // bounds the bytes of the batches that are being built or sent
	warnings logging.Limiter

	mu       sync.Mutex
	failures map[sharestate.Key]failure
}

// New returns a Writer.
func New(o Options) *Writer {
	return &Writer{
		o: o, copying: make(chan struct{}, 1), failures: map[sharestate.Key]failure{},
		sending: semaphore.NewWeighted(max(o.Memory.Limit()/4, maxLetterBytes)),
	}
}

// Run forgets outdated failures until ctx is done, and then closes the connections to other nodes.
func (w *Writer) Run(ctx context.Context) error {
	defer w.o.Peers.Close()
	for tick := time.Tick(forgetAfter); ; {
		select {
		case <-tick:
			w.prune(w.o.Image())
		case <-ctx.Done():
			return nil
		}
	}
}

// Enabled reports whether a group has a dead-letter topic.
func (w *Writer) Enabled(group string) bool { return topicName(w.o.Image(), group) != "" }

func topicName(img *metadata.Image, group string) string {
	if img.FeatureLevel(metadata.ShareVersion) < metadata.LevelDeadLetters {
		return ""
	}
	return strings.TrimSpace(img.Config(metadata.ResourceGroup, group)[topicSetting])
}

// Write makes one attempt to write a dead letter for each offset in batches. exhausted reports that the records reached
// the delivery limit; otherwise a consumer rejected them.
//
// It returns how many offsets at the front of batches can be archived, also with an error. If the group no longer has a
// dead-letter topic, that is all of them.
func (w *Writer) Write(ctx context.Context, key sharestate.Key, batches []delivery.Batch, exhausted bool) (written int64, err error) {
	began, img := time.Now(), w.o.Image()
	name, source := topicName(img, key.Group), img.TopicByID(key.Topic)
	if name == "" || source == nil {
		for _, b := range batches {
			written += b.Len()
		}
		return written, nil
	}
	l := newLetters(key, source.Name, batches, exhausted)
	for l.more() && err == nil {
		var n int64
		n, err = w.writeWhenCached(ctx, name, l)
		written += n
	}
	w.track(key, failure{topic: name, since: began, cause: err})
	return written, err
}

// writeWhenCached repeats writeBatch while its first record is being downloaded. In between it holds no resources,
// so the object store delays no other partition's letters.
func (w *Writer) writeWhenCached(ctx context.Context, name string, l *letters) (int64, error) {
	const poll = 20 * time.Millisecond
	for {
		n, err := w.writeBatch(ctx, name, l)
		if !errors.Is(err, replica.ErrDownloading) {
			return n, err
		}
		select {
		case <-time.After(poll):
		case <-ctx.Done():
			return 0, err
		}
	}
}

// writeBatch writes as many letters as fit into one batch, and returns their number.
func (w *Writer) writeBatch(ctx context.Context, name string, l *letters) (int64, error) {
	topic, err := w.topic(ctx, name)
	if err != nil {
		return 0, err
	}
	p := topic.Partitions[int(l.key.Partition)%len(topic.Partitions)]
	if p.Leader == metadata.NoLeader {
		return 0, fmt.Errorf("partition %d has no leader", p.Index)
	}
	target := w.o.Config().Topic(topic.Configs)
	reserved := int64(batchLimit(target))
	if err := w.sending.Acquire(ctx, reserved); err != nil {
		return 0, err
	}
	batch, err := w.build(ctx, l, target)
	used := min(reserved, int64(len(batch)))
	w.sending.Release(reserved - used)
	defer w.sending.Release(used)
	if err != nil {
		return 0, err
	}
	w.o.Memory.Force(int64(len(batch)))
	defer w.o.Memory.Give(int64(len(batch)))
	count := int64(batch.Count())
	if err := w.send(ctx, topic.ID, p, batch); err != nil {
		return 0, fmt.Errorf("partition %d: %w", p.Index, err)
	}
	return count, nil
}

func (w *Writer) send(ctx context.Context, topic metadata.ID, p *metadata.Partition, batch record.Batch) error {
	req := &sharev1.Request{
		Operation: sharev1.Operation_OPERATION_APPEND, TopicId: topic[:], Partition: p.Index, LeaderEpoch: p.LeaderEpoch, Records: batch,
	}
	if p.Leader == w.o.NodeID {
		return w.append(ctx, req)
	}
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	resp, err := w.o.Peers.Call(ctx, p.Leader, req)
	if err == nil && resp.GetStatus() != sharev1.Status_STATUS_OK {
		return errors.New(resp.GetMessage())
	}
	return err
}

// topic returns a topic that accepts dead letters. It creates a missing one if the cluster allows that.
func (w *Writer) topic(ctx context.Context, name string) (_ *metadata.Topic, err error) {
	cfg, topic := w.o.Config(), w.o.Image().TopicByName(name)
	if topic == nil {
		if topic, err = w.create(ctx, cfg, name); err != nil {
			return nil, err
		}
	}
	return topic, permit(cfg, topic)
}

func (w *Writer) create(ctx context.Context, cfg *config.Config, name string) (*metadata.Topic, error) {
	if err := permitCreation(cfg, name); err != nil {
		return nil, err
	}
	factor := int32(cfg.DefaultReplicationFactor)
	if factor == 0 {
		factor = -1 // the controller chooses
	}
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	return w.o.CreateTopic(ctx, &clusterv1.CreateTopics_Topic{
		Name: name, NumPartitions: cfg.NumPartitions, ReplicationFactor: factor,
		Configs: []*clusterv1.ConfigEntry{{Name: optInSetting, Value: "true"}, {Name: "message.timestamp.type", Value: "CreateTime"}},
	})
}

// Check returns an error if the settings of a cluster keep a group from using its dead-letter topic.
func Check(cfg *config.Config, img *metadata.Image, group string) error {
	name := img.Config(metadata.ResourceGroup, group)[topicSetting]
	if name == "" {
		return nil
	}
	if topic := img.TopicByName(name); topic != nil {
		return permit(cfg, topic)
	}
	return permitCreation(cfg, name)
}

func permitCreation(cfg *config.Config, name string) error {
	if err := checkName(cfg, name); err != nil {
		return err
	}
	if !cfg.DeadLetterAutoCreate {
		return fmt.Errorf("the topic does not exist; create it with %s=true", optInSetting)
	}
	return nil
}

// permit returns an error unless share groups may write to a topic.
func permit(cfg *config.Config, topic *metadata.Topic) error {
	if err := checkName(cfg, topic.Name); err != nil {
		return err
	}
	if !cfg.Topic(topic.Configs).DeadLetterQueue {
		return fmt.Errorf("the topic has not opted in; set %s=true on it", optInSetting)
	}
	return nil
}

func checkName(cfg *config.Config, name string) error {
	if !strings.HasPrefix(name, cfg.DeadLetterPrefix) {
		return fmt.Errorf("the name does not start with %q (errors.deadletterqueue.topic.name.prefix)", cfg.DeadLetterPrefix)
	}
	return config.KindGroup.Check(topicSetting, name) // excludes internal topics, whatever the prefix
}
