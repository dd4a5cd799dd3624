package kafka

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"path/filepath"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/chronik-stream/chronik/internal/cli/command"
	"github.com/chronik-stream/chronik/internal/cluster"
	"github.com/chronik-stream/chronik/internal/config"
	"github.com/chronik-stream/chronik/internal/coordinator"
	"github.com/chronik-stream/chronik/internal/kafkadata"
	"github.com/chronik-stream/chronik/internal/kafkadata/export"
	"github.com/chronik-stream/chronik/internal/kafkadata/seed"
	"github.com/chronik-stream/chronik/internal/platform/vfs"
	"github.com/chronik-stream/chronik/internal/raftstore"
	"github.com/chronik-stream/chronik/internal/registry/confluent"
	"github.com/chronik-stream/chronik/internal/schema"
	"github.com/chronik-stream/chronik/internal/storage/datadir"
)

type exportResult struct {
	Exportable bool               `json:"exportable"`
	Findings   kafkadata.Findings `json:"findings"`
}

type exporter struct {
	*command.Globals
	fs                vfs.OS
	readFrom, writeTo string
	listener, format  string
	listenerGiven     bool
	dryRun, yes       bool
	skipVerify        bool
	skipSpaceCheck    bool
}

func exportCommand(g *command.Globals) *cobra.Command {
	e := &exporter{Globals: g}
	cmd := &cobra.Command{
		Use:   "export",
		Short: "Convert a stopped node's directory for Apache Kafka 4.4",
		Long: "Converts a node's data directory in place, with all its records, groups, transactions, configurations, users and ACLs.\n" +
			"Shut down all nodes cleanly. Run the command with --write-snapshot on the node that stopped last, and with --snapshot\n" +
			"and a copy of that file on all others. A node with newer metadata rejects the file; write a new one there.\n\n" +
			"Check all nodes with --dry-run first, because a converted node cannot rejoin the Chronik cluster. Until Kafka starts,\n" +
			"you can repeat the command, after an interruption or with a newer snapshot.",
		Example: "  chronik-server kafka export --config server.properties --write-snapshot cluster.snapshot --dry-run\n" +
			"  chronik-server kafka export --data-dir /var/lib/chronik --snapshot cluster.snapshot",
		Args: command.NoArgs,
	}
	flags := cmd.Flags()
	command.FormatVar(flags, &e.format)
	flags.StringVar(&e.writeTo, "write-snapshot", "", "use this node's metadata, and write it to a `file` for the other nodes")
	flags.StringVar(&e.readFrom, "snapshot", "", "use the metadata in a `file` that --write-snapshot wrote")
	flags.StringVar(&e.listener, "controller-listener", "", "create a dynamic quorum whose controller listener has this `name` (default: a static quorum)")
	flags.BoolVar(&e.dryRun, "dry-run", false, "check the node and write the snapshot, but do not convert the directory")
	flags.BoolVar(&e.skipVerify, "skip-verify", false, "do not read all records; use it after a dry run has verified them")
	flags.BoolVar(&e.skipSpaceCheck, "skip-space-check", false, "do not estimate the required space; if the disk fills up, neither broker starts")
	flags.BoolVarP(&e.yes, "yes", "y", false, "do not ask for confirmation")
	cmd.RunE = func(cmd *cobra.Command, _ []string) error {
		if (e.readFrom == "") == (e.writeTo == "") {
			return command.Usagef("specify either --write-snapshot FILE, on the node that stopped last, or --snapshot FILE, on the others")
		}
		if e.readFrom != "" && e.listener != "" {
			return command.Usagef("--controller-listener applies only to --write-snapshot; the snapshot already describes the quorum")
		}
		cfg, err := g.Load(cmd, config.ByPeers)
		if err != nil {
			return err
		}
		e.listenerGiven = flags.Changed("controller-listener")
		if e.writeTo != "" && !e.listenerGiven && export.HasDynamicQuorum(cfg) {
			return command.Usagef("the configuration has a dynamic quorum; add --controller-listener with the first of controller.listener.names")
		}
		command.LimitMemory(cfg.MemoryLimit, g.Environ) // the command may run in the node's container
		return e.run(cmd.Context(), cfg)
	}
	return cmd
}

