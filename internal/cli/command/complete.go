package command

import (
	"context"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/chronik-stream/chronik/internal/config"
	"github.com/chronik-stream/chronik/internal/platform/text"
)

// CompleteArgs completes the names of topics or groups with those of the cluster.
func (c *Client) CompleteArgs(list func(ctx context.Context, adm *kadm.Client) ([]string, error)) cobra.CompletionFunc {
	return func(cmd *cobra.Command, args []string, prefix string) ([]cobra.Completion, cobra.ShellCompDirective) {
		if c.silent = true; !cmd.Flags().Changed("timeout") {
			c.Timeout = time.Second // a person waits in the middle of a line
		}
		var names []string
		_ = c.Run(cmd, false, func(ctx context.Context) error { // a shell is no place for errors
			var err error
			names, err = list(ctx, c.Admin)
			return err
		})
		return slices.DeleteFunc(names, func(n string) bool {
			return !strings.HasPrefix(n, prefix) || slices.Contains(args, n)
		}), cobra.ShellCompDirectiveNoFileComp
	}
}

// CompleteFlag completes the value of a flag in the same way. An argument of the same name does not stand in its way.
func (c *Client) CompleteFlag(list func(ctx context.Context, adm *kadm.Client) ([]string, error)) cobra.CompletionFunc {
	names := c.CompleteArgs(list)
	return func(cmd *cobra.Command, _ []string, prefix string) ([]cobra.Completion, cobra.ShellCompDirective) {
		return names(cmd, nil, prefix)
	}
}

// TopicNames lists the topics that are not internal.
func TopicNames(ctx context.Context, adm *kadm.Client) ([]string, error) {
	topics, err := adm.ListTopics(ctx)
	return topics.Names(), err
}

// GroupNames lists the consumer groups.
func GroupNames(ctx context.Context, adm *kadm.Client) ([]string, error) {
	groups, err := adm.ListGroups(ctx)
	return groups.Groups(), err
}

// Suggest ends an error about a name that is not there with the nearest that is.
func Suggest(name string, known []string) string {
	if near := config.Nearest(name, known); near != "" {
		return "; did you mean " + text.Printable(near) + "?"
	}
	return ""
}
