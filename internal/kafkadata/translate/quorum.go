package translate

import (
	"encoding/json"
	"fmt"
	"slices"

	"github.com/chronik-stream/chronik/internal/config"
	"github.com/chronik-stream/chronik/internal/kafkadata"
	"github.com/chronik-stream/chronik/internal/kafkadata/kraft"
)

// Quorum is Kafka's controller quorum, as one node last knew it.
type Quorum struct {
	Voters []int32 // sorted
	// Dynamic means that the configuration names no initial voters, so Kafka's voters take that role.
	Dynamic bool
	// Peers are the other initial voters.
	Peers []config.Peer
}

// ReadQuorum returns the voters of a dynamic quorum from the log, and those of a static one from the content of
// Kafka's quorum-state file. The configuration may omit lost controllers, so it is only the last resort.
func ReadQuorum(log *kraft.Log, quorumState []byte, cfg *config.Config) (Quorum, kafkadata.Findings) {
	var r report
	q := Quorum{Peers: cfg.Peers, Dynamic: len(log.Image.Voters) > 0 && len(cfg.Peers) == 0 && cfg.Mode() == config.RaftCluster}
	listener := raftListener(log.Image.Voters, cfg)
	for _, v := range log.Image.Voters {
		q.Voters = append(q.Voters, v.VoterID)
		if q.Dynamic && v.VoterID != cfg.NodeID && len(v.Endpoints) > 0 {
			at := v.Endpoints[max(0, slices.IndexFunc(v.Endpoints, func(e kraft.VoterEndpoint) bool { return e.Name == listener }))]
			q.Peers = append(q.Peers, config.Peer{ID: v.VoterID, Host: at.Host, Port: int32(at.Port)})
		}
	}
	var initial []int32
	for _, p := range q.Peers {
		initial = append(initial, p.ID)
	}
	if cfg.HasRole(config.RoleController) {
		initial = append(initial, cfg.NodeID)
	}
	if q.Voters == nil {
		q.Voters = r.staticVoters(quorumState, initial)
	}
	slices.Sort(q.Voters)
	if slices.Contains(q.Voters, cfg.NodeID) || cfg.Mode() == config.Standalone {
		r.checkInitialVoter(log, q.Voters, initial)
	}
	r.checkRoles(log.Image, q, cfg)
	if q.Dynamic && cfg.HasRole(config.RoleController) && !isAlone(log.Image, cfg.NodeID) {
		r.checkMappedPort(log.Image, cfg)
	}
	if len(log.Image.Voters) > 0 && len(cfg.Peers) > 0 {
		r.compareVoters(q.Voters, cfg)
	}
	return q, r.findings
}

// checkRoles reports the brokers among the voters. Kafka runs without their votes, but the import waits for every listed voter.
func (r *report) checkRoles(image *kraft.Image, q Quorum, cfg *config.Config) {
	if !cfg.HasRole(config.RoleController) && slices.Contains(q.Voters, cfg.NodeID) && (q.Dynamic || cfg.Listed()) {
		r.block("process.roles", "this node is only a broker, but it is listed as a voter, so the import would wait for it",
			"add the controller role if the node has it in Kafka; otherwise list only the controllers in controller.quorum.voters on all nodes")
	}
	if len(image.Controllers) == 0 { // controllers register from metadata version 3.7 on
		return
	}
	for _, p := range cfg.Peers {
		_, isBroker := image.Brokers[p.ID]
		if _, isController := image.Controllers[p.ID]; isBroker && !isController {
			r.findings = append(r.findings, kafkadata.Finding{
				Outcome: kafkadata.Changed, Subject: sourceOf(cfg, "peers"),
				Detail: fmt.Sprintf("node %d is listed as a voter, but has registered only as a broker, so the import would wait for it", p.ID),
				Remedy: "list only the controllers, on all nodes",
			})
		}
	}
}

// compareVoters reports a list of voters that a dynamic quorum has outgrown, which Kafka tolerates. It does not block,
// because the operator also omits lost controllers from that list.
func (r *report) compareVoters(voters []int32, cfg *config.Config) {
	var listed []int32
	for _, p := range cfg.Peers {
		listed = append(listed, p.ID)
	}
	if cfg.Listed() || slices.Contains(voters, cfg.NodeID) {
		listed = append(listed, cfg.NodeID)
	}
	slices.Sort(listed)
	if !slices.Equal(listed, voters) {
		r.findings = append(r.findings, kafkadata.Finding{
			Outcome: kafkadata.Changed, Subject: sourceOf(cfg, "peers"),
			Detail: fmt.Sprintf("Kafka's dynamic quorum has the voters %v, but the import would wait for %v, and controllers with different lists exit", voters, listed),
			Remedy: "list the current voters on all nodes, and omit only lost ones",
		})
	}
}

