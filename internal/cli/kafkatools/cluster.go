package kafkatools

import (
	"context"
	"fmt"
	"strings"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kmsg"
)

func clusterCommand(t *tool) *cobra.Command {
	t.cmd.Use += " cluster-id"
	t.cmd.Args = func(_ *cobra.Command, args []string) error {
		if len(args) != 1 || args[0] != "cluster-id" {
			return t.unsupported("the only subcommand is cluster-id")
		}
		return nil
	}
	var file string
	t.cmd.Flags().StringVarP(&file, "config", "c", "", "the older name of --command-config `file`")
	t.cmd.RunE = func(cmd *cobra.Command, _ []string) error {
		if file != "" {
			if err := cmd.Flags().Set("command-config", file); err != nil {
				return err
			}
		}
		return t.run(func(ctx context.Context) error {
			cluster, err := t.Admin.BrokerMetadata(ctx)
			if err != nil {
				return err
			}
			_, err = fmt.Fprintf(t.Out, "Cluster ID: %s\n", cluster.Cluster)
			return err
		})
	}
	return t.cmd
}

func apiVersionsCommand(t *tool) *cobra.Command {
	t.cmd.RunE = func(*cobra.Command, []string) error {
		return t.run(func(ctx context.Context) error {
			brokers, err := t.Admin.ListBrokers(ctx)
			if err != nil {
				return err
			}
			versions, err := t.Admin.ApiVersions(ctx)
			if err != nil {
				return err
			}
			// As in Kafka, an unreachable broker is no failure: a health check often runs where the advertised
			// addresses do not resolve.
			for _, b := range brokers {
				rack := "null"
				if b.Rack != nil {
					rack = *b.Rack
				}
				fmt.Fprintf(t.Out, "%s:%d (id: %d rack: %s isFenced: false) -> %s\n", b.Host, b.Port, b.NodeID, rack, formatVersions(versions[b.NodeID]))
			}
			return nil
		})
	}
	return t.cmd
}

func formatVersions(v kadm.BrokerApiVersions) string {
	switch {
	case v.Err != nil:
		return "ERROR: " + v.Err.Error()
	case v.Raw() == nil:
		return "ERROR: the broker has left the cluster"
	}
	var lines []string
	v.EachKeySorted(func(key, oldest, newest int16) {
		span := fmt.Sprintf("%d to %d", oldest, newest)
		if oldest == newest {
			span = fmt.Sprint(oldest)
		}
		lines = append(lines, fmt.Sprintf("\t%s(%d): %s [usable: %d]", kmsg.NameForKey(key), key, span, newest))
	})
	return "(\n" + strings.Join(lines, ",\n") + "\n)"
}
