package kafkatools

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"regexp"
	"strings"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/chronik-stream/chronik/internal/cli/command"
)

// topics is kafka-topics with its options.
type topics struct {
	*tool
	list, describe, create, alter, remove  bool
	ifExists, ifNotExists, excludeInternal bool
	topic                                  string
	partitions                             int32
	replicas                               int16
	configs                                []string
}

func topicsCommand(base *tool) *cobra.Command {
	t := &topics{tool: base}
	flags := t.cmd.Flags()
	flags.BoolVar(&t.list, "list", false, "list topics")
	flags.BoolVar(&t.describe, "describe", false, "describe topics")
	flags.BoolVar(&t.create, "create", false, "create a topic")
	flags.BoolVar(&t.alter, "alter", false, "add partitions to topics")
	flags.BoolVar(&t.remove, "delete", false, "delete topics")
	flags.StringVar(&t.topic, "topic", "", "the topic's `name`; a regular expression except with --create")
	flags.Int32Var(&t.partitions, "partitions", -1, "`number` of partitions")
	flags.Int16Var(&t.replicas, "replication-factor", -1, "`number` of replicas of the new topic")
	flags.StringArrayVar(&t.configs, "config", nil, "configuration of the new topic as `key=value`; repeatable")
	flags.BoolVar(&t.ifNotExists, "if-not-exists", false, "with --create, succeed if the topic exists")
	flags.BoolVar(&t.ifExists, "if-exists", false, "with --alter, --describe or --delete, succeed if no topic matches")
	flags.BoolVar(&t.excludeInternal, "exclude-internal", false, "omit internal topics")
	t.acceptZooKeeper()
	t.cmd.RunE = func(*cobra.Command, []string) error {
		if err := t.check(); err != nil {
			return err
		}
		switch {
		case t.create:
			return t.createTopic()
		case t.alter:
			return t.withMatches(t.addPartitions)
		case t.remove:
			return t.withMatches(t.deleteTopics)
		case t.describe:
			return t.withMatches(t.describeTopics)
		}
		return t.withMatches(func(_ context.Context, names []string) error {
			_, err := fmt.Fprintln(t.Out, strings.Join(names, "\n"))
			return err
		})
	}
	return t.cmd
}

// check rejects combinations of options before anything connects.
func (t *topics) check() error {
	if _, err := t.oneOf("list", "describe", "create", "alter", "delete"); err != nil {
		return err
	}
	if t.alter && (!t.given("partitions") || t.given("config", "replication-factor")) {
		return t.unsupported("--alter changes only --partitions")
	}
	if (t.create || t.alter || t.remove) && t.topic == "" {
		return command.Usagef("--create, --alter and --delete need --topic NAME")
	}
	return cmp.Or(
		t.needs("partitions", "create", "alter"), t.needs("replication-factor", "create"), t.needs("config", "create"),
		t.needs("if-not-exists", "create"), t.needs("if-exists", "alter", "describe", "delete"),
	)
}

func (t *topics) createTopic() error {
	configs := map[string]*string{}
	for _, pair := range t.configs {
		key, value, ok := strings.Cut(pair, "=")
		if !ok {
			return command.Usagef("--config: expected key=value, such as --config retention.ms=3600000") // the argument may be a secret
		}
		configs[strings.TrimSpace(key)] = new(strings.TrimSpace(value))
	}
	return t.run(func(ctx context.Context) error {
		created, err := t.Admin.CreateTopic(ctx, t.partitions, t.replicas, configs, t.topic)
		switch {
		case err == nil:
			_, err = fmt.Fprintf(t.Out, "Created topic %s.\n", t.topic)
		case t.ifNotExists && errors.Is(err, kerr.TopicAlreadyExists):
			return nil
		case created.Err != nil:
			return t.Failf("cannot create %s: %s", t.topic, t.KafkaErrorText(err, created.ErrMessage))
		}
		return err
	})
}

// withMatches calls do with the sorted names of the topics that --topic selects.
func (t *topics) withMatches(do func(ctx context.Context, names []string) error) error {
	pattern := ".*"
	if t.topic != "" {
		// Kafka also accepts a list with commas, spaces and quotes.
		pattern = strings.Trim(strings.NewReplacer(",", "|", " ", "").Replace(t.topic), `"'`)
	}
	match, err := regexp.Compile("^(?:" + pattern + ")$")
	if err != nil {
		return command.Usagef("--topic %s is not a regular expression: %w", t.topic, err)
	}
	return t.run(func(ctx context.Context) error {
		all, err := t.Admin.ListTopicsWithInternal(ctx)
		if err != nil {
			return err
		}
		var names []string
		for _, topic := range all.Sorted() {
			if match.MatchString(topic.Topic) && (!topic.IsInternal || !t.excludeInternal) {
				names = append(names, topic.Topic)
			}
		}
		switch {
		case len(names) > 0 || t.list:
			return do(ctx, names)
		case t.topic != "" && !t.ifExists:
			return t.NoTopic(ctx, t.topic, all)
		}
		return nil
	})
}

func (t *topics) deleteTopics(ctx context.Context, names []string) error {
	deleted, err := t.Admin.DeleteTopics(ctx, names...)
	for _, d := range deleted.Sorted() {
		if d.Err != nil {
			err = errors.Join(err, t.Failf("cannot delete %s: %s", d.Topic, t.KafkaErrorText(d.Err, d.ErrMessage)))
		}
	}
	return err
}

func (t *topics) addPartitions(ctx context.Context, names []string) error {
	updated, err := t.Admin.UpdatePartitions(ctx, int(t.partitions), names...)
	for _, u := range updated.Sorted() {
		if u.Err != nil {
			err = errors.Join(err, t.Failf("cannot alter %s: %s", u.Topic, t.KafkaErrorText(u.Err, u.ErrMessage)))
		}
	}
	return err
}
