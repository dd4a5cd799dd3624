package raftstore

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"log"
	"log/slog"
	"slices"
	"strings"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/raft"

	"github.com/chronik-stream/chronik/internal/platform/logging"
)

// repeatEvery is how often a line that raft repeats is logged. For a dead peer, raft writes 50 lines a second.
const repeatEvery = 10 * time.Second

// repeatedLines are the lines that are logged once in each repeatEvery, by the start of their text. A node
// without a majority begins an election every 300 ms, for as long as that lasts.
var repeatedLines = []string{
	"Election timeout reached", "heartbeat timeout reached", "failed to contact", "entering candidate state",
	"failed to heartbeat", "failed to appendEntries", "failed to pipeline appendEntries",
	"failed to make requestVote RPC", "failed to install snapshot", "appendEntries rejected",
	"rejecting vote request", "rejecting pre-vote request", "pipelining replication", "aborting pipeline replication",
}

// debugLines are lines at level INFO, by the start of their text, that are logged at DEBUG. Other packages log
// the same events with node, term and cause: candidacies, votes and changes of the leader.
var debugLines = []string{
	"initial configuration", "entering follower state", "entering candidate state", "entering leader state", "election won",
	"pre-vote successful", "pre-vote campaign failed", "added peer", "updating peer", "pipelining replication", "aborting pipeline replication",
}

// peerErrors are lines at level ERROR, by the start of their text, that are logged at WARN. Raft writes them when
// another node does not answer. This node is healthy then, and raft goes on by itself when the other one is back.
var peerErrors = []string{
	"failed to heartbeat", "failed to appendEntries", "failed to pipeline appendEntries", "failed to start pipeline replication",
	"failed to send snapshot", "failed to make requestVote RPC", "peer has newer term", "target does not support pre-vote",
}

// usualLines are lines at level WARN or ERROR that are logged at DEBUG, by the start of their text. Raft writes them whenever a node comes back: it lacks
// entries, or stands for election before it has heard the leader.
var usualLines = []string{"failed to get previous log", "rejecting pre-vote request"}

// NewLogger returns a logger for raft.Config that writes to l. It lowers the level of debugLines, peerErrors and usualLines, and
// logs each of repeatedLines once in 10 s, with the number of lines that were left out.
func NewLogger(l *slog.Logger) hclog.Logger {
	return &logger{l: l, limiter: &logging.Limiter{Every: repeatEvery}}
}

// logger is an hclog.Logger over slog.
type logger struct {
	l       *slog.Logger
	name    string
	args    []any
	limiter *logging.Limiter // one for all loggers that come from this one
}

var levels = map[hclog.Level]slog.Level{
	hclog.Trace: slog.LevelDebug - 4, hclog.Debug: slog.LevelDebug, hclog.Info: slog.LevelInfo,
	hclog.Warn: slog.LevelWarn, hclog.Error: slog.LevelError,
}

// Log implements hclog.Logger.
func (g *logger) Log(level hclog.Level, msg string, args ...any) {
	to, ok := levels[level]
	if to == slog.LevelInfo && startsWith(msg, debugLines) {
		to = slog.LevelDebug
	}
	if to == slog.LevelError && startsWith(msg, peerErrors) {
		to = slog.LevelWarn
	}
	if startsWith(msg, usualLines) || strings.HasPrefix(msg, "failed to get log") && lacksEntry(args) {
		to = slog.LevelDebug
	}
	if !ok || !g.l.Enabled(context.Background(), to) {
		return
	}
	all := make([]any, 0, len(args)+2)
	for _, a := range args {
		if f, ok := a.(hclog.Format); ok && len(f) > 0 {
			a = fmt.Sprintf(fmt.Sprint(f[0]), f[1:]...)
		}
		all = append(all, a)
	}
	if startsWith(msg, repeatedLines) {
		suppressed, ok := g.limiter.Allow(msg + "\x00" + peerOf(all))
		if !ok {
			return
		}
		all = append(all, logging.Suppressed(suppressed))
	}
	g.l.Log(context.Background(), to, "raft: "+msg, all...)
}

