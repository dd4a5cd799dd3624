package admin

import (
	"context"
	"fmt"

	"github.com/chronik-stream/chronik/internal/ops/configops"
)

// assessConfigs returns the risks of applying changes to entities. It skips an entity that it cannot describe: the
// change itself then reports the error.
func (c *client) assessConfigs(ctx context.Context, entities []entity, changes []configops.Change) (risks []string) {
	for _, change := range changes {
		if !change.MayBeRisky() {
			continue
		}
		for _, e := range entities {
			current, _ := c.describeConfigs(ctx, c.describable(ctx, e), []string{change.Name})
			if risk := change.Risk(e.kind, e.name, current); risk != "" {
				risks = append(risks, fmt.Sprintf("%s of %s %s", change.Name, e, risk))
			}
		}
	}
	return risks
}

// describable returns e, or any broker in place of the cluster-wide default, which describes only what was set.
func (c *client) describable(ctx context.Context, e entity) entity {
	if e.isDefault() {
		if brokers, _ := c.Admin.ListBrokers(ctx); len(brokers) > 0 {
			e.name = fmt.Sprint(brokers[0].NodeID)
		}
	}
	return e
}
