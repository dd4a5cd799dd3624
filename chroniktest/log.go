package chroniktest

import (
	"fmt"
	"log/slog"
	"strings"
	"sync"

	"github.com/chronik-stream/chronik/internal/config"
	"github.com/chronik-stream/chronik/internal/platform/logging"
)

const maxLogLines = 2000

// logTail keeps the last lines that the nodes of a cluster have logged.
type logTail struct {
	mu      sync.Mutex
	lines   []string
	dropped int
}

// logger returns the logger of a node.
func (l *logTail) logger(cfg *config.Config) *slog.Logger {
	var level slog.Level
	_ = level.UnmarshalText([]byte(cfg.LogLevel)) // config.Load has validated it
	options := &slog.HandlerOptions{Level: logging.Everything}
	var handler slog.Handler = slog.NewTextHandler(l, options)
	if cfg.LogFormat == "json" {
		handler = slog.NewJSONHandler(l, options)
	}
	return logging.New(handler.WithAttrs([]slog.Attr{slog.Int("on_node", int(cfg.NodeID))}), level).Root()
}

// Write adds one line.
func (l *logTail) Write(line []byte) (int, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if len(l.lines) == maxLogLines {
		l.lines = l.lines[1:]
		l.dropped++
	}
	l.lines = append(l.lines, string(line))
	return len(line), nil
}

func (l *logTail) String() string {
	l.mu.Lock()
	defer l.mu.Unlock()
	text := strings.Join(l.lines, "")
	if l.dropped > 0 {
		return fmt.Sprintf("(%d earlier lines omitted)\n%s", l.dropped, text)
	}
	return text
}
