package migration

import (
	"testing"

	"github.com/chronik-stream/chronik/internal/kafkadata/kraft"
)

func TestDynamicMechanismsBlockUntilTheConfigurationHasThem(t *testing.T) {
	run(t, combined, func(r *rig) {
		const mechanisms = "sasl.enabled.mechanisms"
		r.log = append(r.log, kraft.Config{ResourceType: 4, ResourceName: "1", Name: mechanisms, Value: new("PLAIN")})
		r.writeMetadata(1, r.log, r.Nodes...)
		r.expectExit(1, "Kafka may have applied it at a restart")
		if r.exists(1, "kafka.original") {
			r.T.Fatal("a blocked import has moved files")
		}
		r.Node(1).Properties[mechanisms] = "PLAIN"
		r.start(1, 2, 3)
	})
}
