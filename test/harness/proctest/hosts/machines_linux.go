package hosts

import (
	"errors"
	"fmt"
	"os"
	"slices"
	"sync"
	"syscall"

	"github.com/chronik-stream/chronik/test/harness/proctest"
)

// Machines are the nodes of a cluster, each with a host and a disk of its own. The nodes do not run yet.
type Machines struct {
	*proctest.Cluster
	Net    *Network
	disks  []*Disk   // of Nodes[i]
	drives [][]*Disk // the further disks of Nodes[i]
	after  int       // the last host of the clusters beside this one
}

// Clients is the number of the host where the clients are: this program.
const Clients = 0

// There is one network in a program, with as many hosts as its largest cluster.
var (
	networkMu sync.Mutex
	network   *Network
)

// New lays out a cluster on machines with disks of so many bytes. Its Config names no places.
func New(c proctest.Config, diskSize int64) (*Machines, error) {
	return layOut(c, diskSize, Clients, 0)
}

// NewWithDrives is New for nodes that have two further data directories, each on its own disk.
func NewWithDrives(c proctest.Config, diskSize int64) (*Machines, error) {
	return layOut(c, diskSize, Clients, 2)
}

// Beside lays out a second cluster, on further hosts of the same network.
func (m *Machines) Beside(c proctest.Config, diskSize int64) (*Machines, error) {
	return layOut(c, diskSize, m.after+len(m.Nodes), 0)
}

func layOut(c proctest.Config, diskSize int64, after, drives int) (_ *Machines, err error) {
	networkMu.Lock()
	defer networkMu.Unlock()
	if network == nil {
		if network, err = newNetwork(); err != nil {
			return nil, err
		}
	}
	m := &Machines{Net: network, after: after}
	defer func() {
		if err != nil {
			_ = m.Close()
		}
	}()
	for id := after + 1; id <= after+c.Nodes; id++ {
		if err := network.addHost(id); err != nil {
			return nil, err
		}
		d, err := newDisk(diskSize)
		if err != nil {
			return nil, err
		}
		m.disks = append(m.disks, d)
		var more []string
		m.drives = append(m.drives, nil)
		for range drives {
			drive, err := newDisk(diskSize)
			if err != nil {
				return nil, err
			}
			m.drives[id-after-1], more = append(m.drives[id-after-1], drive), append(more, drive.Dir)
		}
		if err := boot(id); err != nil {
			return nil, err
		}
		c.Places = append(c.Places, proctest.Place{Addr: network.Addr(id), Dir: d.Dir, MoreDirs: more, Wrap: append(network.enter(id), booted(id)...)})
	}
	c.Attr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
	m.Cluster, err = proctest.New(c)
	return m, err
}

// Host is the number of a node's host.
func (m *Machines) Host(n *proctest.Node) int { return m.after + n.ID }

// Disk is that of a node.
func (m *Machines) Disk(n *proctest.Node) *Disk { return m.disks[n.ID-1] }

// Drives returns the further disks of a node.
func (m *Machines) Drives(n *proctest.Node) []*Disk { return m.drives[n.ID-1] }

// eachDisk calls f for all disks of a node.
func (m *Machines) eachDisk(n *proctest.Node, f func(*Disk) error) error {
	err := f(m.Disk(n))
	for _, d := range m.Drives(n) {
		err = errors.Join(err, f(d))
	}
	return err
}

// PowerOff takes the power from nodes. First nobody hears them any more, then they lose what they have not synced, then they are gone. The machines are on
// again, without their nodes, when it is undone.
func (m *Machines) PowerOff(nodes ...*proctest.Node) (on func() error, err error) {
	var hosts []int
	for _, n := range nodes {
		hosts = append(hosts, m.Host(n))
	}
	if on, err = m.Net.Isolate(hosts...); err != nil {
		return nil, err
	}
	for _, n := range nodes {
		if err := m.eachDisk(n, (*Disk).cutPower); err != nil {
			return nil, errors.Join(fmt.Errorf("node %d: %w", n.ID, err), on())
		}
		n.Signal(os.Kill)
	}
	for _, n := range nodes {
		_ = n.Wait()
		if err := errors.Join(m.eachDisk(n, (*Disk).powerOn), boot(m.Host(n))); err != nil {
			return nil, errors.Join(fmt.Errorf("node %d: %w", n.ID, err), on())
		}
	}
	return on, nil
}

// Close kills all nodes and removes their disks.
func (m *Machines) Close() (err error) {
	disks := slices.Concat(m.disks, slices.Concat(m.drives...))
	for _, d := range disks {
		err = errors.Join(err, d.Thaw()) // what waits for a frozen disk cannot be killed
	}
	if m.Cluster != nil {
		m.Kill()
	}
	for _, d := range disks {
		err = errors.Join(err, d.close())
	}
	return err
}
