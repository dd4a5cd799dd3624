package seed

import (
	"fmt"

	"github.com/chronik-stream/chronik/internal/controller"
	"github.com/chronik-stream/chronik/internal/kafkadata"
	"github.com/chronik-stream/chronik/internal/metadata"
)

// reachedLimits reports the kinds of metadata that an import keeps, but of which the controller accepts no more.
func reachedLimits(img *metadata.Image, limits controller.Limits) (findings kafkadata.Findings) {
	for _, kind := range []struct {
		name         string
		count, limit int
	}{
		{"ACLs", img.ACLs().Len(), limits.ACLs},
		{"SCRAM credentials", len(img.ScramCredentials()), limits.Resources},
		{"entities with quotas", len(img.ClientQuotas()), limits.Resources},
		{"configured groups, subscriptions and brokers", len(img.Resources()), limits.Resources},
	} {
		if kind.count >= kind.limit {
			findings = append(findings, kafkadata.Finding{
				Outcome: kafkadata.Changed, Subject: kind.name,
				Detail: fmt.Sprintf("all %d are kept, but Chronik rejects new ones while there are %d or more", kind.count, kind.limit),
				Remedy: "delete the unused ones",
			})
		}
	}
	return findings
}
