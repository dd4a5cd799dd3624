package schemas

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/chronik-stream/chronik/internal/cli/command"
	"github.com/chronik-stream/chronik/internal/client"
	"github.com/chronik-stream/chronik/internal/client/properties"
	"github.com/chronik-stream/chronik/internal/client/schemacopy"
	"github.com/chronik-stream/chronik/internal/client/subjects"
	"github.com/chronik-stream/chronik/internal/platform/text"
	"github.com/chronik-stream/chronik/internal/registry/state"
	"github.com/chronik-stream/chronik/internal/schema/schemalog"
)

// copySource has the flags that select the source of schema copy.
type copySource struct {
	registry      command.RegistryAddress
	topic, config string
}

func (c connection) copy() *cobra.Command {
	var (
		from   = copySource{registry: command.RegistryAddress{Flag: "--from"}}
		to     = command.RegistryAddress{Flag: "--to"}
		dryRun bool
	)
	cmd := &cobra.Command{
		Use:   "copy (--from URL --to URL | --from-topic TOPIC)",
		Short: "Copy all subjects from another registry, or from its topic",
		Long: "Copies schemas with their IDs, GUIDs and version numbers, soft-deleted versions, and settings. It only reads\n" +
			"the source. If the destination has a conflicting schema, it lists all conflicts and writes nothing. Repeat the\n" +
			"command to resume a copy, or to transfer later changes.\n\n" +
			"--from-topic reads the topic of Confluent Schema Registry, Karapace or Chronik, which need not be running. It keeps\n" +
			"the deletions and settings of the destination, and skips only the subjects that have conflicts.\n\n" +
			"--command-config and -X apply to the destination, and without --from-config also to the topic's cluster.",
		Example: "  chronik-server schema copy --from-topic _schemas\n" +
			"  chronik-server schema copy --from http://old:8081 --to http://localhost:8081 --dry-run\n" +
			"  chronik-server schema copy --from @source.url --to https://kafka:8081 --command-config admin.properties",
		Args: command.NoArgs,
	}
	flags := cmd.Flags()
	command.TextVar(flags, &from.registry.Value, "from", "", "url", "source registry; @FILE reads the URL from a file")
	command.TextVar(flags, &from.topic, "from-topic", "", "topic", "topic of the source registry, usually _schemas")
	command.TextVar(flags, &to.Value, "to", "", "url",
		"destination registry; @FILE reads the URL from a file (with --from-topic: schema.registry.url, or http://localhost:8081)")
	command.TextVar(flags, &from.config, "from-config", "", "file", "client properties for the source's TLS and authentication")
	c.AddBootstrapFlag(flags)
	flags.BoolVar(&dryRun, "dry-run", false, "print the changes and conflicts without writing")
	cmd.RunE = func(cmd *cobra.Command, _ []string) error {
		switch {
		case from.topic != "" && from.registry.Value != "":
			return command.Usagef("schema copy needs either --from or --from-topic, not both")
		case from.topic == "" && (from.registry.Value == "" || to.Value == ""):
			return command.Usagef("schema copy needs --from and --to, or --from-topic")
		case from.topic == "" && flags.Changed("bootstrap-server"):
			return command.Usagef("--bootstrap-server applies only to --from-topic")
		}
		destination, err := c.Registry(cmd, to)
		if err != nil {
			return err
		}
		defer destination.Close()
		destination.RetryFor(c.Timeout)
		plan, err := c.planCopy(cmd, from, destination)
		if err != nil {
			return err
		}
		return c.runCopy(cmd.Context(), plan, destination, dryRun)
	}
	return cmd
}

// planCopy reads the source and the destination.
func (c connection) planCopy(cmd *cobra.Command, from copySource, destination *subjects.Client) (*schemacopy.Plan, error) {
	sourceProperties, cluster := &properties.Properties{}, c.Client
	explainCluster, explainDestination := func(err error) error { return err }, c.ExplainRegistryBesideKafka
	if cmd.Flags().Changed("from-config") {
		if err := sourceProperties.File("--from-config", from.config, c.Environ); err != nil {
			return nil, command.WithCode(command.ExitUsage, err)
		}
		cluster, explainCluster, explainDestination = c.WithProperties(sourceProperties), adviseFromConfig, c.ExplainRegistry
	}
	if from.topic == state.Topic {
		var source *schemacopy.BuiltIn
		err := cluster.Run(cmd, true, func(ctx context.Context) (err error) {
			source, err = readBuiltIn(ctx, cluster.Kafka)
			return err
		})
		if err != nil {
			return nil, explainCluster(err)
		}
		plan, err := schemacopy.PrepareFromBuiltIn(cmd.Context(), source, destination)
		return plan, explainDestination(err)
	}
	if from.topic != "" {
		var log *schemalog.Log
		err := cluster.Run(cmd, true, func(ctx context.Context) (err error) {
			log, err = schemacopy.ReadTopic(ctx, cluster.Kafka, from.topic)
			return err
		})
		if err != nil {
			return nil, explainCluster(err)
		}
		plan, err := schemacopy.PrepareFromLog(cmd.Context(), log, state.ExplicitGUID, destination)
		return plan, explainDestination(err)
	}
	source, err := c.RegistryWith(cmd, from.registry, sourceProperties)
	if err != nil {
		return nil, err
	}
	defer source.Close()
	source.RetryFor(c.Timeout)
	plan, err := schemacopy.Prepare(cmd.Context(), source, destination)
	if errors.As(err, new(schemacopy.SourceError)) {
		return nil, adviseFromConfig(c.ExplainRegistry(err))
	}
	return plan, c.ExplainRegistry(err)
}

