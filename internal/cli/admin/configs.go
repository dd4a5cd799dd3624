package admin

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/chronik-stream/chronik/internal/cli/command"
	"github.com/chronik-stream/chronik/internal/client"
	"github.com/chronik-stream/chronik/internal/client/health"
	"github.com/chronik-stream/chronik/internal/config"
)

func valueText(e client.ConfigEntry) string {
	if e.Sensitive {
		return "(sensitive)"
	}
	return pointed(e.Value)
}

func pointed(s *string) string {
	if s == nil {
		return "null"
	}
	return command.OrDash(*s)
}

// describeConfigs asks for an entity's configurations: all, or those of the given names.
func (c *connection) describeConfigs(ctx context.Context, e entity, names []string) ([]client.ConfigEntry, error) {
	list, err := client.DescribeConfigs(ctx, c.Kafka, e.kind, e.name, names)
	if errors.As(err, new(*kerr.Error)) {
		return nil, c.entityError(ctx, e, err, nil, "read")
	}
	if err != nil {
		return nil, c.unreached(ctx, e, err)
	}
	return list, nil
}

// unreached words why an entity could not be asked about. That a broker does not serve is found out by the client library, which has only a text for it.
func (c *connection) unreached(ctx context.Context, e entity, err error) error {
	if e.kind != kmsg.ConfigResourceTypeBroker || err.Error() != "unknown broker" {
		return err
	}
	if slices.ContainsFunc(c.allNodes(ctx), func(n health.Node) bool { return strconv.Itoa(int(n.ID)) == e.name }) {
		return fmt.Errorf("broker %s is down, and only it can read or change its own configurations; start it first", e.name)
	}
	return command.NotFoundf("broker %s does not exist; 'chronik-server cluster status' lists the brokers", e.name)
}

// entityError makes an error from a broker's error code for an entity.
func (c *connection) entityError(ctx context.Context, e entity, err error, message *string, do string) error {
	if err == nil {
		return nil
	}
	if errors.Is(err, kerr.UnknownTopicOrPartition) {
		topics, _ := c.Admin.ListTopicsWithInternal(ctx)
		return c.NoTopic(ctx, e.name, topics)
	}
	text := ""
	if message != nil {
		text = *message
	}
	return fmt.Errorf("cannot %s the configurations of %s: %s", do, e, c.KafkaErrorText(err, text))
}

// parseSets reads several texts with configops.ParseSet.
func parseSets(texts []string) ([]client.ConfigChange, error) {
	var changes []client.ConfigChange
	for _, text := range texts {
		change, err := client.ParseConfigChange(text)
		if err != nil {
			return nil, err
		}
		changes = append(changes, change)
	}
	return changes, nil
}

// unsets returns the changes that unset configurations.
func unsets(names []string) []client.ConfigChange {
	var changes []client.ConfigChange
	for _, name := range names {
		changes = append(changes, client.ConfigChange{Op: kmsg.IncrementalAlterConfigOpDelete, Name: name})
	}
	return changes
}

// runAlterConfigs connects, reports the risks of the changes, and applies them.
func (c *connection) runAlterConfigs(cmd *cobra.Command, f consent, entities []entity, changes []client.ConfigChange) error {
	return c.runRisky(cmd, f,
		func(ctx context.Context) ([]string, error) { return c.assessConfigs(ctx, entities, changes), nil },
		func(ctx context.Context) error { return c.alterConfigs(ctx, entities, changes, f.dryRun) })
}

// alterConfigs changes configurations of one or more entities, each of them whole or not at all.
func (c *connection) alterConfigs(ctx context.Context, entities []entity, changes []client.ConfigChange, dryRun bool) error {
	req := kmsg.NewPtrIncrementalAlterConfigsRequest()
	req.ValidateOnly = dryRun
	for _, e := range entities {
		if err := c.checkUnsets(ctx, e, changes); err != nil {
			return err
		}
		resource := kmsg.NewIncrementalAlterConfigsRequestResource()
		resource.ResourceType, resource.ResourceName = e.kind, e.name
		for _, change := range changes {
			k := kmsg.NewIncrementalAlterConfigsRequestResourceConfig()
			k.Name, k.Op, k.Value = change.Name, change.Op, change.Value
			resource.Configs = append(resource.Configs, k)
		}
		req.Resources = append(req.Resources, resource)
	}
	resp, err := req.RequestWith(ctx, c.Kafka)
	if err != nil {
		return c.unreached(ctx, entities[0], err)
	}
	var changed []string
	var failed error
	t := &command.Table{}
	for _, r := range resp.Resources {
		e := entity{r.ResourceType, r.ResourceName}
		if err := c.entityError(ctx, e, kerr.ErrorForCode(r.ErrorCode), r.ErrorMessage, "change"); err != nil {
			_ = c.Failf("%v", err)
			failed = command.Exit(command.ExitCode(err))
			continue
		}
		changed = append(changed, e.name)
		if dryRun {
			t.Line("dry run: %s would be changed", e)
		} else {
			t.Line("changed %s", e)
		}
	}
	return errors.Join(c.Print(command.Result{Value: client.NonNil(changed), Names: changed, Table: func(out *command.Table) { *out = *t }}), failed)
}

// checkUnsets finds misspelt names, because the cluster returns no error when an unknown configuration is unset.
func (c *connection) checkUnsets(ctx context.Context, e entity, changes []client.ConfigChange) error {
	for _, change := range changes {
		if change.Op != kmsg.IncrementalAlterConfigOpDelete || config.Kind(e.kind).Lookup(change.Name) != nil {
			continue
		}
		if _, err := c.findConfigs(ctx, e, []string{change.Name}); err != nil { // the cluster may know more than this program
			return err
		}
	}
	return nil
}

// findConfigs describes configurations by their names. One that does not exist is an error.
func (c *connection) findConfigs(ctx context.Context, e entity, names []string) ([]client.ConfigEntry, error) {
	names = slices.Clone(names)
	for i, name := range names {
		if p := config.Kind(e.kind).Lookup(name); p != nil {
			names[i] = p.Name // with the name of a listener in lower case, as the cluster keeps it
		}
	}
	list, err := c.describeConfigs(ctx, e, names)
	if err != nil {
		return nil, err
	}
	missing := missingConfigs(list, names)
	if len(missing) > 0 && e.isDefault() {
		inForce, err := c.configsInForce(ctx, missing)
		if err != nil {
			return nil, err
		}
		list = append(list, inForce...)
		missing = missingConfigs(list, names)
	}
	if len(missing) > 0 {
		return nil, c.noConfig(ctx, e, missing[0])
	}
	return list, nil
}
