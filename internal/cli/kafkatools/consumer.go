package kafkatools

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"os"
	"os/signal"
	"slices"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"time"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/chronik-stream/chronik/internal/cli/command"
	"github.com/chronik-stream/chronik/internal/client/messages"
)

// consumer is kafka-console-consumer with its options. Unlike "chronik-server consume", it starts at the end, waits for
// topics that do not exist yet, and runs until it is stopped.
type consumer struct {
	*tool
	topic, include, group, offset, isolation, class string
	partition, idleMillis                           int32
	limit                                           int64
	clientProperties, formatterProperties           []string

	formatter  *formatter
	earliest   bool // where a partition without a committed offset starts
	autoCommit bool
	printed    int64

	mu          sync.Mutex // the client's callbacks run on other goroutines
	uncommitted map[string]map[int32]kgo.EpochOffset
}

func consumerCommand(base *tool) *cobra.Command {
	t := &consumer{tool: base, formatter: newFormatter(), uncommitted: map[string]map[int32]kgo.EpochOffset{}}
	flags := t.cmd.Flags()
	flags.StringVar(&t.topic, "topic", "", "the topic's `name`")
	flags.StringVar(&t.include, "include", "", "read the topics that match this `regexp`")
	flags.StringVar(&t.group, "group", "", "read as a member of this consumer `group`")
	flags.BoolVar(&t.earliest, "from-beginning", false, "without a committed offset, start at the first record")
	flags.Int32Var(&t.partition, "partition", 0, "read only the partition with this `number`")
	flags.StringVar(&t.offset, "offset", "", "with --partition, start at this `offset`, earliest or latest")
	flags.Int64Var(&t.limit, "max-messages", -1, "exit after this `number` of records")
	flags.Int32Var(&t.idleMillis, "timeout-ms", -1, "exit if no record arrives for these `milliseconds`")
	flags.StringVar(&t.isolation, "isolation-level", "", "`level`: read_uncommitted (the default) or read_committed")
	flags.StringVar(&t.class, "formatter", "org.apache.kafka.tools.consumer.DefaultMessageFormatter", "only the default `class` is supported")
	flags.StringVar(&t.formatter.keyDeserializer, "key-deserializer", "", "Kafka's deserializer `class` for String, Short, Integer or Long keys")
	flags.StringVar(&t.formatter.valueDeserializer, "value-deserializer", "", "the deserializer `class` for values")
	flags.StringArrayVar(&t.formatterProperties, "formatter-property", nil, "output format as `key=value`, such as print.key=true; repeatable")
	flags.StringArrayVar(&t.clientProperties, "command-property", nil,
		"group.id, client.id, auto.offset.reset, enable.auto.commit, isolation.level or a security property as `key=value`; repeatable")
	t.alias(map[string]string{
		"whitelist": "include", "consumer.config": "command-config", "consumer-property": "command-property", "property": "formatter-property",
	})
	t.cmd.RunE = func(cmd *cobra.Command, _ []string) error {
		if err := t.check(); err != nil {
			return err
		}
		opts, err := t.options()
		if err != nil {
			return err
		}
		if err := t.awaitCluster(); err != nil {
			return err
		}
		return t.Run(cmd, true, func(ctx context.Context) error { return t.consume(ctx, opts) })
	}
	return t.cmd
}

func (t *consumer) check() error {
	_, err := t.oneOf("topic", "include")
	if err := cmp.Or(err,
		command.Filled(t.cmd, "topic", "include"), t.needs("partition", "topic"), t.needs("offset", "partition"),
		t.excludes("offset", "from-beginning"), t.assign(t.formatterProperties, t.formatter.fields()),
	); err != nil {
		return err
	}
	if !strings.HasSuffix(t.class, ".DefaultMessageFormatter") {
		return t.unsupported("unknown formatter " + t.class)
	}
	for _, class := range []string{t.formatter.keyDeserializer, t.formatter.valueDeserializer} {
		if _, ok := integerSizes[class]; !ok {
			return t.unsupported("unknown deserializer " + class)
		}
	}
	return nil
}

