package cluster

import (
	"bytes"
	"cmp"
	"crypto/sha256"
	"encoding/base64"
	"encoding/binary"
	"fmt"
	"slices"
	"strings"

	"github.com/hashicorp/raft"

	"github.com/chronik-stream/chronik/internal/controller"
	"github.com/chronik-stream/chronik/internal/metadata"
	"github.com/chronik-stream/chronik/internal/raftrpc"
	"github.com/chronik-stream/chronik/internal/rpc"
	clusterv1 "github.com/chronik-stream/chronik/proto/cluster/v1"
)

// A cluster is bootstrapped once, by the initial voters: the nodes that list each other in --peers. An initial
// voter waits until it has reached all the others, and until each of them reports the same set F of (node id,
// directory id) pairs. Without the second condition, two processes started with the same node id could create
// two clusters, each with a majority.
//
// F alone determines the bootstrap entry, and also the cluster id unless that is preset. The entry is the Raft
// configuration at (index 1, term 0), and every initial voter writes the same bytes independently. There is no
// vote on F and no coordinator, so an initial voter may stop between any two steps and continue after a
// restart.
//
// The entry has term 0 so that the first leader has term 1, and so that no entry is newer than the current
// term. In the first election all logs end at (1, 0). The first leader's own entry (2, 1) commits the bootstrap
// entry.
//
// The entry is written before the cluster id is stored in meta.properties. A directory with the id but no log
// has therefore lost its log, and with it its vote, and the node refuses to start on it. A directory with the
// log but no id belongs to an initial voter that stopped in between, which reads F from the entry.

// maxVoters is the largest number of voters in a new cluster. If --peers lists more nodes, those with the
// lowest ids vote and the rest start as observers. The controller later spreads the voters over the racks
// (voting.go).
const maxVoters = 5

// clusterID derives the id of a cluster from its initial voters.
func clusterID(initialVoters []metadata.InitialVoter) string {
	h := sha256.New()
	for _, f := range initialVoters {
		var node [4]byte
		binary.BigEndian.PutUint32(node[:], uint32(f.Node))
		h.Write(node[:])
		h.Write(f.Directory[:])
	}
	return base64.RawURLEncoding.EncodeToString(h.Sum(nil)[:16])
}

// configurationOf returns the Raft configuration of a new cluster. With three or more initial voters, an odd
// number of them vote.
func configurationOf(initialVoters []metadata.InitialVoter) raft.Configuration {
	voters := min(len(initialVoters), maxVoters)
	if voters > 2 && voters%2 == 0 {
		voters--
	}
	var c raft.Configuration
	for n, f := range initialVoters {
		s := raft.Server{Suffrage: raft.Voter, ID: raftrpc.ServerID(f.Node), Address: raftrpc.Address(f.Node, f.Directory)}
		if n >= voters {
			s.Suffrage = raft.Nonvoter
		}
		c.Servers = append(c.Servers, s)
	}
	return c
}

// initialVotersOf reads the initial voters from the configuration in the bootstrap entry.
func initialVotersOf(c raft.Configuration) ([]metadata.InitialVoter, error) {
	var initialVoters []metadata.InitialVoter
	for _, s := range c.Servers {
		node, dir, err := raftrpc.ParseAddress(s.Address)
		if err != nil {
			return nil, err
		}
		initialVoters = append(initialVoters, metadata.InitialVoter{Node: node, Directory: dir})
	}
	sortInitialVoters(initialVoters)
	return initialVoters, nil
}

func sortInitialVoters(f []metadata.InitialVoter) {
	slices.SortFunc(f, func(a, b metadata.InitialVoter) int { return int(a.Node) - int(b.Node) })
}

// networkID returns the id by which nodes recognize the members of their cluster. Operators copy a preset
// cluster id from one deployment to the next, so a preset id is extended with the id derived from the initial
// voters.
func networkID(id string, initialVoters []metadata.InitialVoter) string {
	if derived := clusterID(initialVoters); id != derived {
		return id + "#" + derived
	}
	return id
}

// checkPreset returns an error if a member belongs to another cluster than the one that cluster.id names.
func (o *Options) checkPreset(member *clusterv1.Hello) error {
	id, _, _ := strings.Cut(member.GetClusterId(), "#")
	switch {
	case o.ClusterID == "" || id == o.ClusterID:
		return nil
	case o.importsKafka(): // the ID comes from Kafka's files, so no setting can correct it
		return fatalf(ReasonUnwanted, "this node has the data of Kafka's cluster %s, but node %d belongs to cluster %s; if the controllers have "+
			"started without Kafka's data, stop them, and start them on Kafka's volumes with kafka.import=true; otherwise check this node's "+
			"volume and the controllers' addresses", o.ClusterID, member.GetNodeId(), id)
	}
	return fatalf(ReasonUnwanted, "cluster.id is %s, but node %d belongs to cluster %s; correct cluster.id, --peers or --join", o.ClusterID, member.GetNodeId(), id)
}

