package node

import (
	"context"
	"slices"

	"github.com/chronik-stream/chronik/internal/broker"
	"github.com/chronik-stream/chronik/internal/broker/telemetry"
	"github.com/chronik-stream/chronik/internal/listener"
	"github.com/chronik-stream/chronik/internal/metadata"
	"github.com/chronik-stream/chronik/internal/platform/cgroup"
	"github.com/chronik-stream/chronik/internal/platform/problem"
	"github.com/chronik-stream/chronik/internal/platform/sysmon"
	"github.com/chronik-stream/chronik/internal/platform/vfs"
	"github.com/chronik-stream/chronik/internal/replica"
	"github.com/chronik-stream/chronik/internal/security/certs"
)

// A stage is a point in the startup at which components start to run.
type stage int

const (
	bound      stage = iota // the ports and the data directory are claimed
	recovered               // the logs are recovered
	reconciled              // the broker is registered, and its partitions match the metadata
	unfenced                // the metadata for clients lists this broker
)

// A component is one entry of the list that connects the node's features to its lifecycle. Every field is optional.
type component struct {
	name  string // of run, for errors
	stage stage
	// run starts in its stage, and is stopped before the components that started earlier.
	run func(context.Context) error
	// images gets each metadata image, after the components that precede it in the list.
	images metadata.Subscriber
	// problems appear in /healthz and "cluster status".
	problems func() []problem.Problem
	// interrupt ends the waits of requests when the node stops, before any run is stopped.
	interrupt func()
}

// build creates the components that need the data directory. None of them runs yet.
func (n *Node) build(ctx context.Context) (err error) {
	if err := n.buildPartitions(); err != nil {
		return err
	}
	if err := n.buildStores(); err != nil {
		return err
	}
	if n.users, err = n.initialUsers(); err != nil {
		return err
	}
	n.buildShares()
	receiver, clientMetrics, err := n.newTelemetry()
	if err != nil {
		return err
	}
	n.buildRegistry()
	n.groups = n.newGroups()
	n.txns = n.newTransactions()
	n.buildMirroring()
	if err := n.buildBroker(ctx, receiver); err != nil {
		return err
	}
	n.env.Registry.MustRegister(newDiskMetric(n.cluster.Image))
	reconfigurer, originals := newReconfigurer(n), n.newKafkaOriginals()

	n.life.components = slices.Concat(
		[]component{
			{name: "audit", run: n.audit.Run},
			{name: "admin", run: n.net.admin.Run},
			{problems: n.dirs.Problems},
			{name: "registration recorder", run: n.notes.Run},
		},
		n.anchorComponents(),
		n.portComponents(),
		n.storeComponents(),
		n.mirrors.components(),
		clientMetrics,
		[]component{
			{name: "cluster", run: n.cluster.Run, problems: n.cluster.Problems},
			// The broker learns of deleted users without waiting for the partitions, and those open with current settings.
			{images: n.broker},
			{name: "reconfigure", stage: reconciled, run: reconfigurer.Run, images: reconfigurer},
			{images: n.quotas},

			{images: n.dirs},
			{name: "zone relay", stage: recovered, run: n.relay.Run, images: n.relay, problems: n.relay.Problems},
			{name: "replication", stage: recovered, run: n.fetchers.Run},
			{name: "replicas", stage: recovered, run: n.runReplicas, images: n.replicas, problems: n.replicas.Problems},
			{name: "repair", stage: recovered, run: n.repairer.Run, problems: n.repairer.Problems},
			{name: "moves", stage: unfenced, run: n.mover.Run, problems: n.mover.Problems},
			{images: n.fetchers, problems: n.fetchers.Problems},
		},
		// The coordinators follow the replicas, because a partition must be led here before a coordinator loads it.
		n.shares.components(),
		[]component{
			{name: "groups", stage: recovered, run: n.groups.Run, images: n.groups, problems: n.groups.Problems},
			{name: "transactions", stage: recovered, run: n.txns.Run, images: n.txns, problems: n.txns.Problems},
		},
		n.registry.components(n.cfg.NodeID),
		[]component{
			{images: n.unclean},
			{name: "Kafka originals", stage: reconciled, run: originals.Run, images: originals, problems: originals.Problems},
			{images: &addressWatch{log: n.log}},
			{interrupt: n.newExporter().Close},
			{name: "kafka", stage: unfenced, run: n.listener.Run},
		},
	)
	for _, c := range n.life.components {
		if c.images != nil {
			n.cluster.Subscribe(c.images)
		}
	}
	if n.env.AfterImage != nil {
		n.cluster.Subscribe(afterImage(n.env.AfterImage))
	}
	return nil
}

// afterImage makes Env.AfterImage a metadata.Subscriber.
type afterImage func()

func (f afterImage) OnImage(*metadata.Image, *metadata.Delta) { f() }

func (n *Node) startComponents(s stage) {
	for _, c := range n.life.components {
		if c.run != nil && c.stage == s {
			n.life.parts.start(c.name, c.run)
		}
	}
}

func (n *Node) interruptComponents() {
	for _, c := range n.life.components {
		if c.interrupt != nil {
			c.interrupt()
		}
	}
}

// buildPartitions creates the logs, their replicas, and replication.
func (n *Node) buildPartitions() (err error) {
	if n.replicas, err = replica.New(n.replicaOptions()); err != nil {
		return err
	}
	n.replicas.SetLinger(n.cfg.LogFlushLinger)
	n.memory = clientMemory(n.cfg.QueuedMaxRequestBytes, n.cfg.MemoryLimit)
	options := n.storageOptions()
	if n.env.OwnsProcess && n.cfg.LogFlushAnchor {
		n.anchor = sysmon.NewAnchor(cgroup.CPU(func(name string) ([]byte, error) { return vfs.ReadFile(vfs.OS{}, name) }))
		options.OnRound = n.anchor.Round
	}
	if err := n.buildDirectories(options); err != nil {
		return err
	}
	if err := n.buildRelay(); err != nil {
		return err
	}
	n.replicate()
	return nil
}

// buildBroker creates the request handlers and their listener. clientMetrics may be nil.
func (n *Node) buildBroker(ctx context.Context, clientMetrics *telemetry.Receiver) (err error) {
	if n.broker, err = broker.New(n.brokerOptions(clientMetrics)); err != nil {
		return err
	}
	options, err := n.listenerOptions(ctx)
	if err != nil {
		return err
	}
	var ports []listener.Port
	for _, p := range n.net.ports {
		ports = append(ports, listener.Port{Listener: p.early, Endpoint: p.endpoint})
	}
	n.listener, err = listener.New(options, ports...)
	return err
}

func (n *Node) anchorComponents() []component {
	if n.anchor == nil {
		return nil
	}
	return []component{{name: "anchor", run: n.anchor.Run}}
}

// portComponents accept connections before the node is ready, and keep the keys of tokens, Kerberos and TLS current.
func (n *Node) portComponents() (list []component) {
	for _, p := range n.net.ports {
		list = append(list, component{name: "kafka port", run: p.early.Run})
		if p.tokens != nil {
			list = append(list, keysComponent(p.tokens, p.Name, n.cfg.NodeID))
		}
		if p.kerberos != nil {
			list = append(list, n.keytabComponent(p))
		}
	}
	if keepers := n.keepers(); len(keepers) > 0 {
		list = append(list, component{name: "certificates", problems: n.certificateProblems, run: func(ctx context.Context) error {
			return certs.Run(ctx, keepers, n.net.certificates)
		}})
	}
	return list
}
