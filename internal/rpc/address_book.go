package rpc

import (
	"fmt"
	"maps"
	"net"
	"slices"
	"sync"
	"sync/atomic"
)

// Entry is what the book knows about a node: its data directory and its address. The address is host:port, and
// is resolved again at each dial.
type Entry struct {
	Directory [16]byte // zero if not known
	Address   string
}

// Registration is a broker's registration in the metadata image.
type Registration struct {
	Entry
	Incarnation [16]byte // of the process that has registered
	Epoch       int64
}

// Endpoint is an address of a node.
type Endpoint struct {
	Node    int32  `json:"node"`
	Address string `json:"address"`
}

// Book is a node's address book. It also holds the node's own identity.
//
// An address comes from a handshake, a registration, --peers, another member's image or --join, in that order of
// preference. The registrations are those in the metadata image and, at startup, newer ones in the metadata
// log. A node's directory is taken from the Raft configuration, or else from its registration.
//
// A Book is safe for concurrent use.
type Book struct {
	mu         sync.Mutex
	self       Identity
	peers      map[int32]string       // --peers
	registered map[int32]Registration // from the image
	logged     map[int32]string       // addresses from the metadata log, until the image has caught up
	handshakes map[int32]Entry        // from handshakes, even with an unexpected directory
	members    map[int32][16]byte     // the Raft configuration
	told       map[int32]string       // addresses from another member's image, for a node that finds no leader
	mapped     map[int32]string       // --join addresses that forward to another port
	excluded   []Endpoint             // not dialed, unless --peers or a handshake provides them

	claimant Identity // see noteClaim

	newcomers    map[int32][]string // hosts from which nodes may join or return (raft.new.nodes)
	vouched      map[int32][]string // hosts under which other members know a node
	left         map[int32]string   // former hosts of nodes that were unregistered or changed their data directory
	named        []int32            // sorted ids of the nodes whose certificates must have their URI
	namedChanged chan struct{}      // signals that named has grown
	hostsVersion atomic.Uint64      // incremented whenever the result of hosts may change
}

// NewBook returns the book of the node self.
func NewBook(self Identity) *Book {
	b := &Book{
		self:       self,
		peers:      map[int32]string{},
		registered: map[int32]Registration{},
		handshakes: map[int32]Entry{},
		members:    map[int32][16]byte{},
		vouched:    map[int32][]string{},
		left:       map[int32]string{},
		mapped:     map[int32]string{},

		namedChanged: make(chan struct{}, 1),
	}
	b.hostsVersion.Store(1)
	return b
}

// Self returns this node's identity.
func (b *Book) Self() Identity {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.self
}

// SetCluster sets the cluster that this node belongs to.
func (b *Book) SetCluster(id string, generation uint64) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.self.ClusterID, b.self.Generation = id, generation
}

// SetPeers sets the addresses of --peers.
func (b *Book) SetPeers(addresses map[int32]string) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.peers = maps.Clone(addresses)
	b.hostsVersion.Add(1)
}

// SetNewcomers sets the hosts from which nodes may join the cluster, or return after a move.
func (b *Book) SetNewcomers(hosts map[int32][]string) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.newcomers = hosts
	b.hostsVersion.Add(1)
}

// Vouch records a host under which another member knows a node. This node may have been down when that node
// joined. It would then learn the host only from the metadata log, which that very node may have to send.
func (b *Book) Vouch(id int32, address string) {
	host, _, err := net.SplitHostPort(address)
	b.mu.Lock()
	defer b.mu.Unlock()
	if err == nil && !slices.Contains(b.vouched[id], host) {
		b.vouched[id] = append(b.vouched[id], host)
		b.hostsVersion.Add(1)
	}
}

// hosts returns the hosts under which the cluster knows a node. An address that the node itself claimed before
// it was registered is not trusted. If left is true, the result includes the former host of a node that was
// unregistered or has changed its data directory.
func (b *Book) hosts(id int32, left bool) []string {
	b.mu.Lock()
	defer b.mu.Unlock()
	var all []string
	add := func(host string) {
		if host != "" && !slices.Contains(all, host) {
			all = append(all, host)
		}
	}
	for _, address := range []string{b.logged[id], b.registered[id].Address, b.peers[id]} {
		if host, _, err := net.SplitHostPort(address); err == nil {
			add(host)
		}
	}
	for _, host := range slices.Concat(b.newcomers[id], b.vouched[id]) {
		add(host)
	}
	if left {
		add(b.left[id])
	}
	return all
}

// AddPeer records a possible address of a node, unless --peers has one.
func (b *Book) AddPeer(id int32, address string) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.peers[id] == "" && id != b.self.NodeID {
		b.peers[id] = address
		b.hostsVersion.Add(1)
	}
}

// SetMembers sets the members' directories from the Raft configuration. A member that calls from another
// directory is rejected.
func (b *Book) SetMembers(directories map[int32][16]byte) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.members = maps.Clone(directories)
}

