package export

import (
	"slices"

	"github.com/chronik-stream/chronik/internal/config"
	"github.com/chronik-stream/chronik/internal/kafkadata"
)

const configurationGuide = "docs/migration/export-configuration.md"

// tlsSettings reports what Kafka needs besides the node's TLS settings. It does not read the stores, because an export may run
// without their volumes, and because the usable formats depend on Kafka's JVM.
func (r *report) tlsSettings(c *config.Config) {
	betweenNodes := c.PortProtocol(config.RaftListener).TLS()
	if betweenNodes {
		r.add(kafkadata.Changed, "TLS between nodes", "Kafka ignores the Raft port's settings, and by default its controller listener accepts "+
			"admin requests without a certificate, even with SSL", "unless that listener already authenticates its clients, use SSL with "+
			"listener.name.NAME.ssl.client.auth=required; protect the inter-broker listener too, as in "+configurationGuide)
	}
	if betweenNodes || slices.ContainsFunc(c.Listeners(), func(l config.Listener) bool { return l.Protocol.TLS() }) {
		r.add(kafkadata.Changed, "TLS stores", "Kafka does not detect PEM, and does not start with a directory or a PEM key that is not in PKCS #8 form",
			"unless Kafka has used these stores before, convert them or set their types, as in "+configurationGuide)
	}
}