// bootstrap is what a node with an empty data directory knows about the other initial voters. Only the
// goroutine of discover uses it.
type bootstrap struct {
	opts          *Options
	initialVoters []int32                    // sorted node ids, including this node's
	heard         map[int32]*clusterv1.Hello // the last Hello of each peer that responds
	silent        map[int32]error            // the error of each peer's last failed handshake
	met           []metadata.InitialVoter    // the initial voters with their directory ids; set once, when all have responded

	seedWait string // describes what Seeder.Choose is waiting for; "" if it is not waiting
}

func newBootstrap(o *Options) *bootstrap {
	return &bootstrap{opts: o, initialVoters: o.initialVoters(), heard: map[int32]*clusterv1.Hello{}, silent: map[int32]error{}}
}

// record stores the outcome of a handshake with a peer that is not a cluster member yet.
func (b *bootstrap) record(s sighting) {
	if s.err != nil {
		b.silent[s.peer] = s.err
		delete(b.heard, s.peer)
	} else {
		b.heard[s.peer] = s.hello
	}
}

// unlisted reports whether the peers will bootstrap without this node: its own --peers omits it, and so do the
// initial voters of every peer that has responded. The node's own --peers is not enough to tell, because an
// initial voter may also omit itself from that flag.
func (b *bootstrap) unlisted() bool {
	for _, h := range b.heard {
		if slices.Contains(h.GetFounders(), b.opts.NodeID) {
			return false
		}
	}
	return !b.opts.Listed && len(b.heard) > 0
}

// decision returns the initial voters once all of them agree on the set, or a fatal error. It returns neither
// while some are missing.
func (b *bootstrap) decision() (initialVoters []metadata.InitialVoter, err error) {
	if b.unlisted() {
		return nil, nil
	}
	all := []metadata.InitialVoter{{Node: b.opts.NodeID, Directory: b.opts.DirectoryID}}
	for _, id := range b.initialVoters {
		h := b.heard[id]
		if id == b.opts.NodeID || h == nil {
			continue
		}
		if metadata.Roles(h.GetRoles()) == metadata.BrokerOnly {
			return nil, fatalf(ReasonInitialVoters, "--peers lists node %d as an initial voter, but it has process.roles=broker; "+
				"list only nodes with the controller role", id)
		}
		if !slices.Equal(h.GetFounders(), b.initialVoters) {
			return nil, b.disagree(h)
		}
		if err := b.checkSources(h); err != nil {
			return nil, err
		}
		if h.GetPresetClusterId() != b.opts.ClusterID {
			return nil, fatalf(ReasonInitialVoters, "node %d has cluster.id=%q, but node %d has %q; give all initial voters the same cluster.id",
				b.opts.NodeID, b.opts.ClusterID, id, h.GetPresetClusterId())
		}
		f := metadata.InitialVoter{Node: id}
		copy(f.Directory[:], h.GetDirectoryId())
		for _, other := range all {
			if other.Directory == f.Directory {
				return nil, fatalf(ReasonInitialVoters, "nodes %d and %d have the same directory id %s: one data directory is a copy of the other; "+
					"delete the copy and start that node with an empty directory", other.Node, f.Node, rpc.FormatUUID(f.Directory))
			}
		}
		all = append(all, f)
	}
	if len(all) < len(b.initialVoters) {
		return nil, nil
	}
	sortInitialVoters(all)
	if b.met == nil {
		b.met = all // never changed again: other nodes may already rely on it
	}
	return b.agree(all)
}

// agree returns the set of initial voters if each of them reports the same set as this node. all is the set
// according to the latest handshakes, and must be complete. agree returns nil while a peer has not reached all
// the others, and a fatal error if a node id was seen with two directory ids.
func (b *bootstrap) agree(all []metadata.InitialVoter) ([]metadata.InitialVoter, error) {
	if at := differ(b.met, all); at >= 0 {
		return nil, errDuplicateNodeID(b.opts.NodeID, b.met[at], b.opts.NodeID, all[at])
	}
	for _, id := range b.initialVoters {
		if id == b.opts.NodeID {
			continue
		}
		theirs := decodeInitialVoters(b.heard[id].GetFoundingSet())
		if len(theirs) != len(b.met) {
			return nil, nil // that node has not reached all the others yet
		}
		if at := differ(b.met, theirs); at >= 0 {
			return nil, errDuplicateNodeID(b.opts.NodeID, b.met[at], id, theirs[at])
		}
	}
	return b.met, nil
}

// differ returns the first index at which two sets of equal length differ, or -1 if they are equal.
func differ(a, b []metadata.InitialVoter) int {
	for i := range a {
		if a[i] != b[i] {
			return i
		}
	}
	return -1
}

// errDuplicateNodeID returns the error for an initial voter that was seen with two different data directories.
func errDuplicateNodeID(one int32, a metadata.InitialVoter, other int32, b metadata.InitialVoter) error {
	return fatalf(ReasonInitialVoters, "node %d saw node %d with data directory %s, but node %d saw it with %s: "+
		"two processes use --node-id %d; stop one or give it another id. If its directory was replaced, restart the initial voters",
		one, a.Node, rpc.FormatUUID(a.Directory), other, rpc.FormatUUID(b.Directory), a.Node)
}

