package rig

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/chronik-stream/chronik/test/harness/kafka"
	"github.com/chronik-stream/chronik/test/harness/proctest"
)

const (
	secureListener = "SASL_SSL"
	scramUser      = "bench"
	scramPassword  = "bench-secret"
)

// SecureArgs returns the arguments with which the load tool connects to SecureAddr.
func (b *Broker) SecureArgs() []string {
	return []string{"-bootstrap", b.SecureAddr, "-tls", "-scram", scramUser + ":" + scramPassword}
}

// secureSettings configure the secure listener of both products, with the same certificate.
func (r *Rig) secureSettings(ctx context.Context) ([]string, error) {
	keys, err := r.certificate(ctx)
	return []string{"ssl.keystore.type=PEM", "ssl.keystore.location=" + keys, "sasl.enabled.mechanisms=SCRAM-SHA-256"}, err
}

// ClusterWithSCRAM is Cluster with a second listener, for TLS and SCRAM.
func (r *Rig) ClusterWithSCRAM(ctx context.Context, nodes int) (*Broker, error) {
	settings, err := r.secureSettings(ctx)
	if err != nil {
		return nil, err
	}
	b, err := r.cluster(ctx, proctest.Config{Nodes: nodes, Listeners: []string{secureListener}}, settings)
	if err != nil {
		return nil, err
	}
	return b.withUser(ctx)
}

// KafkaWithSCRAM is ClusterWithSCRAM for Apache Kafka.
func (r *Rig) KafkaWithSCRAM(ctx context.Context, nodes int) (*Broker, error) {
	settings, err := r.secureSettings(ctx)
	if err != nil {
		return nil, err
	}
	config := r.kafkaConfig(nodes, append(settings,
		"listener.security.protocol.map=PLAINTEXT:PLAINTEXT,CONTROLLER:PLAINTEXT,SASL_SSL:SASL_SSL",
		"listener.name.sasl_ssl.scram-sha-256.sasl.jaas.config=org.apache.kafka.common.security.scram.ScramLoginModule required;"))
	cluster, err := kafka.New(config)
	if err != nil {
		return nil, err
	}
	var addrs []string
	for _, n := range cluster.Nodes {
		addrs = append(addrs, n.SpareAddr)
		err = errors.Join(err, n.Configure(
			fmt.Sprintf("listeners=PLAINTEXT://%s,CONTROLLER://%s,%s://%s", n.Addr, n.ControllerAddr, secureListener, n.SpareAddr)))
	}
	if err != nil {
		return nil, err
	}
	b, err := boot(ctx, cluster, config.Dir)
	if err != nil {
		return nil, err
	}
	b.SecureAddr = strings.Join(addrs, ",")
	return b.withUser(ctx)
}

// withUser creates the user of SecureArgs. It stops the broker if that fails.
func (b *Broker) withUser(ctx context.Context) (_ *Broker, err error) {
	defer func() {
		if err != nil {
			b.Stop()
		}
	}()
	client, err := b.Client()
	if err != nil {
		return nil, err
	}
	defer client.Close()
	user := kadm.UpsertSCRAM{User: scramUser, Password: scramPassword, Mechanism: kadm.ScramSha256, Iterations: 4096}
	results, err := kadm.NewClient(client).AlterUserSCRAMs(ctx, nil, []kadm.UpsertSCRAM{user})
	if err := errors.Join(err, results.Error()); err != nil {
		return nil, fmt.Errorf("create a SCRAM user: %w", err)
	}
	return b, Sleep(ctx, time.Second) // brokers apply the change asynchronously
}
