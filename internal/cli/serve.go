package cli

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"os"
	"os/signal"
	"slices"
	"strings"
	"sync"
	"syscall"
	"time"

	"github.com/spf13/cobra"

	"github.com/chronik-stream/chronik/internal/cli/command"
	"github.com/chronik-stream/chronik/internal/cli/kafkatools"
	"github.com/chronik-stream/chronik/internal/config"
	"github.com/chronik-stream/chronik/internal/config/kafkaenv"
	"github.com/chronik-stream/chronik/internal/platform/logging"
	"github.com/chronik-stream/chronik/internal/platform/vfs"
	"github.com/chronik-stream/chronik/internal/storage/datadir"
)

func (g *globals) standalone() *cobra.Command {
	cmd := &cobra.Command{
		Use:     "standalone",
		Aliases: []string{"start"},
		Short:   "Run a single node",
		Long: "Runs a single node as the only voter of its cluster. This is the default without peers. The node binds to\n" +
			"loopback; set --bind-addr and --advertised-addr to serve other machines.",
		Example: "  chronik-server standalone --kafka-port 9092 --data-dir /var/lib/chronik",
		Args:    command.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			return g.serve(cmd, config.Standalone)
		},
	}
	command.PropertyFlag(cmd, "raft.addr")
	return cmd
}

func (g *globals) raftCluster() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "raft-cluster",
		Short: "Run a node of a cluster",
		Long: "Runs a node of a cluster that replicates its metadata with Raft. Give every node its own ID and the same\n" +
			"--peers. The listed nodes bootstrap the cluster, in any order, and nodes that are not listed join it. The first\n" +
			"start needs all listed nodes; later starts need a majority of the voters. A new node can also use --join with\n" +
			"the Raft address of any member.",
		Example: "  chronik-server --node-id 1 --kafka-port 9092 --advertised-addr localhost \\\n" +
			"    raft-cluster --raft-addr 0.0.0.0:5001 --peers \"2@localhost:5002,3@localhost:5003\"\n" +
			"  chronik-server --node-id 4 --kafka-port 9095 --advertised-addr localhost \\\n" +
			"    raft-cluster --raft-addr 0.0.0.0:5004 --join localhost:5001",
		Args: command.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			return g.serve(cmd, config.RaftCluster)
		},
	}
	command.PropertyFlag(cmd, "raft.addr")
	command.PropertyFlag(cmd, "peers")
	command.PropertyFlag(cmd, "join")
	command.PropertyFlag(cmd, "replace.disk")
	return cmd
}

// startsNode reports whether cmd runs a node in the foreground, as under a service manager.
func startsNode(cmd *cobra.Command) bool {
	return !cmd.HasParent() || cmd.Name() == "standalone" || cmd.Name() == "raft-cluster"
}

