package kafka

import (
	"errors"
	"fmt"
	"slices"

	"github.com/spf13/cobra"

	"github.com/chronik-stream/chronik/internal/cli/command"
	"github.com/chronik-stream/chronik/internal/config"
	"github.com/chronik-stream/chronik/internal/config/kafkaconf"
	"github.com/chronik-stream/chronik/internal/kafkadata"
	"github.com/chronik-stream/chronik/internal/kafkadata/seed"
	"github.com/chronik-stream/chronik/internal/node"
	"github.com/chronik-stream/chronik/internal/platform/vfs"
)

type checkResult struct {
	Importable bool               `json:"importable"`
	Findings   kafkadata.Findings `json:"findings"`
}

func checkCommand(g *command.Globals) *cobra.Command {
	var format string
	var verify bool
	cmd := &cobra.Command{
		Use:   "check",
		Short: "Check whether a Kafka node can be imported",
		Long: "Lists what an import keeps, translates and drops, which defaults change, and what blocks it. Like a starting node, it\n" +
			"loads the keys, certificates and other files that the configuration names. The command changes nothing, so Kafka may be\n" +
			"running; it then reads the active segments in full. Run it on each node, with the configuration and the user that\n" +
			"Chronik will have. The exit code is 1 if anything is blocking.\n\n" +
			"If the cluster has used transactions, the check reads all batch headers, to find lost transaction indexes.\n" +
			"For each OAUTHBEARER listener, it fetches the identity provider's keys.",
		Example: "  chronik-server kafka check --config /etc/kafka/server.properties\n  chronik-server kafka check --kafka-env",
		Args:    command.NoArgs,
	}
	command.FormatVar(cmd.Flags(), &format)
	cmd.Flags().BoolVar(&verify, "verify", false, "read all segments in full, to find corruption and old message formats anywhere")
	cmd.RunE = func(cmd *cobra.Command, _ []string) error {
		depth := kafkadata.Thorough
		if verify {
			depth = kafkadata.Full
		}
		findings, err := check(g, cmd, depth)
		if err != nil {
			return err
		}
		if err := printFindings(g, findings, checkResult{Importable: findings.Err() == nil, Findings: findings}, format); err != nil {
			return err
		}
		if findings.Err() != nil {
			return errors.New("this node cannot be imported; resolve the blocking findings, and repeat the check")
		}
		_, err = fmt.Fprintln(g.Err, "this node can be imported: stop Kafka on all nodes, then start Chronik with kafka.import=true")
		return err
	}
	return cmd
}

// check reports the errors in the configuration, and continues with as much of the check as they allow.
func check(g *command.Globals, cmd *cobra.Command, depth kafkadata.Depth) (kafkadata.Findings, error) {
	sources, err := g.Sources(cmd, config.ByPeers)
	if err != nil {
		return nil, err
	}
	// The node will start with this setting, which conflicts with others.
	const enable = "kafka.import"
	sources.Flags = slices.DeleteFunc(sources.Flags, func(s config.Setting) bool { return s.Name == enable })
	sources.Flags = append(sources.Flags, config.Setting{Name: enable, Value: "true", Flag: "-o"})
	loaded := kafkaconf.Salvage(sources)
	var findings kafkadata.Findings
	for _, err := range loaded.Errors { // these messages include their remedies
		findings = append(findings, kafkadata.Finding{Outcome: kafkadata.Blocking, Subject: "configuration", Detail: err.Error()})
	}
	if loaded.Config == nil {
		return append(findings, unchecked("data", "the node's ID, directories or quorum")), nil
	}
	if loaded.Faithful {
		plan, err := node.CheckKafka(cmd.Context(), vfs.OS{}, loaded.Config, depth)
		if err != nil {
			return nil, err
		}
		return append(findings, plan.Findings...), nil
	}
	plan, _, err := seed.Check(cmd.Context(), vfs.OS{}, loaded.Config, depth, nil)
	if err != nil {
		return nil, err
	}
	if err := plan.CheckLinks(vfs.OS{}); err != nil {
		return nil, err
	}
	plan.ProbePermissions()
	// A property that is missing from the salvaged configuration would be mistaken for a default.
	ofData := slices.DeleteFunc(plan.Findings, func(f kafkadata.Finding) bool { return f.Outcome == kafkadata.Changed })
	return append(append(findings, ofData...), unchecked("ports and certificates", "the listeners or their security")), nil
}

func unchecked(subject, invalid string) kafkadata.Finding {
	return kafkadata.Finding{
		Outcome: kafkadata.Blocking, Subject: subject,
		Detail: "not checked, because the configuration errors concern " + invalid, Remedy: "correct them, and repeat the check",
	}
}

// printFindings prints the most important findings last, where a terminal keeps them in view.
func printFindings(g *command.Globals, findings kafkadata.Findings, value any, format string) error {
	order := []kafkadata.Outcome{kafkadata.Kept, kafkadata.Translated, kafkadata.Changed, kafkadata.Dropped, kafkadata.Blocking}
	slices.SortStableFunc(findings, func(a, b kafkadata.Finding) int {
		return slices.Index(order, a.Outcome) - slices.Index(order, b.Outcome)
	})
	r := command.Result{Value: value}
	for _, f := range findings {
		r.Names = append(r.Names, f.Subject)
	}
	r.Table = func(t *command.Table) {
		t.Head("OUTCOME", "SUBJECT", "DETAIL")
		for _, f := range findings {
			if f.Remedy != "" {
				f.Detail += "; " + f.Remedy
			}
			t.Row(string(f.Outcome), f.Subject, f.Detail)
		}
	}
	return r.Print(g.Out, format)
}
