package mirror

import (
	"cmp"
	"context"
	"fmt"
	"slices"

	"github.com/spf13/cobra"

	"github.com/chronik-stream/chronik/internal/cli/command"
	"github.com/chronik-stream/chronik/internal/client"
	"github.com/chronik-stream/chronik/internal/client/mirrors"
	"github.com/chronik-stream/chronik/internal/metadata"
	"github.com/chronik-stream/chronik/internal/mirror"
	adminv1 "github.com/chronik-stream/chronik/proto/admin/v1"
	clusterv1 "github.com/chronik-stream/chronik/proto/cluster/v1"
)

// creation is the result of mirror create.
type creation struct {
	Name            string   `json:"name"`
	SourceClusterID string   `json:"sourceClusterId"`
	Created         bool     `json:"created"` // false after --dry-run
	Topics          []string `json:"topics"`
	Conflicts       []string `json:"conflicts"`
	UncheckedNodes  []int32  `json:"uncheckedNodes"`
	Space           *space   `json:"space"` // nil if the sizes are unknown
	Risks           []risk   `json:"risks"`
}

func (c *connection) create() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "create NAME",
		Short: "Start to mirror another cluster",
		Long: "Checks that every running node reaches the source, and starts to copy it. By default, the mirror copies all topics\n" +
			"and the offsets of all groups, including later ones. A topic whose name is in use here is a conflict, and is not\n" +
			"copied.\n\n" + patternHelp + "\n\n" +
			"A producer can lose writes to a promoted topic if it has been running since before an import from Kafka, a restore,\n" +
			"a clone, the upgrade from 0.3.0 or earlier, or a cutover from another source. Restart such producers, and confirm\n" +
			"that with --producers-restarted. A new cluster does not need the flag, unless release 0.4.0 created it.",
		Example: "  chronik-server mirror create legacy --dry-run\n" +
			"  chronik-server mirror create legacy --exclude-topics 'test-.*' --acls",
		Args: nameArg,
	}
	settings, req := addSettingsFlags(cmd), &adminv1.CreateMirrorRequest{}
	cmd.Flags().BoolVar(&req.ProducersRestarted, "producers-restarted", false, "confirm that no running producer has an old producer ID, as after an import")
	cmd.Flags().BoolVar(&req.ValidateOnly, "dry-run", false, "show the selected topics, their sizes and their risks, without creating the mirror")
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		req.Mirror = &clusterv1.Mirror{Name: args[0], Topics: []string{".*"}, Groups: []string{".*"}}
		if err := settings.apply(req.Mirror); err != nil {
			return err
		}
		c.Alters = true
		return c.run(cmd, true, func(ctx context.Context) error { // the operator may have to answer a question
			if err := c.confirmProducers(ctx, req); err != nil {
				return err
			}
			return c.request(ctx, func(ctx context.Context) error { return c.createMirror(ctx, req) })
		})
	}
	return cmd
}

// confirmProducers obtains the confirmation of --producers-restarted, if the request needs and lacks it.
func (c *connection) confirmProducers(ctx context.Context, req *adminv1.CreateMirrorRequest) error {
	if req.GetProducersRestarted() || req.GetValidateOnly() {
		return nil
	}
	var plan *adminv1.CreateMirrorResponse
	err := c.request(ctx, func(ctx context.Context) (err error) {
		plan, err = mirrors.Create(ctx, c.Kafka, &adminv1.CreateMirrorRequest{Mirror: req.GetMirror(), ValidateOnly: true})
		return err
	})
	if err != nil || plan.GetNoOldProducers() {
		return err
	}
	if !c.AtTerminal() {
		return command.Usagef("%s; %s", mirrors.OldProducerRisk, mirrors.OldProducerRemedy)
	}
	c.Warn(mirrors.OldProducerRisk)
	err = c.Confirm(ctx, "Have all such producers restarted?")
	req.ProducersRestarted = err == nil
	return err
}

