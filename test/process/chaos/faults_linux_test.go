//go:build chaos

package chaos

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"syscall"
	"time"

	"github.com/chronik-stream/chronik/test/harness/proctest"
	"github.com/chronik-stream/chronik/test/harness/proctest/hosts"
)

// fault is something that goes wrong with a node, until end.
type fault struct {
	name string
	// begin returns what ends the fault; nil if it is over at once, or ends with the start of the node.
	begin func() (end func() error, err error)
}

func instantly(do func()) func() (func() error, error) {
	return func() (func() error, error) {
		do()
		return nil, nil
	}
}

// stopTime is how long a node may take to stop when asked, whatever is wrong elsewhere.
const stopTime = time.Minute

// kinds are the kinds of faults. Each draws one of a node.
var kinds = []func(m *machines, rng *rand.Rand, n *proctest.Node) fault{
	func(_ *machines, _ *rand.Rand, n *proctest.Node) fault {
		return fault{name: "kill -9", begin: instantly(n.Kill9)}
	},
	func(_ *machines, _ *rand.Rand, n *proctest.Node) fault {
		return fault{name: "kill -9 and start", begin: func() (func() error, error) {
			n.Kill9()
			return nil, n.Start()
		}}
	},
	func(_ *machines, _ *rand.Rand, n *proctest.Node) fault {
		return fault{name: "stop", begin: func() (func() error, error) {
			stopped := make(chan error, 1)
			go func() { stopped <- n.Stop() }()
			return func() error {
				select {
				case <-stopped: // an error is that of a node which something else has hit as well
					return nil
				case <-time.After(stopTime):
					n.Signal(syscall.SIGQUIT) // its log gets the goroutines
					return fmt.Errorf("node %d has not stopped in %v", n.ID, stopTime)
				}
			}, nil
		}}
	},
	func(_ *machines, _ *rand.Rand, n *proctest.Node) fault {
		return fault{name: "SIGSTOP", begin: func() (func() error, error) {
			n.Signal(syscall.SIGSTOP)
			return func() error { n.Signal(syscall.SIGCONT); return nil }, nil
		}}
	},
	func(m *machines, _ *rand.Rand, n *proctest.Node) fault {
		return fault{name: "power off", begin: func() (func() error, error) { return m.powerOff(n) }}
	},
	func(m *machines, _ *rand.Rand, n *proctest.Node) fault {
		return fault{name: "cut off", begin: func() (func() error, error) { return m.Net.Isolate(m.Host(n)) }}
	},
	func(m *machines, rng *rand.Rand, n *proctest.Node) fault {
		other := m.other(rng, n)
		return fault{name: fmt.Sprintf("cut from %d", other), begin: func() (func() error, error) {
			in, err := m.Net.Cut(other, m.Host(n))
			if err != nil {
				return nil, err
			}
			out, err := m.Net.Cut(m.Host(n), other)
			return func() error { return errors.Join(in(), out()) }, err
		}}
	},
	func(m *machines, rng *rand.Rand, n *proctest.Node) fault {
		from, to := m.Host(n), m.other(rng, n)
		if rng.IntN(2) == 0 {
			from, to = to, from
		}
		return fault{name: fmt.Sprintf("cut %d -> %d", from, to), begin: func() (func() error, error) { return m.Net.Cut(from, to) }}
	},
	func(m *machines, rng *rand.Rand, n *proctest.Node) fault {
		rate := 200 << rng.IntN(8)
		return fault{name: fmt.Sprintf("slow link, %d kbit/s", rate), begin: func() (func() error, error) { return m.Net.Slow(m.Host(n), rate) }}
	},
	func(m *machines, rng *rand.Rand, n *proctest.Node) fault {
		other := m.other(rng, n)
		return fault{name: fmt.Sprintf("reset of connections with %d", other), begin: func() (func() error, error) { return nil, m.Net.Reset(m.Host(n), other) }}
	},
	func(m *machines, _ *rand.Rand, n *proctest.Node) fault {
		d := m.Disk(n)
		return fault{name: "full disk", begin: func() (func() error, error) { return d.Empty, d.Fill() }}
	},
	func(m *machines, _ *rand.Rand, n *proctest.Node) fault {
		d := m.Disk(n)
		return fault{name: "frozen disk", begin: func() (func() error, error) { return d.Thaw, d.Freeze() }}
	},
}

// other draws another host: a node, or now and then the clients.
func (m *machines) other(rng *rand.Rand, n *proctest.Node) int {
	if rng.IntN(4) == 0 {
		return hosts.Clients
	}
	return m.Host(m.Nodes[(n.ID-1+1+rng.IntN(len(m.Nodes)-1))%len(m.Nodes)])
}

// powerOff takes the power from nodes until it is undone.
func (m *machines) powerOff(ns ...*proctest.Node) (on func() error, err error) {
	for _, n := range ns {
		m.load.Unflushed(int32(n.ID))
	}
	return m.PowerOff(ns...)
}
