package seed

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"slices"
	"strings"

	"github.com/chronik-stream/chronik/internal/config"
	"github.com/chronik-stream/chronik/internal/controller"
	"github.com/chronik-stream/chronik/internal/kafkadata"
	"github.com/chronik-stream/chronik/internal/kafkadata/kraft"
	"github.com/chronik-stream/chronik/internal/kafkadata/translate"
	"github.com/chronik-stream/chronik/internal/metadata"
	"github.com/chronik-stream/chronik/internal/platform/vfs"
	"github.com/chronik-stream/chronik/internal/storage/datadir"
)

// Dirs returns the directories of a configuration. Their content shows which is the metadata directory.
func Dirs(fsys vfs.FS, cfg *config.Config) (kafkadata.Dirs, error) {
	layout, err := datadir.Survey(fsys, cfg.MetadataDir, cfg.LogDirs, cfg.DiskStallTimeout)
	return DirsAt(cfg, layout.Metadata), err
}

// DirsAt is Dirs for a known metadata directory.
func DirsAt(cfg *config.Config, metadataDir string) kafkadata.Dirs {
	others := slices.DeleteFunc(slices.Clone(cfg.LogDirs), func(p string) bool { return datadir.SamePath(p, metadataDir) })
	d := kafkadata.Dirs{Data: metadataDir, Others: others, MetadataOnly: len(others) == len(cfg.LogDirs)}
	if !slices.ContainsFunc(d.All(), func(p string) bool { return datadir.SamePath(p, cfg.MetadataLogDir) }) {
		d.Metadata = cfg.MetadataLogDir
	}
	return d
}

// Proposal is a node's copy of Kafka's metadata, translated.
type Proposal struct {
	Quorum   translate.Quorum
	Image    *metadata.Image
	Findings kafkadata.Findings
}

// Propose translates Kafka's metadata log.
func Propose(fsys vfs.FS, cfg *config.Config, dirs kafkadata.Dirs, log *kraft.Log) (*Proposal, error) {
	state, err := kafkadata.MetadataFile(fsys, dirs, "quorum-state")
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, fmt.Errorf("read Kafka's quorum state: %w", err)
	}
	quorum, ofQuorum := translate.ReadQuorum(log, state, cfg)
	image, ofImage := translate.Metadata(log, quorum.Voters)
	return &Proposal{Quorum: quorum, Image: image, Findings: append(ofQuorum, ofImage...)}, nil
}

// Check is kafkadata.Check with the findings about the metadata and the settings. It also returns the translated
// metadata, which is nil if the metadata log cannot be read.
func Check(ctx context.Context, fsys vfs.FS, cfg *config.Config, depth kafkadata.Depth, log *slog.Logger) (*kafkadata.Plan, *metadata.Image, error) {
	dirs, err := Dirs(fsys, cfg)
	if err != nil {
		return nil, nil, err
	}
	clusterID, _ := cfg.Lookup("cluster.id")
	plan, err := kafkadata.Check(ctx, fsys, kafkadata.Options{
		Dirs: dirs, NodeID: cfg.NodeID, ClusterID: cfg.ClusterID, ClusterIDPlace: clusterID.Origin.Place, Depth: depth, Logger: log,
		Defaults:      kafkadata.Defaults{MinISR: cfg.MinInsyncReplicas, UncleanElection: cfg.UncleanLeaderElection},
		CleanupPolicy: strings.Join(cfg.LogCleanupPolicy, ","),
	})
	if err != nil || plan.Metadata == nil {
		return plan, nil, err
	}
	proposal, err := Propose(fsys, cfg, dirs, plan.Metadata)
	if err != nil {
		return nil, nil, err
	}
	plan.CheckRetention(translate.InheritedRetention(cfg, proposal.Image), cfg.LogRetentionCheck)
	if err := plan.CheckCoordinators(ctx, cfg.OffsetsRetention, cfg.OffsetsRetentionCheck, cfg.KafkaAcceptLoss); err != nil {
		return nil, nil, err
	}
	plan.Findings = slices.Concat(plan.Findings, proposal.Findings, translate.Admission(cfg, plan.Metadata), translate.RaftStores(cfg, plan.Metadata),
		translate.Settings(cfg, plan.Metadata, proposal.Image), translate.TimestampLimits(cfg, plan.Metadata, proposal.Image),
		reachedLimits(proposal.Image, controller.DefaultLimits()))
	return plan, proposal.Image, nil
}
