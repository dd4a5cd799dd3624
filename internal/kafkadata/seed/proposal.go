package seed

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"path/filepath"
	"slices"

	"github.com/chronik-stream/chronik/internal/config"
	"github.com/chronik-stream/chronik/internal/kafkadata"
	"github.com/chronik-stream/chronik/internal/kafkadata/kraft"
	"github.com/chronik-stream/chronik/internal/kafkadata/translate"
	"github.com/chronik-stream/chronik/internal/metadata"
	"github.com/chronik-stream/chronik/internal/platform/vfs"
)

// Dirs returns the directories that Kafka uses with a configuration.
func Dirs(cfg *config.Config) kafkadata.Dirs {
	if filepath.Clean(cfg.MetadataLogDir) == filepath.Clean(cfg.DataDir) {
		return kafkadata.Dirs{Data: cfg.DataDir}
	}
	return kafkadata.Dirs{Data: cfg.DataDir, Metadata: cfg.MetadataLogDir}
}

// Proposal is a node's copy of Kafka's metadata, translated.
type Proposal struct {
	Quorum   translate.Quorum
	Image    *metadata.Image
	Findings kafkadata.Findings
}

// Propose translates Kafka's metadata log.
func Propose(fsys vfs.FS, cfg *config.Config, log *kraft.Log) (*Proposal, error) {
	state, err := kafkadata.MetadataFile(fsys, Dirs(cfg), "quorum-state")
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
	plan, err := kafkadata.Check(ctx, fsys, kafkadata.Options{
		Dirs: Dirs(cfg), NodeID: cfg.NodeID, ClusterID: cfg.ClusterID, Depth: depth, Logger: log,
		Defaults: kafkadata.Defaults{MinISR: cfg.MinInsyncReplicas, UncleanElection: cfg.UncleanLeaderElection},
	})
	if err != nil || plan.Metadata == nil {
		return plan, nil, err
	}
	proposal, err := Propose(fsys, cfg, plan.Metadata)
	if err != nil {
		return nil, nil, err
	}
	plan.CheckRetention(translate.InheritedRetention(cfg, proposal.Image), cfg.LogRetentionCheck)
	plan.CheckOffsetRetention(cfg.OffsetsRetention, cfg.OffsetsRetentionCheck)
	plan.Findings = slices.Concat(plan.Findings, proposal.Findings, translate.Settings(cfg, proposal.Image))
	return plan, proposal.Image, nil
}