// options merges the client properties into the tool's options, and returns those of the Kafka client.
func (t *consumer) options() ([]kgo.Opt, error) {
	group, clientID, reset, autoCommit, isolation := "", "console-consumer", "latest", "true", "read_uncommitted"
	err := t.readClientProperties(t.clientProperties, map[string]*string{
		"group.id": &group, "client.id": &clientID, "auto.offset.reset": &reset, "enable.auto.commit": &autoCommit, "isolation.level": &isolation,
	})
	t.group, t.isolation = cmp.Or(t.group, group), cmp.Or(t.isolation, isolation)
	t.earliest = t.earliest || strings.EqualFold(cmp.Or(t.offset, reset), "earliest")
	t.autoCommit = t.group != "" && strings.EqualFold(autoCommit, "true")
	if err := cmp.Or(err,
		checkChoice("auto.offset.reset", reset, "earliest", "latest"),
		checkChoice("the isolation level", t.isolation, "read_uncommitted", "read_committed"),
	); err != nil {
		return nil, err
	}
	start := kgo.NewOffset().AtEnd()
	if t.earliest {
		start = start.AtStart()
	}
	opts := []kgo.Opt{
		kgo.ClientID(clientID), kgo.ConsumeResetOffset(start), kgo.AllowAutoTopicCreation(),
		kgo.KeepControlRecords(),            // the committed offset must pass a final transaction marker
		kgo.MetadataMaxAge(5 * time.Second), // how soon a new topic is found
		kgo.FetchMaxWait(500 * time.Millisecond),
	}
	if t.isolation == "read_committed" {
		opts = append(opts, kgo.FetchIsolationLevel(kgo.ReadCommitted()))
	}
	if t.group != "" {
		opts = append(opts, kgo.ConsumerGroup(t.group), kgo.Balancers(kgo.RangeBalancer(), kgo.CooperativeStickyBalancer()),
			kgo.DisableAutoCommit(), kgo.BlockRebalanceOnPoll(), kgo.AdjustFetchOffsetsFn(t.startPartitions), kgo.OnPartitionsRevoked(t.forget),
			kgo.OnPartitionsLost(t.forget))
	}
	subscription, err := t.subscription(start)
	return append(opts, subscription...), err
}

func (t *consumer) subscription(start kgo.Offset) ([]kgo.Opt, error) {
	switch {
	case t.include != "":
		return []kgo.Opt{kgo.ConsumeRegex(), kgo.ConsumeTopics("^(?:" + t.include + ")$")}, nil
	case !t.given("partition"):
		return []kgo.Opt{kgo.ConsumeTopics(t.topic)}, nil
	case t.group != "":
		return nil, command.Usagef("--partition cannot be combined with a group, which assigns the partitions")
	case t.partition < 0:
		return nil, command.Usagef("--partition must be 0 or more")
	}
	if n, err := strconv.ParseInt(t.offset, 10, 64); err == nil && n >= 0 {
		start = start.At(n)
	} else if !slices.Contains([]string{"", "earliest", "latest"}, strings.ToLower(t.offset)) {
		return nil, command.Usagef("--offset must be earliest, latest, or 0 or more")
	}
	return []kgo.Opt{kgo.ConsumePartitions(map[string]map[int32]kgo.Offset{t.topic: {t.partition: start}})}, nil
}

// consume prints records until the limit, the idle timeout or a signal. As in Kafka, none of these is a failure.
func (t *consumer) consume(ctx context.Context, opts []kgo.Opt) error {
	// A closed pipe must fail the write instead of ending the process, so that the member leaves its group.
	broken := make(chan os.Signal, 1)
	signal.Notify(broken, syscall.SIGPIPE)
	defer signal.Stop(broken)

	client, err := t.NewKafkaClient(opts)
	if err != nil {
		return err
	}
	defer client.CloseAllowingRebalance()
	defer func() { t.Notef("Processed a total of %d messages", t.printed) }()

	const tick = 100 * time.Millisecond
	for last := time.Now(); t.printed != t.limit && ctx.Err() == nil; {
		poll, cancel := context.WithTimeout(ctx, tick)
		fetches := client.PollFetches(poll)
		cancel()
		idle := time.Since(last)
		if err := messages.CorrectPolledTimestamps(context.WithoutCancel(ctx), client, fetches); err != nil {
			return err
		}
		err := t.print(fetches)
		if errors.Is(err, syscall.EPIPE) {
			return t.commit(ctx, client)
		}
		if err := cmp.Or(err, t.commit(ctx, client), t.fetchError(fetches)); err != nil {
			return err
		}
		client.AllowRebalance()
		if fetches.NumRecords() > 0 {
			last = time.Now()
		} else if t.idleMillis >= 0 && idle.Milliseconds() >= int64(t.idleMillis) {
			break
		}
	}
	return nil
}

