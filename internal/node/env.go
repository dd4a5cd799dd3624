package node

import (
	"context"
	"log/slog"
	"net"
	"sync"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/collectors"

	"github.com/chronik-stream/chronik/internal/config"
	"github.com/chronik-stream/chronik/internal/objectstore"
	"github.com/chronik-stream/chronik/internal/platform/clock"
	"github.com/chronik-stream/chronik/internal/platform/logging"
	"github.com/chronik-stream/chronik/internal/platform/vfs"
	"github.com/chronik-stream/chronik/internal/raftstore"
	"github.com/chronik-stream/chronik/internal/rpc"
)

// Env is the environment of a node: the machine, or the fakes of a test. The zero value is the machine.
type Env struct {
	FS       vfs.FS               // nil: the operating system's files
	Network  rpc.Network          // nil: the machine's TCP
	Clock    clock.Clock          // nil: the machine's
	Machine  *config.Machine      // nil: this machine; the advertised address is derived from it
	Stores   raftstore.Opener     // nil: bolt
	Registry *prometheus.Registry // nil: a new one, with the metrics of the process and of Go
	Logger   *slog.Logger         // nil: silent; repeated lines are left out
	Version  string               // of the program

	// OwnsProcess means that the node is alone in its process and on real time, so it may tune the Go runtime.
	OwnsProcess bool

	// Ready, if not nil, is called once, when /readyz turns 200 for the first time.
	Ready func(*Node)
	// NoQuorum, if not nil, is called at most once, when the start has waited a while for a Raft leader.
	NoQuorum func()
	// AfterImage, if not nil, is called when the components have received a metadata image, before it is published.
	AfterImage func()
	// ObjectStore, if not nil, replaces the store that remote.storage.url selects.
	ObjectStore objectstore.Store
	// RestoreStore, if not nil, replaces the store that restore.from selects.
	RestoreStore objectstore.Store
	// DialSource, if not nil, connects to the source of a mirror. Network does not, because its timeouts are too short
	// for a connection between regions.
	DialSource func(ctx context.Context, network, address string) (net.Conn, error)

	unwatchedFS vfs.FS // FS without the detection of disk stalls
}

func (e *Env) setDefaults() {
	if e.FS == nil {
		e.FS = vfs.OS{}
	}
	if e.Network == nil {
		e.Network = rpc.TCP{}
	}
	if e.DialSource == nil {
		e.DialSource = new(net.Dialer).DialContext
	}
	if e.Clock == nil {
		e.Clock = clock.Wall{}
	}
	if e.Machine == nil {
		m := config.ThisMachine()
		e.Machine = &m
	}
	if e.Stores == nil {
		e.Stores = raftstore.OpenBolt
	}
	if e.Registry == nil {
		e.Registry = prometheus.NewRegistry()
		e.Registry.MustRegister(collectors.NewGoCollector(), collectors.NewProcessCollector(collectors.ProcessCollectorOpts{}))
	}
	if e.Logger == nil {
		e.Logger = slog.New(slog.DiscardHandler)
	}
	if e.NoQuorum != nil {
		e.NoQuorum = sync.OnceFunc(e.NoQuorum)
	}
	e.Logger = logging.Through(e.Logger, withoutRepeats)
}