// serve runs a node until a signal stops it.
func (g *globals) serve(cmd *cobra.Command, mode config.Mode) error {
	cfg, err := g.Load(cmd, mode)
	if err != nil {
		return err
	}
	if err := g.checkStart(cfg, mode); err != nil {
		return command.Usagef("%v", err)
	}
	// The program that reads the log may end first, as tee does at Ctrl-C. The node must not die of its next line, but stop in order.
	signal.Ignore(syscall.SIGPIPE)
	g.program.serving.Store(true)
	defer g.program.serving.Store(false)
	logger, out := newLogger(g.program.Err, cfg.LogLevel, cfg.LogFormat)
	defer out.Flush(flushTimeout)
	if cfg.LogFormat == "json" {
		// From here on standard error is for a collector: every line of it is an object.
		g.program.log.Store(logger)
		defer g.program.log.Store(nil)
	}
	about := []any{
		"version", g.program.Version, "mode", cfg.Mode().String(), "node", cfg.NodeID, "data_dir", strings.Join(cfg.LogDirs, ","),
		"memory_limit", command.LimitMemory(cfg.MemoryLimit, g.program.Environ),
	}
	if err := vfs.PinProgram(); err != nil { // normal under the default ulimit of most systems, so not a line of its own
		about = append(about, "memlock_error", err,
			"advice", "allow 128 MiB of locked memory (LimitMEMLOCK or ulimit -l), or a busy disk can stall this node")
	}
	logger.Info("starting", about...)
	if unread := g.unreadVariables(cmd, cfg); len(unread) > 0 {
		logger.Warn("ignoring Kafka broker variables", "variables", strings.Join(unread, ", "), "advice", "start with --kafka-env to apply them")
	}
	for _, n := range cfg.Notes() {
		if n.Outcome == config.Overridden {
			logger.Warn("setting is overridden", "setting", n.Name, "origin", n.Origin.String(), "overridden", n.Detail)
		} else if n.Caution {
			logger.Warn("setting works differently than in Kafka", "setting", n.Name, "advice", n.Detail)
		}
	}
	formatApplied, err := kafkatools.ApplyFormat(vfs.OS{}, cfg, logger)
	if err != nil {
		return err
	}
	ctx := cmd.Context()
	stopping := sync.OnceFunc(func() { g.program.notify(logger, "STOPPING=1") })
	unwatch := context.AfterFunc(ctx, stopping)
	err = g.program.Serve(ctx, cfg, logger, Events{
		Ready: func() {
			formatApplied()
			g.logKafkaMarkers(cmd, cfg, logger)
			g.program.notify(logger, "READY=1\nSTATUS=")
		},
		// systemd does not finish a boot while a service is starting, and the other voters may be down for days.
		NoQuorum: func() { g.program.notify(logger, "READY=1\nSTATUS=waiting for a quorum") },
	})
	// Serve may return after the end of ctx and before AfterFunc has begun. Then the notice is sent here; otherwise it is awaited.
	if unwatch(); ctx.Err() != nil {
		stopping()
	}
	if errors.Is(err, vfs.ErrHung) {
		g.program.abandon(logger, out, err)
	}
	if err != nil {
		var wrong *config.Error // that only the files show which it names
		var mistake interface{ Mistake() bool }
		code := command.ExitFailed
		if errors.As(err, &wrong) || errors.As(err, &mistake) && mistake.Mistake() {
			code = command.ExitUsage
		}
		if cfg.LogFormat == "json" {
			logger.Error("failed", "node", cfg.NodeID, "error", command.OneLine(err))
			return command.Exit(code)
		}
		fmt.Fprintf(out, "chronik-server: %s\n", command.OneLine(err)) // the process has to end, whether anybody reads it or not
		return command.Exit(code)
	}
	logger.Info("stopped", "node", cfg.NodeID)
	return nil
}

// logKafkaMarkers logs the phrases for which Testcontainers and start scripts wait in the log of a Kafka container.
func (g *globals) logKafkaMarkers(cmd *cobra.Command, cfg *config.Config, logger *slog.Logger) {
	if enabled, _ := g.KafkaEnv(cmd); enabled { // loading cfg has checked the value
		logger.Info("startup markers for Kafka tooling", "markers", fmt.Sprintf("Transitioning from RECOVERY to RUNNING; "+
			"[KafkaRaftServer nodeId=%d] Kafka Server started; [KafkaServer id=%[1]d] started (kafka.server.KafkaServer)", cfg.NodeID))
	}
}

// unreadVariables returns the variables that would configure a Kafka broker, but that this node does not read.
func (g *globals) unreadVariables(cmd *cobra.Command, cfg *config.Config) []string {
	if enabled, _ := g.KafkaEnv(cmd); enabled { // loading cfg has checked the value
		return nil
	}
	notes := cfg.Notes()
	return slices.DeleteFunc(kafkaenv.BrokerVariables(g.Environ), func(name string) bool {
		return slices.ContainsFunc(notes, func(n config.Note) bool { return n.Origin.Place == name })
	})
}