func (t *consumer) print(fetches kgo.Fetches) error {
	for r := range fetches.RecordsAll() {
		if !r.Attrs.IsControl() {
			if t.printed == t.limit {
				break
			}
			line, err := t.formatter.format(r)
			if err != nil {
				return fmt.Errorf("cannot format offset %d of %s-%d: %w", r.Offset, r.Topic, r.Partition, err)
			}
			if _, err := io.WriteString(t.Out, line); err != nil {
				return err
			}
			t.printed++
		}
		t.advance(r.Topic, r.Partition, r.Offset+1, r.LeaderEpoch)
	}
	return nil
}

func (t *consumer) fetchError(fetches kgo.Fetches) error {
	for _, e := range fetches.Errors() {
		if errors.Is(e.Err, context.DeadlineExceeded) || errors.Is(e.Err, context.Canceled) {
			continue
		}
		if errors.Is(e.Err, kerr.UnknownTopicID) { // the client has retried, and does not follow a topic that is created again
			return fmt.Errorf("topic %s was deleted; start the consumer again to read a new topic with that name", e.Topic)
		}
		if err := t.unlessTransient("cannot read "+cmp.Or(e.Topic, t.topic, t.include), e.Err); err != nil {
			return err
		}
	}
	return nil
}

// unlessTransient only warns of an error that the client recovers from, as after a restart or a rebalance.
func (t *consumer) unlessTransient(what string, err error) error {
	if err == nil {
		return nil
	}
	message := what + ": " + t.KafkaErrorText(err, "")
	code, ok := errors.AsType[*kerr.Error](err)
	if ok && !code.Retriable && code != kerr.UnknownMemberID && code != kerr.IllegalGeneration && code != kerr.RebalanceInProgress {
		return errors.New(message)
	}
	t.Warn(message)
	return nil
}

// startPartitions finds the start of each assigned partition that has no committed offset. The Java consumer commits that
// offset even if no record arrives, so that the group's next run receives the records that were written in between.
func (t *consumer) startPartitions(ctx context.Context, assigned map[string]map[int32]kgo.Offset) (map[string]map[int32]kgo.Offset, error) {
	if len(assigned) == 0 {
		return assigned, nil // no topics would list all topics
	}
	list := t.Admin.ListEndOffsets
	if t.earliest {
		list = t.Admin.ListStartOffsets
	} else if t.isolation == "read_committed" {
		list = t.Admin.ListCommittedOffsets
	}
	listed, _ := list(ctx, slices.Collect(maps.Keys(assigned))...) // the client retries the partitions that are missing
	listed.Each(func(o kadm.ListedOffset) {
		if at, ok := assigned[o.Topic][o.Partition]; ok && at.EpochOffset().Offset < 0 && o.Err == nil {
			assigned[o.Topic][o.Partition] = kgo.NewOffset().At(o.Offset)
			t.advance(o.Topic, o.Partition, o.Offset, -1)
		}
	})
	return assigned, nil
}

func (t *consumer) advance(topic string, partition int32, offset int64, epoch int32) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.uncommitted[topic] == nil {
		t.uncommitted[topic] = map[int32]kgo.EpochOffset{}
	}
	t.uncommitted[topic][partition] = kgo.EpochOffset{Epoch: epoch, Offset: offset}
}

// forget drops the positions in partitions that another member takes over.
func (t *consumer) forget(_ context.Context, _ *kgo.Client, revoked map[string][]int32) {
	t.mu.Lock()
	defer t.mu.Unlock()
	for topic, partitions := range revoked {
		for _, p := range partitions {
			delete(t.uncommitted[topic], p)
		}
	}
}

func (t *consumer) commit(ctx context.Context, client *kgo.Client) error {
	t.mu.Lock()
	offsets := maps.Clone(t.uncommitted)
	clear(t.uncommitted)
	t.mu.Unlock()
	if !t.autoCommit || len(offsets) == 0 {
		return nil
	}
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), t.Timeout) // printed records count after a signal too
	defer cancel()
	var failed error
	client.CommitOffsetsSync(ctx, offsets, func(_ *kgo.Client, _ *kmsg.OffsetCommitRequest, resp *kmsg.OffsetCommitResponse, err error) {
		if failed = err; err != nil {
			return
		}
		for _, topic := range resp.Topics {
			for _, p := range topic.Partitions {
				failed = cmp.Or(failed, kerr.ErrorForCode(p.ErrorCode))
			}
		}
	})
	return t.unlessTransient("cannot commit the offsets of group "+t.group, failed)
}
