package cli

import (
	"log/slog"
	"net"
	"strings"
)

// notify reports the state of the service to systemd ("READY=1", "STOPPING=1"), with a datagram to the socket in NOTIFY_SOCKET, as
// sd_notify(3) describes. Without that variable it does nothing.
func (p *Program) notify(logger *slog.Logger, state string) {
	socket := p.Getenv("NOTIFY_SOCKET")
	if socket == "" {
		return
	}
	if name, abstract := strings.CutPrefix(socket, "@"); abstract {
		socket = "\x00" + name
	}
	conn, err := net.Dial("unixgram", socket)
	if err == nil {
		_, err = conn.Write([]byte(state))
		conn.Close()
	}
	if err != nil {
		logger.Warn("cannot notify systemd", "state", state, "error", err)
	}
}