// lacksEntry reports whether a line is about an entry that a snapshot has replaced: the follower gets that.
func lacksEntry(args []any) bool {
	return slices.ContainsFunc(args, func(a any) bool {
		err, ok := a.(error)
		return ok && errors.Is(err, raft.ErrLogNotFound)
	})
}

func startsWith(msg string, any []string) bool {
	return slices.ContainsFunc(any, func(start string) bool { return strings.HasPrefix(msg, start) })
}

// peerOf returns the value that names the other node in a line.
func peerOf(args []any) string {
	for i := 0; i+1 < len(args); i += 2 {
		switch args[i] {
		case "peer", "target", "from":
			return fmt.Sprint(args[i+1])
		}
	}
	return ""
}

// Trace implements hclog.Logger.
func (g *logger) Trace(msg string, args ...any) { g.Log(hclog.Trace, msg, args...) }

// Debug implements hclog.Logger.
func (g *logger) Debug(msg string, args ...any) { g.Log(hclog.Debug, msg, args...) }

// Info implements hclog.Logger.
func (g *logger) Info(msg string, args ...any) { g.Log(hclog.Info, msg, args...) }

// Warn implements hclog.Logger.
func (g *logger) Warn(msg string, args ...any) { g.Log(hclog.Warn, msg, args...) }

// Error implements hclog.Logger.
func (g *logger) Error(msg string, args ...any) { g.Log(hclog.Error, msg, args...) }

func (g *logger) enabled(l hclog.Level) bool { return g.l.Enabled(context.Background(), levels[l]) }

// IsTrace implements hclog.Logger.
func (g *logger) IsTrace() bool { return g.enabled(hclog.Trace) }

// IsDebug implements hclog.Logger.
func (g *logger) IsDebug() bool { return g.enabled(hclog.Debug) }

// IsInfo implements hclog.Logger.
func (g *logger) IsInfo() bool { return g.enabled(hclog.Info) }

// IsWarn implements hclog.Logger.
func (g *logger) IsWarn() bool { return g.enabled(hclog.Warn) }

// IsError implements hclog.Logger.
func (g *logger) IsError() bool { return g.enabled(hclog.Error) }

// ImpliedArgs implements hclog.Logger.
func (g *logger) ImpliedArgs() []any { return g.args }

// With implements hclog.Logger.
func (g *logger) With(args ...any) hclog.Logger {
	return &logger{l: g.l.With(args...), name: g.name, args: append(append([]any{}, g.args...), args...), limiter: g.limiter}
}

// Name implements hclog.Logger.
func (g *logger) Name() string { return g.name }

// Named implements hclog.Logger.
func (g *logger) Named(name string) hclog.Logger {
	if g.name != "" {
		name = g.name + "." + name
	}
	return g.ResetNamed(name)
}

// ResetNamed implements hclog.Logger.
func (g *logger) ResetNamed(name string) hclog.Logger {
	return &logger{l: g.l, name: name, args: g.args, limiter: g.limiter}
}

// SetLevel implements hclog.Logger; the level is that of the slog handler.
func (g *logger) SetLevel(hclog.Level) {}

// GetLevel implements hclog.Logger.
func (g *logger) GetLevel() hclog.Level {
	for _, l := range []hclog.Level{hclog.Trace, hclog.Debug, hclog.Info, hclog.Warn} {
		if g.enabled(l) {
			return l
		}
	}
	return hclog.Error
}

// StandardLogger implements hclog.Logger.
func (g *logger) StandardLogger(o *hclog.StandardLoggerOptions) *log.Logger {
	return log.New(g.StandardWriter(o), "", 0)
}

// StandardWriter implements hclog.Logger.
func (g *logger) StandardWriter(*hclog.StandardLoggerOptions) io.Writer { return lineWriter{g} }

type lineWriter struct{ g *logger }

// Write implements io.Writer.
func (w lineWriter) Write(p []byte) (int, error) {
	w.g.Info(string(bytes.TrimRight(p, "\n")))
	return len(p), nil
}