// SetLogged sets the newest addresses in the metadata log. They are needed before the image is available: no
// entry is applied without a majority, and a node that has moved may be part of it.
func (b *Book) SetLogged(addresses map[int32]string) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.logged = addresses
	b.hostsVersion.Add(1)
}

// SetTold sets the addresses that another member last reported. They may be older than this node's.
func (b *Book) SetTold(addresses map[int32]string) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.told = addresses
}

// SetMapped records an address that forwards to a node. Unlike AddPeer, it does not make the host a trusted one.
func (b *Book) SetMapped(id int32, address string) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.mapped[id] = address
}

// SetExcluded sets the stored addresses that must not be dialed, because they belong to the cluster from which
// this node's data directory was copied.
func (b *Book) SetExcluded(endpoints []Endpoint) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.excluded = endpoints
}

// SetRegistered sets the registrations from the metadata image. If a node's registered address or directory has
// changed, its address from an earlier handshake is discarded.
func (b *Book) SetRegistered(entries map[int32]Registration) {
	b.mu.Lock()
	defer b.mu.Unlock()
	for id, e := range entries {
		if b.registered[id].Entry != e.Entry {
			delete(b.handshakes, id)
		}
	}
	for id, e := range b.registered {
		if now, still := entries[id]; !still || now.Directory != e.Directory {
			b.left[id], _, _ = net.SplitHostPort(e.Address)
		}
	}
	b.registered = maps.Clone(entries)
	b.hostsVersion.Add(1)
}

// epochOf returns the broker epoch of a process, or 0 if it is not the registered one of its node.
func (b *Book) epochOf(who Identity) int64 {
	b.mu.Lock()
	defer b.mu.Unlock()
	if r := b.registered[who.NodeID]; r.Incarnation == who.Incarnation {
		return r.Epoch
	}
	return 0
}

// isMember reports whether a process belongs to this node's cluster, and runs on its node's known directory.
func (b *Book) isMember(who Identity) bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	directory, known := b.directory(who.NodeID)
	return known && directory == who.DirectoryID && who.ClusterID != "" && who.ClusterID == b.self.ClusterID
}

// SetHandshake records the address and the directory from a node's last handshake. If the directory is not the
// expected one, the address is not used. The directory is still remembered, so that calls to the expected
// directory fail before they are sent.
func (b *Book) SetHandshake(id int32, e Entry) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.handshakes[id] = e
}

// Directory returns the directory that a node is expected to have, if it is known.
func (b *Book) Directory(id int32) (directory [16]byte, known bool) {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.directory(id)
}

func (b *Book) directory(id int32) ([16]byte, bool) {
	if d, ok := b.members[id]; ok {
		return d, true
	}
	if e, ok := b.registered[id]; ok && e.Directory != ([16]byte{}) {
		return e.Directory, true
	}
	return [16]byte{}, false
}

// HandshakeDirectory returns the directory that a node presented in its last handshake.
func (b *Book) HandshakeDirectory(id int32) (directory [16]byte, ok bool) {
	b.mu.Lock()
	defer b.mu.Unlock()
	e, ok := b.handshakes[id]
	return e.Directory, ok && e.Directory != ([16]byte{})
}

// Addresses returns the possible addresses of a node, the likeliest first. A dial that fails, or
// that finds another node, continues with the next one: an advertised address need not be
// reachable from everywhere.
func (b *Book) Addresses(id int32) ([]string, error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	var all []string
	add := func(a string) {
		if a != "" && !slices.Contains(all, a) {
			all = append(all, a)
		}
	}
	want, known := b.directory(id)
	if e, ok := b.handshakes[id]; ok && (!known || e.Directory == want) {
		add(e.Address)
	}
	addStored := func(a string) {
		if !slices.Contains(b.excluded, Endpoint{id, a}) {
			add(a)
		}
	}
	addStored(b.logged[id])
	addStored(b.registered[id].Address)
	add(b.peers[id])
	addStored(b.told[id])
	add(b.mapped[id])
	if len(all) == 0 {
		return nil, fmt.Errorf("no known address for node %d: it is not in --peers, is not registered, and has not contacted this node", id)
	}
	return all, nil
}

// Known returns the sorted ids of all other nodes that have an address.
func (b *Book) Known() []int32 {
	b.mu.Lock()
	defer b.mu.Unlock()
	seen := map[int32]bool{}
	for id := range b.peers {
		seen[id] = true
	}
	for id := range b.logged {
		seen[id] = true
	}
	for id := range b.registered {
		seen[id] = true
	}
	for id := range b.handshakes {
		seen[id] = true
	}
	for id := range b.told {
		seen[id] = true
	}
	delete(seen, b.self.NodeID)
	return slices.Sorted(maps.Keys(seen))
}
