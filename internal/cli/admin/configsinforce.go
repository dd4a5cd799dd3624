package admin

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/chronik-stream/chronik/internal/cli/command"
	"github.com/chronik-stream/chronik/internal/client"
)

// missingConfigs returns the names that the list lacks.
func missingConfigs(list []client.ConfigEntry, names []string) []string {
	var missing []string
	for _, name := range names {
		if !slices.ContainsFunc(list, func(k client.ConfigEntry) bool { return k.Name == name }) {
			missing = append(missing, name)
		}
	}
	return missing
}

// noConfig says that an entity, or any broker where it is the default for them, has no configuration of a name.
func (c *connection) noConfig(ctx context.Context, e entity, name string) error {
	who := e.String()
	var all []client.ConfigEntry
	if e.isDefault() {
		who = "a broker"
		all, _ = c.configsInForce(ctx, nil)
	} else {
		all, _ = c.describeConfigs(ctx, e, nil)
	}
	var known []string
	for _, k := range all {
		known = append(known, k.Name)
	}
	return command.NotFoundf("%s has no configuration %q%s", who, name, command.Suggest(name, known))
}

// configsInForce returns the first broker's values of configurations that are not set for all brokers. It writes a note if other
// brokers have other values. Without names it returns all configurations, and writes no note.
func (c *connection) configsInForce(ctx context.Context, names []string) ([]client.ConfigEntry, error) {
	brokers, err := c.Admin.ListBrokers(ctx)
	if err != nil {
		return nil, err
	}
	var list []client.ConfigEntry
	var failed error
	first := int32(-1)
	others := map[string][]string{} // the different values of other brokers, by name
	for _, id := range brokers.NodeIDs() {
		its, err := c.describeConfigs(ctx, entity{kmsg.ConfigResourceTypeBroker, fmt.Sprint(id)}, names)
		switch {
		case err != nil:
			failed = err
			continue
		case first < 0:
			first, list = id, its
			if len(names) == 0 {
				return list, nil
			}
			continue
		}
		for _, k := range its {
			if i := slices.IndexFunc(list, func(l client.ConfigEntry) bool { return l.Name == k.Name }); i >= 0 && valueText(list[i]) != valueText(k) {
				others[k.Name] = append(others[k.Name], fmt.Sprintf("node %d has %s", id, valueText(k)))
			}
		}
	}
	if first < 0 {
		return nil, failed
	}
	for _, k := range list {
		if differ := others[k.Name]; len(differ) > 0 {
			c.Notef("chronik-server: %s is not set cluster-wide; showing the value of node %d, but %s", k.Name, first, strings.Join(differ, ", "))
		} else {
			c.Notef("chronik-server: %s is not set cluster-wide; showing the value that the nodes use", k.Name)
		}
	}
	return list, nil
}