// checkMappedPort reports a controller that Kafka's other nodes reach at another port than it would advertise. It does not
// block, because a node cannot test whether the others reach that port too.
func (r *report) checkMappedPort(image *kraft.Image, cfg *config.Config) {
	own, port := controllerAddresses(image, cfg.NodeID), cfg.RaftAdvertisedPort()
	if len(own) == 0 || slices.ContainsFunc(own, func(p config.Peer) bool { return p.Port == port }) {
		return
	}
	// Containers on one host all bind the same port, so the bootstrap server with that port can be another node.
	taken := slices.ContainsFunc(image.Voters, func(v kraft.Voter) bool {
		return slices.Contains(controllerAddresses(image, v.VoterID), config.Peer{Host: own[0].Host, Port: port})
	})
	if !taken && listsOwnAddress(cfg, own[0].Host) {
		return
	}
	r.findings = append(r.findings, kafkadata.Finding{
		Outcome: kafkadata.Changed, Subject: "controller port",
		Detail: fmt.Sprintf("Kafka's nodes reach this controller at port %d, but it would advertise port %d; "+
			"unless they reach it there too, they can lose contact with it, at the latest after restarts", own[0].Port, port),
		Remedy: fmt.Sprintf("set raft.advertised.port=%d on this node", own[0].Port),
	})
}

// controllerAddresses returns the addresses of a voter, or else those that an observer has registered. They have no ID.
func controllerAddresses(image *kraft.Image, node int32) (addresses []config.Peer) {
	for _, v := range image.Voters {
		if v.VoterID == node {
			for _, e := range v.Endpoints {
				addresses = append(addresses, config.Peer{Host: e.Host, Port: int32(e.Port)})
			}
			return addresses
		}
	}
	for _, e := range image.Controllers[node].EndPoints {
		addresses = append(addresses, config.Peer{Host: e.Host, Port: int32(e.Port)})
	}
	return addresses
}

// isAlone reports whether Kafka has no other broker, and no other voter of a dynamic quorum.
func isAlone(image *kraft.Image, node int32) bool {
	alone := !slices.ContainsFunc(image.Voters, func(v kraft.Voter) bool { return v.VoterID != node })
	for id := range image.Brokers {
		alone = alone && id == node
	}
	return alone
}

// listsOwnAddress reports whether the configured voters or bootstrap servers have this node's Raft address, which shows that
// the other nodes reach it. A bootstrap server on loopback shows that only if kafkaHost, which they have used, is local too.
func listsOwnAddress(cfg *config.Config, kafkaHost string) bool {
	const servers = "controller.quorum.bootstrap.servers"
	host := cfg.RaftAdvertisedHost
	switch {
	case sourceOf(cfg, "peers") == servers: // this node's address sorts first, and is the only peer
		peers, _ := cfg.Lookup("peers")
		self, err := config.ParsePeers([]string{peers.Text})
		if err != nil {
			return false
		}
		host = self[0].Host
	case sourceOf(cfg, raftHost) != servers:
		return cfg.Listed()
	}
	return !config.IsLoopback(host) || config.IsLoopback(kafkaHost)
}

// sourceOf returns the setting from which a property has its value, or "" for a default.
func sourceOf(cfg *config.Config, name string) string {
	if !cfg.Given(name) {
		return ""
	}
	v, _ := cfg.Lookup(name)
	for _, note := range cfg.Notes() {
		if note.Origin == v.Origin {
			return note.Name
		}
	}
	return name
}

// raftListener returns Kafka's name of the listener that has become this node's Raft port.
func raftListener(voters []kraft.Voter, cfg *config.Config) string {
	for _, v := range voters {
		for _, e := range v.Endpoints {
			if v.VoterID == cfg.NodeID && int32(e.Port) == cfg.RaftAdvertisedPort() {
				return e.Name
			}
		}
	}
	return ""
}

func (r *report) staticVoters(quorumState []byte, configured []int32) (voters []int32) {
	var state struct {
		CurrentVoters []struct {
			VoterID int32 `json:"voterId"`
		} `json:"currentVoters"`
	}
	if err := json.Unmarshal(quorumState, &state); err != nil && len(quorumState) > 0 {
		r.block("quorum-state", "the file is corrupt: "+err.Error(), "check that controller.quorum.voters lists all of Kafka's controllers, and delete the file")
	}
	for _, v := range state.CurrentVoters {
		voters = append(voters, v.VoterID)
	}
	if voters == nil {
		return slices.Clone(configured)
	}
	return voters
}

// checkInitialVoter requires a majority of Kafka's logs, because a minority may lack committed records.
func (r *report) checkInitialVoter(log *kraft.Log, voters, initial []int32) {
	const subject = "controller quorum"
	present := slices.DeleteFunc(slices.Clone(voters), func(id int32) bool { return !slices.Contains(initial, id) })
	switch {
	case 2*len(present) <= len(voters):
		r.block(subject, fmt.Sprintf("Kafka's voters are %v, but only %v would take part, which is no majority", voters, present),
			"start the node with Kafka's configuration, or list the controllers in controller.quorum.voters")
	case log.End.Offset == 0:
		r.block(subject, "this controller's metadata log is empty",
			"if Kafka has never run, use an empty directory; "+kafkadata.MetadataLogRemedy)
	default:
		r.add(kafkadata.Kept, subject, "voters %v; the import starts when all of them are running", present)
	}
}
