package admin

import (
	"context"
	"strconv"
	"strings"

	"github.com/spf13/pflag"
	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/chronik-stream/chronik/internal/cli/command"
)

// scope is a topic, or some partitions of it, as --topic and arguments name them: orders, or orders:0,2.
type scope struct {
	topic      string
	partitions []int32 // none: all
}

// parseScopes reads scopes. flag stands before them in errors: "--topic ", or "" for arguments.
func parseScopes(flag string, texts []string) ([]scope, error) {
	var scopes []scope
	for _, text := range texts {
		topic, list, some := strings.Cut(text, ":")
		s := scope{topic: topic}
		for part := range strings.SplitSeq(list, ",") {
			if !some {
				break
			}
			p, err := strconv.ParseInt(part, 10, 32)
			if err != nil || p < 0 {
				return nil, command.Usagef("%s%s: expected topic or topic:partition,..., such as orders:0,2", flag, text)
			}
			s.partitions = append(s.partitions, int32(p))
		}
		if topic == "" {
			return nil, command.Usagef("%s%q: the topic name is empty", flag, text)
		}
		scopes = append(scopes, s)
	}
	return scopes, nil
}

// expand returns the partitions that scopes mean, after a look whether they are there.
func (c *connection) expand(ctx context.Context, scopes []scope) (kadm.TopicsSet, error) {
	var names []string
	for _, s := range scopes {
		names = append(names, s.topic)
	}
	topics, err := c.FindTopics(ctx, names)
	if err != nil {
		return nil, err
	}
	var set kadm.TopicsSet
	for _, s := range scopes {
		if err := command.CheckPartitions(topics, []string{s.topic}, s.partitions); err != nil {
			return nil, err
		}
		if len(s.partitions) == 0 {
			s.partitions = topics[s.topic].Partitions.Numbers()
		}
		set.Add(s.topic, s.partitions...)
	}
	return set, nil
}

// topicScopeVar adds --topic, which may be given again.
func topicScopeVar(flags *pflag.FlagSet, value *[]string, usage string) {
	flags.StringArrayVarP(value, "topic", "t", nil, usage)
}
