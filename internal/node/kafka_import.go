package node

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"path/filepath"
	"slices"

	"github.com/chronik-stream/chronik/internal/cluster"
	"github.com/chronik-stream/chronik/internal/config"
	"github.com/chronik-stream/chronik/internal/kafkadata"
	"github.com/chronik-stream/chronik/internal/kafkadata/kraft"
	"github.com/chronik-stream/chronik/internal/kafkadata/translate"
	"github.com/chronik-stream/chronik/internal/metadata"
	"github.com/chronik-stream/chronik/internal/platform/vfs"
)

// KafkaDirs returns the directories that Kafka uses with a configuration.
func KafkaDirs(cfg *config.Config) kafkadata.Dirs {
	if filepath.Clean(cfg.MetadataLogDir) == filepath.Clean(cfg.DataDir) {
		return kafkadata.Dirs{Data: cfg.DataDir}
	}
	return kafkadata.Dirs{Data: cfg.DataDir, Metadata: cfg.MetadataLogDir}
}

// CheckKafka reports what an import with cfg would do. It only reads. With verify, it reads every batch.
func CheckKafka(ctx context.Context, fsys vfs.FS, cfg *config.Config, verify bool) (*kafkadata.Plan, error) {
	return checkKafka(ctx, fsys, cfg, verify, slog.New(slog.DiscardHandler))
}

func checkKafka(ctx context.Context, fsys vfs.FS, cfg *config.Config, verify bool, log *slog.Logger) (*kafkadata.Plan, error) {
	plan, err := kafkadata.Check(ctx, fsys, kafkadata.Options{Dirs: KafkaDirs(cfg), NodeID: cfg.NodeID, ClusterID: cfg.ClusterID, Verify: verify, Logger: log})
	if err != nil || plan.Metadata == nil {
		return plan, err
	}
	m, err := translateMetadata(fsys, cfg, plan.Metadata)
	if err != nil {
		return nil, err
	}
	plan.Findings = slices.Concat(plan.Findings, m.findings, translate.Settings(cfg, m.image))
	// Initial users may provide an administrator only once the cluster exists.
	if e := lacksAdministrator(cfg, m.image); e != nil && cfg.InitialUsers+cfg.InitialUsersFile == "" {
		plan.Findings = append(plan.Findings, kafkadata.Finding{Outcome: kafkadata.Blocking, Subject: e.Name, Detail: e.Why, Remedy: e.Hint})
	}
	return plan, nil
}

// kafkaMetadata is this node's copy of Kafka's metadata, translated.
type kafkaMetadata struct {
	quorum   translate.Quorum
	image    *metadata.Image
	findings kafkadata.Findings
}

func translateMetadata(fsys vfs.FS, cfg *config.Config, log *kraft.Log) (*kafkaMetadata, error) {
	state, err := kafkadata.MetadataFile(fsys, KafkaDirs(cfg), "quorum-state")
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, fmt.Errorf("read Kafka's quorum state: %w", err)
	}
	quorum, ofQuorum := translate.ReadQuorum(log, state, cfg)
	image, ofImage := translate.Metadata(log, quorum.Voters)
	return &kafkaMetadata{quorum, image, append(ofQuorum, ofImage...)}, nil
}

// convertKafka checks and converts Kafka's directories, if kafka.import allows it. claimDirectory rejects them otherwise.
func (n *Node) convertKafka(ctx context.Context) error {
	if !n.cfg.KafkaImport {
		return nil
	}
	dirs := KafkaDirs(n.cfg)
	if state, err := kafkadata.Detect(n.env.FS, dirs); err != nil || state != kafkadata.Kafka && state != kafkadata.Importing {
		return err
	}
	lock, err := kafkadata.Lock(n.env.FS, dirs)
	if err != nil {
		return err
	}
	defer lock.Close()
	n.log.Info("checking Kafka's data directory", "path", dirs.Data)
	plan, err := checkKafka(ctx, n.env.FS, n.cfg, false, n.loggers.Logger("storage"))
	if err != nil {
		return err
	}
	if err := plan.Findings.Err(); err != nil {
		return mistake{err}
	}
	for _, f := range plan.Findings {
		n.log.Info("import finding", "outcome", f.Outcome, "subject", f.Subject, "detail", f.Detail)
	}
	if err = n.awaitApproval(ctx, plan); err == nil {
		err = plan.Import(ctx)
	}
	if errors.Is(err, context.Canceled) {
		return errors.New("the import was interrupted; start the node again to resume it")
	}
	return err
}

// awaitApproval is the part of the check that needs the controllers: their metadata must not be older than this node's.
func (n *Node) awaitApproval(ctx context.Context, plan *kafkadata.Plan) error {
	o := n.configuredClusterOptions()
	o.DirectoryID, o.SaveIdentity = newID(), func(cluster.Identity) error { return errors.ErrUnsupported } // it has no directory yet
	o.ClusterID, o.Kafka = plan.ClusterID, translate.Data(plan.Origin, plan.Metadata)
	// The quorum state matters only for a static quorum, whose addresses are configured.
	if quorum, _ := translate.ReadQuorum(plan.Metadata, nil, n.cfg); quorum.Dynamic {
		useVoters(&o, quorum)
	}
	return cluster.AwaitKafkaApproval(ctx, o)
}

// offerKafkaData adds what the cluster needs to know of a converted directory, until the node has registered once.
func (n *Node) offerKafkaData(o *cluster.Options) error {
	if n.dir.registered.Epoch > 0 {
		return nil
	}
	origin, err := kafkadata.LoadOrigin(n.dir.fs, n.dir.path)
	if errors.Is(err, fs.ErrNotExist) {
		if n.cfg.KafkaImport && n.dir.fresh {
			n.log.Warn("found no Kafka data to import; starting empty", "data_dir", n.dir.path, "advice", "if this node had data, check log.dirs and its volume")
		}
		return nil
	} else if err != nil {
		return err
	}
	log, err := kafkadata.ReadMetadata(n.dir.fs, KafkaDirs(n.cfg))
	if err != nil {
		return err
	}
	m, err := translateMetadata(n.dir.fs, n.cfg, log)
	if err != nil {
		return err
	}
	if err := m.findings.Err(); err != nil { // the configuration has changed since the conversion
		return mistake{err}
	}
	n.dir.kafkaClean = origin.Clean
	o.ClusterID, o.Seed, o.Kafka = origin.ClusterID, m.image, translate.Data(origin, log)
	o.Kafka.MinInsyncReplicas = n.cfg.MinInsyncReplicas
	if m.quorum.Dynamic {
		useVoters(o, m.quorum)
	}
	return nil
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
