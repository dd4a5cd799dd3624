package migration

import (
	"strings"
	"testing"
	"time"

	"github.com/chronik-stream/chronik/internal/config"
	"github.com/chronik-stream/chronik/internal/kafkadata/kraft"
	"github.com/chronik-stream/chronik/internal/security/certs/certstest"
)

// secure gives all Raft ports mutual TLS, and returns their CA.
func (r *rig) secure() *certstest.Authority {
	ca := certstest.New(r.T, "ca")
	for _, n := range r.Nodes {
		own := ca.Node(n.ID, n.Name)
		r.write(n.ID, "/keys/node.pem", string(own.Key)+string(own.Cert))
		r.write(n.ID, "/keys/ca.pem", string(ca.PEM))
		n.Properties["listener.security.protocol.map"] = "RAFT:SSL"
		n.Properties["listener.name.raft.ssl.keystore.location"] = "/keys/node.pem"
		n.Properties["listener.name.raft.ssl.truststore.location"] = "/keys/ca.pem"
	}
	return ca
}

func TestWithTLSAWaitingControllerKnowsKafkasBrokers(t *testing.T) {
	run(t, dedicated, func(r *rig) {
		want := r.healthy()
		r.secure()
		r.Node(1).Start()
		r.Node(r.a).Start()
		time.Sleep(10 * time.Second)
		if log := r.RecentLogs(); strings.Contains(log, "raft.new.nodes") {
			r.T.Errorf("the log advises admitting a broker of Kafka:\n%s", log)
		}
		r.start(2, 3, r.b, r.c)
		r.expect(want)
	})
}

func TestWithTLSABrokersNewerMetadataStopsTheImport(t *testing.T) {
	run(t, dedicated, func(r *rig) {
		r.healthy()
		r.secure()
		r.writeMetadata(1, append(r.log, topic("late", inSync(r.a))...), r.Node(r.a))
		r.Start()
		r.expectAControllerToExit("node 4 has newer Kafka metadata")
	})
}

func TestAnUnreadableDynamicTrustStoreStopsTheImport(t *testing.T) {
	run(t, combined, func(r *rig) {
		const path = "/keys/new-ca.pem"
		ca := r.secure()
		r.writeMetadata(1, append(r.log, kraft.Config{
			ResourceType: int8(config.KindBroker), ResourceName: "1", Name: "listener.name.raft.ssl.truststore.location", Value: new(path),
		}), r.Nodes...)
		r.expectExit(1, "listener RAFT cannot use the new configuration")

		r.write(1, path, string(ca.PEM))
		r.start(1, 2, 3)
	})
}
