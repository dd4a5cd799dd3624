package admin

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/chronik-stream/chronik/internal/cli/command"
	"github.com/chronik-stream/chronik/internal/client"
)

// featureChange is a level that a cluster's nodes could all work at.
type featureChange struct {
	Name string `json:"name"`
	From int16  `json:"from"`
	To   int16  `json:"to"`
}

func (c *connection) clusterUpgrade() *cobra.Command {
	var dryRun bool
	cmd := &cobra.Command{
		Use:   "upgrade",
		Short: "Enable the new features after a rolling upgrade",
		Long: "Raises the cluster's feature levels to the newest that its nodes support. Run it after every node runs the new\n" +
			"version. Afterward, nodes of an older version cannot start or join, so a rollback is no longer possible.",
		Example: "  chronik-server cluster upgrade --dry-run\n  chronik-server cluster upgrade",
		Args:    command.NoArgs,
	}
	cmd.Flags().BoolVar(&dryRun, "dry-run", false, "validate the change without applying it")
	cmd.RunE = func(cmd *cobra.Command, _ []string) error {
		return c.Run(cmd, false, func(ctx context.Context) error {
			answers, err := c.Admin.ApiVersions(ctx)
			if err != nil {
				return err
			}
			changes, err := newestFeatures(answers)
			if err != nil {
				return err
			}
			if err := oldNodes(answers, changes); err != nil {
				return err
			}
			if err := c.updateFeatures(ctx, changes, dryRun); err != nil {
				return err
			}
			r := command.Result{Value: changes, Table: func(t *command.Table) {
				for _, f := range changes {
					switch {
					case f.From == f.To:
						t.Line("%s is already at the newest level, %d", f.Name, f.To)
					case dryRun:
						t.Line("dry run: %s would be raised from %d to %d", f.Name, f.From, f.To)
					default:
						t.Line("%s raised from %d to %d", f.Name, f.From, f.To)
					}
				}
			}}
			for _, f := range changes {
				r.Names = append(r.Names, f.Name)
			}
			return c.Print(r)
		})
	}
	return cmd
}

// newestFeatures returns the newest level that any node knows of each feature. Whether all do, the cluster knows best.
func newestFeatures(answers kadm.BrokersApiVersions) ([]featureChange, error) {
	changes := map[string]featureChange{}
	var failed error
	for _, a := range answers.Sorted() {
		if a.Err != nil {
			failed = errors.Join(failed, a.Err)
			continue
		}
		var n nodeVersions
		n.fill(a.Raw())
		for _, f := range n.Features {
			was := changes[f.Name]
			changes[f.Name] = featureChange{f.Name, max(was.From, f.Finalized), max(was.To, f.Max)}
		}
	}
	if len(changes) == 0 {
		return nil, errors.Join(errors.New("no node reports any feature levels"), failed)
	}
	return slices.SortedFunc(maps.Values(changes), func(a, b featureChange) int { return cmp.Compare(a.Name, b.Name) }), nil
}

// oldNodes returns an error that names the nodes whose version does not know the newest levels. The controller may be one of them, and says less.
func oldNodes(answers kadm.BrokersApiVersions, changes []featureChange) error {
	var old []int32
	for _, a := range answers.Sorted() {
		if a.Err != nil {
			continue
		}
		var n nodeVersions
		n.fill(a.Raw())
		for _, to := range changes {
			if !slices.ContainsFunc(n.Features, func(f feature) bool { return f.Name == to.Name && f.Max >= to.To }) {
				old = append(old, a.NodeID)
				break
			}
		}
	}
	if len(old) == 0 {
		return nil
	}
	return fmt.Errorf("not every node runs the newest version; upgrade node %s first", client.IDs(old))
}

// updateFeatures raises all features, or none.
func (c *connection) updateFeatures(ctx context.Context, changes []featureChange, dryRun bool) error {
	req := kmsg.NewPtrUpdateFeaturesRequest()
	req.TimeoutMillis, req.ValidateOnly = int32(c.Timeout.Milliseconds()), dryRun
	for _, f := range changes {
		if f.From < f.To {
			u := kmsg.NewUpdateFeaturesRequestFeatureUpdate()
			u.Feature, u.MaxVersionLevel, u.UpgradeType = f.Name, f.To, 1
			req.FeatureUpdates = append(req.FeatureUpdates, u)
		}
	}
	if len(req.FeatureUpdates) == 0 {
		return nil
	}
	resp, err := req.RequestWith(ctx, c.Kafka)
	if err != nil {
		return err
	}
	return client.KafkaError(resp.ErrorCode, resp.ErrorMessage)
}