// checkStart returns the configuration errors that depend on the contents of the data directories.
func (g *globals) checkStart(cfg *config.Config, mode config.Mode) error {
	if err := checkDataDirListed(cfg, g.Getenv("CHRONIK_DATA_DIR")); err != nil {
		return err
	}
	if mode == config.RaftCluster && len(cfg.Peers)+len(cfg.Join) == 0 && !cfg.Listed() && newNode(cfg) {
		return config.MissingPeers()
	}
	return nil
}

// checkDataDirListed keeps log.dirs from hiding a node's data in CHRONIK_DATA_DIR, which the systemd unit sets. The node
// would start empty. A flag for one directory overrides the variable on purpose.
func checkDataDirListed(cfg *config.Config, dir string) error {
	same := func(path string) bool { return datadir.SamePath(path, dir) }
	if dir == "" || same(cfg.MetadataDir) || slices.ContainsFunc(cfg.LogDirs, same) {
		return nil
	}
	if v, _ := cfg.Lookup("data.dir"); len(cfg.LogDirs) == 1 && v.Origin.Kind == config.FromFlag {
		return nil
	}
	_, err := datadir.LoadMeta(vfs.OS{}, dir)
	corrupt := errors.Is(err, datadir.ErrChecksum) && !datadir.IsKafka(vfs.OS{}, dir)
	if err != nil && !corrupt {
		return nil
	}
	return fmt.Errorf("log.dirs omits %s (CHRONIK_DATA_DIR), which has the data of a node; add that directory to log.dirs, or move it away", dir)
}

// newNode reports whether a node belongs to no cluster yet. The node itself reports directories that it cannot use.
func newNode(cfg *config.Config) bool {
	layout, err := datadir.Survey(vfs.OS{}, cfg.MetadataDir, cfg.LogDirs, cfg.DiskStallTimeout)
	if err != nil || layout.Found[layout.Metadata] == nil && len(layout.Secondaries())+len(layout.Unreadable) > 0 && !cfg.ReplaceDisk && !cfg.ReplaceDiskAuto {
		return false
	}
	meta, err := datadir.LoadMeta(vfs.OS{}, layout.Metadata)
	return errors.Is(err, datadir.ErrNoMeta) || err == nil && meta.ClusterID == ""
}

// abandon ends the process while threads of it wait for a disk that hangs. The system keeps all that a process has open until the last of them
// has returned, so its connections and ports are closed first.
func (p *Program) abandon(logger *slog.Logger, out *logging.Writer, err error) {
	closeSockets()
	logger.Error("exiting without a clean shutdown", "error", command.OneLine(err))
	out.Flush(flushTimeout)
	os.Exit(command.ExitFailed)
}

// newLogger makes the log of the process: text for people or JSON for collectors, one line an event. Whoever reads it may stand still.
func newLogger(out io.Writer, level, format string) (*slog.Logger, *logging.Writer) {
	w := &logging.Writer{Out: out}
	var l slog.Level
	if err := l.UnmarshalText([]byte(level)); err != nil {
		l = slog.LevelInfo // the table lets no other text through
	}
	options := &slog.HandlerOptions{Level: logging.Everything} // package logging filters by level
	var lines slog.Handler = slog.NewTextHandler(w, options)
	if format == "json" {
		options.ReplaceAttr = withMillis
		lines = slog.NewJSONHandler(w, options)
	}
	logger := logging.New(lines, l).Root()
	w.OnLost = func(n int) { logger.Warn("dropped log lines because the log reader stalled", "lines", n) }
	return logger, w
}

// withMillis gives each duration in a JSON log a second field, KEY_ms, whose name shows the unit. The field KEY keeps
// the nanoseconds that existing log queries read.
func withMillis(_ []string, a slog.Attr) slog.Attr {
	if a.Value.Kind() != slog.KindDuration {
		return a
	}
	d := a.Value.Duration()
	return slog.Group("", slog.Int64(a.Key, int64(d)), slog.Float64(a.Key+"_ms", float64(d)/float64(time.Millisecond)))
}

// flushTimeout is how long the end of the process waits for who reads the log.
const flushTimeout = 2 * time.Second