// decodeInitialVoters converts a list of initial voters from its protobuf form, and sorts it by node id.
func decodeInitialVoters(list []*clusterv1.Founder) []metadata.InitialVoter {
	var initialVoters []metadata.InitialVoter
	for _, f := range list {
		x := metadata.InitialVoter{Node: f.GetNodeId()}
		copy(x.Directory[:], f.GetDirectoryId())
		initialVoters = append(initialVoters, x)
	}
	sortInitialVoters(initialVoters)
	return initialVoters
}

// meetMember handles the Hello of a node that is already a member of a cluster. If this directory is one of
// that cluster's initial voters, the others merely finished first, and meetMember returns the initial voters so
// that this node bootstraps the same cluster. That is safe because a node with an empty directory has never
// voted. Otherwise it returns nil, and this node joins. It returns a fatal error if cluster.id does not match,
// or if this node would replace a registered initial voter's disk without being configured to do so.
func (b *bootstrap) meetMember(h *clusterv1.Hello) ([]metadata.InitialVoter, error) {
	initialVoters := decodeInitialVoters(h.GetFoundingSet())
	at := slices.IndexFunc(initialVoters, func(f metadata.InitialVoter) bool { return f.Node == b.opts.NodeID })
	registered := slices.ContainsFunc(h.GetMembers(), func(m *clusterv1.PeerAddress) bool { return m.GetNodeId() == b.opts.NodeID })
	switch err := b.opts.checkPreset(h); {
	case err != nil, at < 0:
		return nil, err
	case initialVoters[at].Directory != b.opts.DirectoryID && registered && !b.opts.mayReplaceDisk():
		// The controller would reject this node too, but there may be no controller while volumes are missing.
		if b.opts.importsKafka() {
			return nil, fatalf(ReasonNotMember, "%s", controller.ImportedAgain(b.opts.NodeID).Message)
		}
		return nil, fatalf(ReasonNotMember, "node %d bootstrapped cluster %s with data directory %s, but this is the empty directory %s; "+
			"mount the volume or, if the disk is permanently lost, start the node with --replace-disk",
			b.opts.NodeID, h.GetClusterId(), rpc.FormatUUID(initialVoters[at].Directory), rpc.FormatUUID(b.opts.DirectoryID))
	case initialVoters[at].Directory != b.opts.DirectoryID:
		return nil, nil
	}
	if id := networkID(cmp.Or(b.opts.ClusterID, clusterID(initialVoters)), initialVoters); id != h.GetClusterId() {
		return nil, fatalf(ReasonInitialVoters, "node %d reports cluster id %s, but its initial voters yield cluster id %s; "+
			"give all initial voters the same cluster.id", h.GetNodeId(), h.GetClusterId(), id)
	}
	return initialVoters, nil
}

// disagree returns the error for a peer that lists different initial voters than this node.
func (b *bootstrap) disagree(h *clusterv1.Hello) error {
	var parts []string
	only := func(a, b []int32, who string) {
		if extra := without(a, b); len(extra) > 0 {
			parts = append(parts, fmt.Sprintf("only %s lists %s", who, idList(extra)))
		}
	}
	only(b.initialVoters, h.GetFounders(), fmt.Sprintf("node %d", b.opts.NodeID))
	only(h.GetFounders(), b.initialVoters, fmt.Sprintf("node %d", h.GetNodeId()))
	return fatalf(ReasonInitialVoters, "nodes %d and %d disagree about the initial voters: node %d has %s, node %d has %s (%s); "+
		"give every node the same --peers",
		b.opts.NodeID, h.GetNodeId(), b.opts.NodeID, idList(b.initialVoters), h.GetNodeId(), idList(h.GetFounders()), strings.Join(parts, ", "))
}

// missing lists the initial voters that the bootstrap is waiting for, each with the reason.
func (b *bootstrap) missing() string {
	var parts []string
	for _, id := range b.initialVoters {
		why := "not contacted yet"
		switch h, err := b.heard[id], b.silent[id]; {
		case id == b.opts.NodeID, len(h.GetFoundingSet()) > 0, h != nil && b.met == nil:
			continue
		case h != nil:
			why = "it has not reached all initial voters yet"
		case err != nil:
			why = errorText(err)
		}
		parts = append(parts, fmt.Sprintf("node %d (%s)", id, why))
	}
	return strings.Join(parts, ", ")
}

func without(a, b []int32) (rest []int32) {
	for _, id := range a {
		if !slices.Contains(b, id) {
			rest = append(rest, id)
		}
	}
	return rest
}

func idList(ids []int32) string {
	var s []string
	for _, id := range ids {
		s = append(s, fmt.Sprint(id))
	}
	return strings.Join(s, ", ")
}

func initialVoterIDs(f []metadata.InitialVoter) (ids []int32) {
	for _, x := range f {
		ids = append(ids, x.Node)
	}
	return ids
}

func encodeInitialVoters(f []metadata.InitialVoter) (all []*clusterv1.Founder) {
	for _, x := range f {
		all = append(all, &clusterv1.Founder{NodeId: x.Node, DirectoryId: bytes.Clone(x.Directory[:])})
	}
	return all
}