func (c *connection) createMirror(ctx context.Context, req *adminv1.CreateMirrorRequest) error {
	resp, err := mirrors.Create(ctx, c.Kafka, req)
	if err != nil {
		return err
	}
	r := creation{
		Name: req.GetMirror().GetName(), SourceClusterID: resp.GetSourceClusterId(), Created: !req.GetValidateOnly(),
		Topics: client.NonNil(resp.GetTopics()), Conflicts: client.NonNil(resp.GetConflicts()), UncheckedNodes: client.NonNil(resp.GetUncheckedNodes()),
		Space: spaceOf(resp.GetSpace()), Risks: risksOf(resp.GetRisks()),
	}
	if len(r.UncheckedNodes) > 0 {
		c.Warn(fmt.Sprintf("node %s is down; check that it has the source's properties file", client.IDs(r.UncheckedNodes)))
	}
	if resp.GetNoSourceAuthorizer() {
		c.Warn("the source has no authorizer, so --acls copies nothing; create the ACLs in this cluster before the cutover")
	}
	c.warnOfExcludedSchemas(req.GetMirror())
	if req.GetValidateOnly() && !req.GetProducersRestarted() && !resp.GetNoOldProducers() {
		c.Warn(mirrors.OldProducerRisk + "; " + mirrors.OldProducerRemedy)
	}
	if len(r.Topics)+len(r.Conflicts) == 0 {
		c.Warn("no topic of the source is selected; check --topics, and that the mirror's user has DESCRIBE on the source's topics")
	}
	return c.Print(command.Result{Value: r, Names: r.Topics, Table: func(t *command.Table) {
		if r.Created {
			t.Line("created mirror %s of cluster %s", r.Name, r.SourceClusterID)
		} else {
			t.Line("mirror %s of cluster %s can be created; nothing was changed", r.Name, r.SourceClusterID)
		}
		switch count := client.Plural(len(r.Topics), "topic"); {
		case len(r.Topics) == 0:
		case r.Created:
			t.Line("%s to copy: %s", count, client.Some(r.Topics))
		default: // a dry run is for checking the selection
			t.Line("%s to copy:", count)
			for _, name := range r.Topics {
				t.Line("  %s%s", name, r.Space.sizeOf(name))
			}
		}
		for _, name := range r.Conflicts {
			t.Line("conflict: the name of topic %s is in use here; %s", name,
				cmp.Or(resp.GetConflictRemedies()[name], "'chronik-server mirror describe' shows the remedy"))
		}
		forecastLines(t, r.Space, r.Risks)
	}})
}

// warnOfExcludedSchemas covers patterns such as __.*, which MirrorMaker excludes by default.
func (c *connection) warnOfExcludedSchemas(m *clusterv1.Mirror) {
	selection, err := mirror.NewSelection(m)
	if err == nil && !selection.Schemas() && !slices.Contains(m.GetExcludeTopics(), metadata.SchemaRegistryTopic) {
		c.Warn("a pattern of --exclude-topics matches " + metadata.SchemaRegistryTopic + ", so no schemas are copied; " +
			"if the records use schemas, remove that pattern, because a mirror never copies internal topics")
	}
}

func (c *connection) alter() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "alter NAME",
		Short: "Change what a mirror copies, or its rate limit",
		Long: "Changes the settings whose flags are given. A flag replaces all patterns of its kind. A topic that is already\n" +
			"mirrored continues when it is no longer selected; delete it to stop that.\n\n" + patternHelp,
		Example: "  chronik-server mirror alter legacy --max-rate 50MiB\n  chronik-server mirror alter legacy --exclude-groups 'test-.*' --acls=false",
		Args:    nameArg,
	}
	settings := addSettingsFlags(cmd)
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		if !settings.any() {
			return command.Usagef("mirror alter needs a setting to change, such as --topics or --max-rate")
		}
		c.Alters = true
		return c.run(cmd, false, func(ctx context.Context) error {
			d, err := mirrors.Describe(ctx, c.Kafka, args[0])
			if err != nil {
				return err
			}
			m := d.GetMirror()
			if err := settings.apply(m); err != nil {
				return err
			}
			if err := mirrors.Alter(ctx, c.Kafka, m); err != nil {
				return err
			}
			if cmd.Flags().Changed("exclude-topics") {
				c.warnOfExcludedSchemas(m)
			}
			s := mirrors.SettingsOf(m)
			return c.Print(command.Result{Value: s, Names: args, Table: func(t *command.Table) {
				t.Line("altered mirror %s", args[0])
				settingsLines(t, s)
			}})
		})
	}
	return cmd
}

func (c *connection) delete() *cobra.Command {
	return &cobra.Command{
		Use:   "delete NAME",
		Short: "Delete a mirror after its cutover",
		Long: "Deletes a mirror that has no read-only topics. Its topics remain, and 'mirror reverse' can still use their\n" +
			"cutover points. Late writes to the source are no longer reported. End a drill with 'mirror undo' first.\n\n" +
			"To abandon a copy instead, pause the mirror and delete its topics first.",
		Example: "  chronik-server mirror delete legacy",
		Args:    nameArg,
		RunE: func(cmd *cobra.Command, args []string) error {
			c.Alters = true
			return c.run(cmd, false, func(ctx context.Context) error {
				brief, cancel := context.WithTimeout(ctx, c.Timeout/2)
				defer cancel()
				last, stateErr := c.state(brief, args[0], nil)
				if err := mirrors.Delete(ctx, c.Kafka, args[0]); err != nil {
					return err
				}
				if stateErr != nil {
					c.Warn(fmt.Sprintf("cannot check the source for late writes: %s; check it before you retire it", client.ErrorText(stateErr, "")))
				}
				if topics := last.LateWrites(); len(topics) > 0 {
					c.Warn(fmt.Sprintf("the source has records that this cluster lacks, at least in %s, and no alert reports them any longer; "+
						"save them before you retire the source", client.Some(topics)))
				}
				return c.Print(command.Result{Value: map[string]string{"deleted": args[0]}, Names: args, Table: func(t *command.Table) {
					t.Line("deleted mirror %s", args[0])
				}})
			})
		},
	}
}
