package adminhttp

import (
	"errors"
	"fmt"
	"log/slog"
	"net"
	"strings"
	"syscall"
)

// serverLog logs what net/http reports. The text, which has the port of a client, is no part of the message: lines that strangers cause as often as they like
// are known by their message, and most of them left out.
type serverLog struct{ log *slog.Logger }

// Write implements io.Writer.
func (s serverLog) Write(report []byte) (int, error) {
	text := strings.TrimSpace(string(report))
	handshake := strings.HasPrefix(text, "http: TLS handshake error")
	switch {
	case handshake && (strings.HasSuffix(text, ": EOF") || strings.HasSuffix(text, ": "+syscall.ECONNRESET.Error())):
		// A client that closes a connection without a word, as probes do, is no failure.
	case handshake:
		s.log.Warn("TLS handshake failed", "error", text)
	default:
		s.log.Warn("HTTP server error", "error", text)
	}
	return len(report), nil
}

// gatherLog logs metrics that could not be gathered. It does not log that a client has closed its connection, as `curl | head`
// does: promhttp reports that once for each metric that is left.
type gatherLog struct{ log *slog.Logger }

// Println implements promhttp.Logger.
func (g gatherLog) Println(v ...any) {
	for _, x := range v {
		var gone *net.OpError
		if err, ok := x.(error); ok && errors.As(err, &gone) {
			return
		}
	}
	g.log.Warn("failed to gather some metrics", "error", strings.TrimSpace(fmt.Sprintln(v...)))
}
