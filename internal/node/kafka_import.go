package node

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"net"
	"slices"
	"syscall"
	"time"

	"github.com/chronik-stream/chronik/internal/cluster"
	"github.com/chronik-stream/chronik/internal/config"
	"github.com/chronik-stream/chronik/internal/kafkadata"
	"github.com/chronik-stream/chronik/internal/kafkadata/seed"
	"github.com/chronik-stream/chronik/internal/kafkadata/translate"
	"github.com/chronik-stream/chronik/internal/storage/datadir"
	clusterv1 "github.com/chronik-stream/chronik/proto/cluster/v1"
)

// errStoppedBeforeImport means that the node was stopped before it changed a file, which counts as a clean shutdown.
var errStoppedBeforeImport = errors.New("the node was stopped before the import")

// convertKafka checks and converts Kafka's directories, if kafka.import allows it. claimDirectory rejects them otherwise.
func (n *Node) convertKafka(ctx context.Context) error {
	if !n.cfg.KafkaImport {
		return nil
	}
	dirs := seed.DirsAt(n.cfg, n.layout.Metadata)
	if !n.cfg.ReplaceDisk && !n.cfg.ReplaceDiskAuto {
		err := kafkadata.CheckDataMounted(n.env.FS, dirs)
		if err != nil {
			return mistake{err}
		}
	}
	if state, err := kafkadata.Detect(n.env.FS, dirs); err != nil || state != kafkadata.Kafka && state != kafkadata.Importing {
		return err
	}
	lock, err := kafkadata.LockOnline(n.env.FS, dirs, kafkadata.OfflineRemedy)
	if err != nil {
		return err
	}
	defer lock.Close()
	err = n.checkControllerStopped(ctx)
	if err != nil {
		return err
	}
	n.log.Info("checking Kafka's data directory", "path", dirs.Data)
	plan, err := checkKafka(ctx, n.cfg, n.env, kafkadata.Quick, n.loggers.Logger("storage"))
	if errors.Is(err, context.Canceled) {
		return errStoppedBeforeImport
	}
	if err != nil {
		return err
	}
	if err := plan.Findings.Err(); err != nil {
		return mistake{err}
	}
	for _, f := range plan.Findings {
		n.log.Info("import finding", "outcome", f.Outcome, "subject", f.Subject, "detail", f.Detail)
	}
	err = n.awaitApproval(ctx, plan)
	if errors.Is(err, context.Canceled) {
		return errStoppedBeforeImport
	}
	if err == nil {
		err = plan.Import(ctx)
	}
	if errors.Is(err, context.Canceled) {
		return errors.New("the import was interrupted; start the node again to resume it")
	}
	if err == nil {
		n.layout, err = datadir.Survey(n.env.FS, n.cfg.MetadataDir, n.cfg.LogDirs, n.cfg.DiskStallTimeout)
	}
	return err
}

// checkControllerStopped returns an error if Kafka's controller may still be running. A dedicated controller of Kafka 3.3 does not
// lock its directory. A running broker needs no such check, because the node has already bound its listeners.
func (n *Node) checkControllerStopped(ctx context.Context) error {
	addr := n.cfg.RaftListenAddr()
	if addr == "" || !n.cfg.HasRole(config.RoleController) {
		return nil
	}
	bound, err := n.env.Network.Listen(ctx, "tcp", addr)
	if errors.Is(err, syscall.EADDRINUSE) {
		return fmt.Errorf("cannot import Kafka's data: the controller port %s is in use; stop Kafka's controller, or the other process that uses it", addr)
	}
	if err != nil {
		return nil // binding the Raft port reports it with its remedy
	}
	return bound.Close()
}