// adviseFromConfig corrects a remedy that names the flags of the destination. All commands share the texts of those remedies.
func adviseFromConfig(err error) error {
	if !strings.Contains(err.Error(), " -X ") && !strings.Contains(err.Error(), " --command-config") {
		return err
	}
	return fmt.Errorf("%w; this is the source of the copy, so put its properties into the file of --from-config instead", err)
}

func (c connection) runCopy(ctx context.Context, plan *schemacopy.Plan, destination *subjects.Client, dryRun bool) error {
	if len(plan.Skipped) > 0 {
		c.Warn("not copying the subjects of named contexts: " + text.Printable(client.Some(plan.Skipped)) +
			"; keep the old registry for their records, whose IDs can have another meaning in the destination")
	}
	printed := 0
	plan.FlushWarnings = func() {
		for ; printed < len(plan.Warnings); printed++ {
			c.Warn(text.Printable(plan.Warnings[printed]))
		}
	}
	var err error
	if len(plan.Conflicts) == 0 && !dryRun {
		err = plan.Apply(ctx, destination)
	}
	plan.FlushWarnings()
	for _, omitted := range plan.Omitted {
		c.Warn("not copying " + text.Printable(omitted.Error()))
	}
	if errors.Is(err, schemacopy.ErrIncomplete) {
		return cmp.Or(c.Print(copyResult(plan, dryRun)),
			command.WithCode(command.ExitFailed, fmt.Errorf("%w; resolve the causes above, and repeat the copy", err)))
	}
	if err != nil {
		return command.WithCode(command.ExitFailed,
			fmt.Errorf("%w; the copy is incomplete, and subjects may remain in the mode IMPORT until you repeat it", c.ExplainRegistry(err)))
	}
	if err := c.Print(copyResult(plan, dryRun)); err != nil || len(plan.Conflicts)+len(plan.Omitted) == 0 {
		return err
	}
	if len(plan.Conflicts) == 0 {
		return errors.New("the copy would be incomplete; resolve the causes above")
	}
	return fmt.Errorf("found %s, and wrote nothing; resolve them, or copy to an empty registry", client.Plural(len(plan.Conflicts), "conflict"))
}

// copyReport is the result of schema copy.
type copyReport struct {
	Applied    bool                 `json:"applied"`
	Imports    []row                `json:"imports"`
	Deletions  []row                `json:"softDeletions"`
	Settings   []schemacopy.Setting `json:"settings"`
	ReservedID int                  `json:"reservedId,omitempty"`
	RetiredIDs []int                `json:"retiredIds,omitempty"`
	Unchanged  int                  `json:"unchanged"`
	Conflicts  []string             `json:"conflicts"`
	Skipped    []string             `json:"skipped"`
	Omitted    []string             `json:"omitted"`
	Warnings   []string             `json:"warnings"`
}

func copyResult(p *schemacopy.Plan, dryRun bool) command.Result {
	omitted := []string{}
	for _, cause := range p.Omitted {
		omitted = append(omitted, cause.Error())
	}
	report := copyReport{
		!dryRun && len(p.Conflicts) == 0, rows(p.Imports), rows(p.Deletions), client.NonNil(p.Settings), p.ReservedID, p.RetiredIDs,
		p.Unchanged, client.NonNil(p.Conflicts), client.NonNil(p.Skipped), omitted, client.NonNil(p.Warnings),
	}
	var names []string
	for _, v := range p.Imports {
		names = append(names, v.Subject)
	}
	slices.Sort(names)
	return command.Result{Value: report, Names: slices.Compact(names), Table: report.table}
}

func (r copyReport) table(t *command.Table) {
	for _, conflict := range r.Conflicts {
		t.Line("conflict: %s", conflict)
	}
	if len(r.Conflicts) > 0 {
		return
	}
	if len(r.Imports)+len(r.Deletions)+len(r.Settings)+len(r.RetiredIDs)+r.ReservedID > 0 {
		t.Head("SUBJECT", "CHANGE")
	}
	for _, v := range r.Imports {
		t.Row(v.Subject, fmt.Sprintf("import version %d with ID %d", v.Version, v.ID))
	}
	for _, v := range r.Deletions {
		t.Row(v.Subject, fmt.Sprintf("soft-delete version %d", v.Version))
	}
	for _, s := range r.Settings {
		var pairs []string
		for _, name := range slices.Sorted(maps.Keys(s.Config)) {
			pairs = append(pairs, name+"="+subjects.SettingText(s.Config[name]))
		}
		if s.Mode != "" {
			pairs = append(pairs, "mode="+s.Mode)
		}
		t.Row(command.OrDash(s.Subject), "set "+strings.Join(pairs, ", "))
	}
	if len(r.RetiredIDs) > 0 {
		t.Row("-", "record "+client.Plural(len(r.RetiredIDs), "permanently deleted ID"))
	}
	if r.ReservedID > 0 {
		t.Row("-", fmt.Sprintf("reserve the IDs up to %d", r.ReservedID))
	}
	verb := "copied"
	if !r.Applied {
		verb = "dry run: would copy"
	}
	t.Line("%s %s; %d already up to date", verb, client.Plural(len(r.Imports), "version"), r.Unchanged)
}