func (e *exporter) run(ctx context.Context, cfg *config.Config) (err error) {
	dirs, err := seed.Dirs(e.fs, cfg)
	if err != nil {
		return err
	}
	home, err := export.Home(e.fs, dirs)
	if err != nil {
		return err
	}
	dirs = seed.DirsAt(cfg, home)
	lock, err := kafkadata.LockOnline(e.fs, dirs, export.OfflineRemedy)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, lock.Close()) }()
	node, err := export.Open(e.fs, dirs, func() (*export.Metadata, error) { return readMetadata(e.fs, dirs.Data) })
	if err != nil {
		return err
	}
	if cfg.Given("node.id") && cfg.NodeID != node.ID { // the report would have another node's addresses, stores and principals
		return fmt.Errorf("%s belongs to node %d, but the configuration has node.id=%d; pass the configuration of node %[2]d", dirs.Data, node.ID, cfg.NodeID)
	}
	err = node.CheckSwappedMetadata(cfg)
	if err != nil {
		return err
	}
	cfg.NodeID = node.ID // selects the dynamic settings; the command does not require node.id
	node.SkipSpaceCheck = e.skipSpaceCheck
	node.EncodeSchemas = func(w io.Writer, records []coordinator.Record, leaderEpoch int32) (export.SchemaDifferences, error) {
		level, _ := schema.ParseLevel(cfg.RegistryCompatibility) // the configuration has checked it
		differences, err := confluent.Encode(w, records, leaderEpoch, level)
		return export.SchemaDifferences(differences), err
	}
	snapshot, err := e.snapshot(node, cfg)
	if err != nil {
		return err
	}
	groups := node.CheckGroups(snapshot, cfg.OffsetsRetention)
	followers := node.PlanFollowers(snapshot, cfg) // before Check, because the logs that it sets aside need less space
	findings, err := node.Check(snapshot)
	if err != nil {
		return err
	}
	findings = slices.Concat(findings, groups, followers, export.StaticSettings(cfg, snapshot), node.CheckPaths(cfg))
	if !e.skipVerify && node.Metadata != nil && export.Blocked(findings) == nil {
		fmt.Fprintf(e.Err, "verifying all records of node %d\n", node.ID)
		defects, err := node.Verify(ctx)
		if err != nil {
			return err
		}
		findings = append(findings, defects...)
	}
	blocked := export.Blocked(findings)
	if err := cmp.Or(printFindings(e.Globals, findings, exportResult{blocked == nil, findings}, e.format), blocked); err != nil {
		return err
	}
	if e.writeTo != "" {
		if err := node.WithReserve(func() error { return snapshot.Save(e.fs, e.writeTo) }); err != nil {
			return fmt.Errorf("write the snapshot: %w; fix the cause, or choose another directory", err)
		}
		fmt.Fprintf(e.Err, "wrote %s, which contains credentials; pass it to any other nodes with --snapshot\n", e.writeTo)
	}
	if e.dryRun {
		_, err := fmt.Fprintf(e.Err, "node %d can be exported; its directory was not changed\n", node.ID)
		return err
	}
	if !e.yes {
		if err := e.Confirm(ctx, fmt.Sprintf("Node %d cannot rejoin the Chronik cluster afterward. Convert %s?", node.ID, strings.Join(dirs.Chronik(), " and "))); err != nil {
			return err
		}
	}
	// An interrupted run may also have left files of root.
	err = errors.Join(node.Convert(ctx, snapshot), node.KeepOwners())
	if err == nil {
		_, err = fmt.Fprintf(e.Err, "exported; when all nodes are, start Kafka 4.4 here with node.id=%d and %s\n", node.ID, node.KafkaPaths(cfg.LogDirs))
	}
	return err
}

func (e *exporter) snapshot(node *export.Node, cfg *config.Config) (*export.Snapshot, error) {
	existing, err := export.LoadSnapshot(e.fs, cmp.Or(e.readFrom, e.writeTo))
	if e.writeTo == "" {
		return existing, err
	}
	if node.Metadata == nil { // a repeated run uses the snapshot of the first
		if errors.Is(err, fs.ErrNotExist) {
			existing, err = export.LoadSnapshot(e.fs, node.SnapshotCopy())
		}
		if err != nil {
			return nil, fmt.Errorf("%w; the conversion has started, so it needs the file of its first run, or of another node", err)
		}
		return existing, e.checkSameQuorum(existing)
	}
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, fmt.Errorf("%s exists and is not a readable snapshot, so it was not overwritten; choose another name", e.writeTo)
	}
	if existing != nil && !existing.Source.SameLog(node.Position) {
		return nil, fmt.Errorf("%s is from another cluster or an earlier export, so it was not overwritten; delete it, or choose another name", e.writeTo)
	}
	if existing != nil && !node.Position.Covers(existing.Source) {
		return nil, fmt.Errorf("%s has newer metadata than this node; pass it with --snapshot, or choose another name", e.writeTo)
	}
	node.Metadata.RestorePause = cfg.Backup.RestorePause
	snapshot, err := export.Translate(node.Metadata, e.listener)
	if err != nil {
		return nil, err
	}
	snapshot.Purges = node.Purges(snapshot.Image)
	return snapshot, nil
}

// checkSameQuorum rejects a --controller-listener that a repeated run cannot apply, because the voters were in the metadata log.
func (e *exporter) checkSameQuorum(s *export.Snapshot) error {
	if !e.listenerGiven || e.listener == s.ControllerListener() {
		return nil
	}
	return fmt.Errorf("the conversion has started with --controller-listener=%q, and this node cannot change it; keep that value, or write "+
		"a new snapshot on a node that is not exported; if all are, cancel the export as in docs/migration/export.md, and start over", s.ControllerListener())
}

// readMetadata works on a copy in memory, because opening the store would write to it.
func readMetadata(fsys vfs.FS, dataDir string) (*export.Metadata, error) {
	dir, store := filepath.Join(dataDir, "__raft_metadata-0"), raftstore.NewMemory()
	if err := store.Load(filepath.Join(dir, "raft.db")); err != nil {
		return nil, fmt.Errorf("read the metadata log: %w", err)
	}
	meta, err := datadir.LoadMeta(fsys, dataDir)
	if err != nil {
		return nil, err
	}
	log, err := cluster.OpenSurvivor(cluster.SurvivorOptions{FS: fsys, DataDir: dataDir, Path: dir, OpenStores: store.Open})
	if errors.Is(err, cluster.ErrNoSurvivor) {
		if registered, _ := datadir.LoadRegistration(fsys, dataDir); registered.Epoch > 0 { // otherwise it has yet to join
			return nil, export.ErrRemoved
		}
	}
	if err != nil {
		return nil, err
	}
	return &export.Metadata{
		Image: log.Image, Term: log.LastTerm, Index: log.LastIndex, ConfigIndex: log.ConfigIndex, Divergent: log.Divergent,
		ConfigMillis: log.ConfigMillis, OutOfSync: log.OutOfSync,
		Voters: log.Voters, Members: append(log.Others, log.Node), InitialVoters: meta.InitialVoters, Replaced: log.Replaced,
	}, log.Close()
}
