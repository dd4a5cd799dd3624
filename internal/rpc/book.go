package rpc

import (
	"fmt"
	"maps"
	"net"
	"slices"
	"sync"
	"sync/atomic"
)

// Entry is what the book knows of a node: its data directory, and its address (host:port,
// which is resolved again at each dial).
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

// Book is the address book of a node. It also holds the node's own identity.
//
// An address comes from one of three sources: a handshake, a registration, or --peers, in this
// order of preference. Registrations are those of the metadata image, and at a start also newer
// ones in the metadata log. The directory of a node is the one in the Raft configuration, else
// the registered one. A Book is safe for concurrent use.
type Book struct {
	mu         sync.Mutex
	self       Identity
	peers      map[int32]string       // --peers
	registered map[int32]Registration // from the image
	logged     map[int32]string       // addresses from the metadata log, as long as the image may lack them
	handshakes map[int32]Entry        // from handshakes, whatever directory they showed
	members    map[int32][16]byte     // the Raft configuration
	told       map[int32]string       // addresses that another member has in its image, for a node that finds nobody
	excluded   []Endpoint             // not dialled, unless --peers or a handshake names them

	claimant Identity // see noteClaim

	newcomers    map[int32][]string // hosts of nodes that may join or move, by the configuration
	vouched      map[int32][]string // hosts by which other members know nodes
	left         map[int32]string   // hosts of nodes that were registered, or had another data directory there
	named        []int32            // nodes whose certificates must have their URI, sorted
	namedChanged chan struct{}      // one token: named has grown
	hostsVersion atomic.Uint64      // rises with each change of the hosts by which nodes are known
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

// SetNewcomers sets the hosts of nodes that may join the cluster, or come back from another host.
func (b *Book) SetNewcomers(hosts map[int32][]string) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.newcomers = hosts
	b.hostsVersion.Add(1)
}

// Vouch notes by which host another member knows a node. This one may have been down when that node came, and learns of it otherwise only from the metadata log,
// which that node may be the one to send.
func (b *Book) Vouch(id int32, address string) {
	host, _, err := net.SplitHostPort(address)
	b.mu.Lock()
	defer b.mu.Unlock()
	if err == nil && !slices.Contains(b.vouched[id], host) {
		b.vouched[id] = append(b.vouched[id], host)
		b.hostsVersion.Add(1)
	}
}

// hosts returns the hosts by which the cluster knows a node. What a node has said of itself before it was registered does not count. Those of nodes that are
// no longer registered, or not with the data directory that they had there, are left out unless left is true.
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

// AddPeer notes where a node may be, if --peers does not say it.
func (b *Book) AddPeer(id int32, address string) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.peers[id] == "" && id != b.self.NodeID {
		b.peers[id] = address
		b.hostsVersion.Add(1)
	}
}

// SetMembers sets the directories in the Raft configuration. A call from a member that shows
// another directory is refused.
func (b *Book) SetMembers(directories map[int32][16]byte) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.members = maps.Clone(directories)
}

// SetLogged sets the newest addresses in the metadata log. They are known before the image is: a node
// that has moved may be needed for the majority without which nothing is applied.
func (b *Book) SetLogged(addresses map[int32]string) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.logged = addresses
	b.hostsVersion.Add(1)
}

// SetTold sets the addresses that another member has named last. It may have older ones than this node.
func (b *Book) SetTold(addresses map[int32]string) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.told = addresses
}

// SetExcluded sets addresses that the metadata may name, and that belong to another cluster: the one that this
// node's data directory was copied from.
func (b *Book) SetExcluded(endpoints []Endpoint) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.excluded = endpoints
}

// SetRegistered sets the registrations in the metadata image. A registered address or directory that has changed
// replaces the address from an earlier handshake.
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

// SetHandshake notes the address and the directory of a node's last handshake. If the directory
// is not the known one, the address is not used. The directory is still remembered, so that
// calls to the known one fail before they are sent.
func (b *Book) SetHandshake(id int32, e Entry) {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.handshakes[id] = e
}

// Directory returns the directory that a node must have, if it is known.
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

// HandshakeDirectory returns the directory that a node showed in its last handshake.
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
	if len(all) == 0 {
		return nil, fmt.Errorf("no known address for node %d: it is not in --peers, is not registered, and has not contacted this node", id)
	}
	return all, nil
}

// Known returns the ids of all nodes that have an address, in order.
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
