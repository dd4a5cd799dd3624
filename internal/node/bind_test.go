package node

import (
	"log/slog"
	"net"
	"os"
	"strings"
	"syscall"
	"testing"

	"github.com/chronik-stream/chronik/internal/node/adminhttp"
	"github.com/chronik-stream/chronik/internal/platform/logging"
	"github.com/chronik-stream/chronik/internal/rpc"
)

// As with the other ports, * is every address of the machine.
func TestAdminPortAtEveryAddress(t *testing.T) {
	n := &Node{cfg: settings(t, "admin.addr", "*:0"), loggers: logging.Of(slog.New(slog.DiscardHandler)), env: Env{Network: rpc.TCP{}}}
	s, err := adminhttp.New(n.adminOptions(t.Context()))
	if err != nil {
		t.Fatal(err)
	}
	if err := s.Close(); err != nil {
		t.Error(err)
	}
}

func TestBindErrorsSayWhatToDo(t *testing.T) {
	for _, c := range []struct {
		err  error
		want string
	}{
		{os.NewSyscallError("bind", syscall.EADDRINUSE), "stop the process that uses it, or change the port in --port"},
		{os.NewSyscallError("bind", syscall.EADDRNOTAVAIL), "set --host to a local address"},
		{os.NewSyscallError("bind", syscall.EACCES), "above 1023"},
		{&net.DNSError{Err: "no such host", Name: "x", IsNotFound: true}, "set --host to an address of this machine"},
	} {
		err := bindError("Kafka", "x:9092", "--host", "--port", &net.OpError{Op: "listen", Net: "tcp", Err: c.err})
		if text := err.Error(); !strings.Contains(text, c.want) || strings.Count(text, "x:9092") != 1 {
			t.Errorf("%v: %v", c.err, err)
		}
	}
}