// awaitApproval is the part of the check that needs the controllers: their metadata must not be older than this node's.
func (n *Node) awaitApproval(ctx context.Context, plan *kafkadata.Plan) error {
	o := n.configuredClusterOptions()
	o.DirectoryID, o.SaveIdentity = newID(), func(cluster.Identity) error { return errors.ErrUnsupported } // it has no directory yet
	seeder := seed.NewSeeder(o.NodeID, translate.Data(plan.Origin, plan.Metadata), o.Logger)
	o.ClusterID, o.Seeders = plan.ClusterID, []cluster.Seeder{seeder}
	// The quorum state matters only for a static quorum, whose addresses are configured.
	if quorum, _ := translate.ReadQuorum(plan.Metadata, nil, n.cfg); quorum.Dynamic {
		useVoters(&o, quorum)
	}
	if n.env.NoQuorum != nil { // watchQuorum starts only after the conversion
		report := time.AfterFunc(quorumPatience, n.env.NoQuorum)
		defer report.Stop()
	}
	return cluster.AwaitApproval(ctx, o, seeder)
}

// offerKafkaData adds the Seeder of an import. It offers a converted directory until the node has registered once.
func (n *Node) offerKafkaData(o *cluster.Options) error {
	data, err := n.proposeKafkaMetadata(o)
	o.Seeders = append(o.Seeders, seed.NewSeeder(o.NodeID, data, o.Logger))
	return err
}

// proposeKafkaMetadata returns nil if the node has nothing to offer.
func (n *Node) proposeKafkaMetadata(o *cluster.Options) (*clusterv1.KafkaData, error) {
	if n.dir.registered.Epoch > 0 {
		return nil, nil
	}
	origin, err := kafkadata.LoadOrigin(n.dir.fs, n.dir.path)
	if errors.Is(err, fs.ErrNotExist) {
		if n.cfg.KafkaImport && n.dir.fresh {
			n.log.Warn("found no Kafka data to import; starting empty", "data_dir", n.dir.path, "advice", "if this node had data, check log.dirs and its volume")
		}
		return nil, nil
	} else if err != nil {
		return nil, err
	}
	dirs := seed.DirsAt(n.cfg, n.dir.path)
	log, err := kafkadata.ReadMetadata(n.dir.fs, dirs)
	if err != nil {
		return nil, err
	}
	proposal, err := seed.Propose(n.dir.fs, n.cfg, dirs, log)
	if err != nil {
		return nil, err
	}
	if err := proposal.Findings.Err(); err != nil { // the configuration has changed since the conversion
		return nil, mistake{err}
	}
	n.dir.fromKafka, n.dir.kafkaClean = true, origin.Clean
	o.ClusterID, o.Proposal = origin.ClusterID, proposal.Image
	o.Expected = expectedNodes(proposal)
	if proposal.Quorum.Dynamic {
		useVoters(o, proposal.Quorum)
	}
	data := translate.Data(origin, log)
	data.MinInsyncReplicas = n.cfg.MinInsyncReplicas
	data.RegistryEpoch, err = kafkadata.UndoneRegistryEpoch(n.dir.fs, n.dir.path)
	return data, err
}

// expectedNodes returns the voters and brokers in this node's copy of Kafka's metadata. The voters must hear from the
// brokers before they bootstrap, because a broker may have newer metadata.
func expectedNodes(proposal *seed.Proposal) (nodes []cluster.Peer) {
	for _, p := range proposal.Quorum.Peers {
		nodes = append(nodes, cluster.Peer{ID: p.ID, Address: p.Addr()})
	}
	for _, b := range proposal.Image.Brokers() {
		for _, l := range b.Listeners {
			nodes = append(nodes, cluster.Peer{ID: b.ID, Address: net.JoinHostPort(l.Host, "0")})
		}
	}
	return nodes
}

// useVoters makes the voters of Kafka's dynamic quorum bootstrap together, and all other nodes join them.
func useVoters(o *cluster.Options, q translate.Quorum) {
	o.Listed, o.JoinAwaitAll = slices.Contains(q.Voters, o.NodeID), false
	if o.Listed {
		o.Join = nil
	}
	for _, p := range q.Peers {
		if o.Listed {
			o.Peers = append(o.Peers, cluster.Peer{ID: p.ID, Address: p.Addr()})
		} else {
			o.Join = append(slices.Clip(o.Join), p.Addr())
		}
	}
}
