// Package proctest runs clusters of the built binary as real processes, for
// tests, benchmarks and campaigns: start, kill -9, stop, pause, restart, wait
// for a condition. Nothing in it knows more of a node than a person does: its
// command line, its ports, its log.
package proctest

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"maps"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// Config says what cluster to run.
type Config struct {
	Bin   string   // path of chronik-server
	Dir   string   // where data directories and logs go
	Nodes int      // 1 runs "standalone", more run "raft-cluster"
	Args  []string // further flags of every node, before the subcommand
	Env   []string // further environment of every node
	Wrap  []string // a command to run each node under, e.g. strace with its flags

	// Listeners are those that each node has beside PLAINTEXT, by the names of Kafka's security protocols. Nodes reach each other by PLAINTEXT.
	Listeners []string
	RaftTLS   bool // mutual TLS between the nodes; every cluster has it with TEST_RAFT_TLS=1

	Racks []string // of the nodes, in their order; nil if they have none

	Places []Place              // one a node, for nodes that do not share this machine's loopback and Dir
	Attr   *syscall.SysProcAttr // of every process
}

// Place is a machine for one node.
type Place struct {
	Addr     string   // its IP address
	Dir      string   // where the data directory goes; the log stays in Config.Dir
	MoreDirs []string // where further data directories go
	Wrap     []string // the command that runs another one there

	KafkaPort  int            // if it may not be just any free one
	Ports      map[string]int // the same, of Config.Listeners
	Advertised string         // the address that clients are told, if it is not Addr
	Args       []string       // further flags of this node, before the subcommand
}

// Cluster is a set of nodes.
type Cluster struct {
	Nodes []*Node
}

// Node is one process, running or not. Its methods are safe for concurrent use.
type Node struct {
	Process
	ID        int
	Host      string // its IP address
	KafkaPort int
	Ports     map[string]int // of Config.Listeners
	RaftPort  int
	AdminPort int
	DataDir   string
	LogDirs   []string // DataDir, and the further data directories

	env  []string
	attr *syscall.SysProcAttr
	bin  int // where the binary is in args

	mu   sync.Mutex
	args []string
}

func (n *Node) directoryArgs() []string {
	if len(n.LogDirs) == 1 {
		return []string{"--data-dir", n.DataDir}
	}
	return []string{"-o", "log.dirs=" + strings.Join(n.LogDirs, ",")}
}

// New chooses free ports and lays out the nodes; nothing runs yet.
func New(c Config) (*Cluster, error) {
	places := c.Places
	if places == nil {
		places = make([]Place, c.Nodes)
	}
	if len(places) != c.Nodes {
		return nil, fmt.Errorf("proctest: %d places for %d nodes", len(places), c.Nodes)
	}
	each := 3 + len(c.Listeners)
	ports, err := FreePorts(each * c.Nodes)
	if err != nil {
		return nil, err
	}
	cl := &Cluster{}
	for i, place := range places {
		n := &Node{ID: i + 1, Host: "127.0.0.1", KafkaPort: ports[each*i], RaftPort: ports[each*i+1], AdminPort: ports[each*i+2], env: c.Env, attr: c.Attr}
		n.Ports = map[string]int{}
		for l, name := range c.Listeners {
			n.Ports[name] = ports[each*i+3+l]
		}
		name := "node-" + strconv.Itoa(n.ID)
		n.DataDir = filepath.Join(c.Dir, name)
		n.LogFile = n.DataDir + ".log"
		if place.Addr != "" {
			n.Host = place.Addr
		}
		if place.KafkaPort != 0 {
			n.KafkaPort = place.KafkaPort
		}
		maps.Copy(n.Ports, place.Ports)
		if place.Dir != "" {
			n.DataDir = filepath.Join(place.Dir, name)
		}
		n.LogDirs = []string{n.DataDir}
		for _, dir := range place.MoreDirs {
			n.LogDirs = append(n.LogDirs, filepath.Join(dir, name))
		}
		cl.Nodes = append(cl.Nodes, n)
	}
	for i, n := range cl.Nodes {
		args := append(append(append([]string(nil), places[i].Wrap...), c.Wrap...), c.Bin,
			"--node-id", strconv.Itoa(n.ID), "--admin-addr", fmt.Sprintf("%s:%d", n.Host, n.AdminPort))
		args = append(args, n.directoryArgs()...)
		if len(c.Listeners) == 0 {
			args = append(args, "--kafka-port", strconv.Itoa(n.KafkaPort), "--advertised-addr", cmp.Or(places[i].Advertised, n.Host), "--bind-addr", n.Host)
		} else {
			all := "listeners=PLAINTEXT://" + n.Addr()
			for _, name := range c.Listeners {
				all += fmt.Sprintf(",%s://%s:%d", name, n.Host, n.Ports[name])
			}
			args = append(args, "-o", all)
		}
		if c.Racks != nil {
			args = append(args, "-o", "broker.rack="+c.Racks[i])
		}
		args = append(append(args, c.Args...), places[i].Args...)
		if c.Nodes == 1 {
			args = append(args, "standalone")
		} else {
			var peers []string
			for _, p := range cl.Nodes {
				if p != n {
					peers = append(peers, fmt.Sprintf("%d@%s:%d", p.ID, p.Host, p.RaftPort))
				}
			}
			args = append(args, "raft-cluster", "--raft-addr", fmt.Sprintf("%s:%d", n.Host, n.RaftPort), "--peers", strings.Join(peers, ","))
		}
		n.args, n.bin = args, len(places[i].Wrap)+len(c.Wrap)
	}
	if c.Nodes > 1 && (c.RaftTLS || os.Getenv("TEST_RAFT_TLS") != "") {
		return cl, c.secure(cl.Nodes)
	}
	return cl, nil
}

// Bootstrap returns the Kafka addresses of all nodes.
func (c *Cluster) Bootstrap() []string {
	var a []string
	for _, n := range c.Nodes {
		a = append(a, n.Addr())
	}
	return a
}

// BootstrapOf returns the addresses of all nodes for one of Config.Listeners.
func (c *Cluster) BootstrapOf(listener string) []string {
	var a []string
	for _, n := range c.Nodes {
		a = append(a, fmt.Sprintf("%s:%d", n.Host, n.Ports[listener]))
	}
	return a
}

// Start starts every node that does not run.
func (c *Cluster) Start() error {
	for _, n := range c.Nodes {
		if err := n.Start(); err != nil {
			return err
		}
	}
	return nil
}

// WaitReady waits until every running node answers /readyz with 200.
func (c *Cluster) WaitReady(ctx context.Context) error {
	for _, n := range c.Nodes {
		if !n.Running() {
			continue
		}
		if err := n.WaitReady(ctx); err != nil {
			return err
		}
	}
	return nil
}

// Kill ends every node with SIGKILL.
func (c *Cluster) Kill() {
	for _, n := range c.Nodes {
		n.Signal(os.Kill)
	}
	for _, n := range c.Nodes {
		n.Wait()
	}
}

// Leader asks the running nodes who leads __raft_metadata and returns that node
// once a running one is named.
func (c *Cluster) Leader(ctx context.Context) (*Node, error) {
	for {
		for _, n := range c.Nodes {
			if !n.Running() {
				continue
			}
			id, err := QuorumLeader(ctx, n.Addr(), "__raft_metadata")
			if err != nil {
				continue
			}
			for _, l := range c.Nodes {
				if l.ID == int(id) && l.Running() {
					return l, nil
				}
			}
		}
		if err := pause(ctx, 5*time.Millisecond); err != nil {
			return nil, fmt.Errorf("no running node is named as Raft leader: %w", err)
		}
	}
}

// Addr is the node's Kafka address.
func (n *Node) Addr() string { return fmt.Sprintf("%s:%d", n.Host, n.KafkaPort) }

// Args is the command line the node is started with.
func (n *Node) Args() []string {
	n.mu.Lock()
	defer n.mu.Unlock()
	return slices.Clone(n.args)
}

// Use has the node run another chronik-server from its next start on.
func (n *Node) Use(bin string) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.args[n.bin] = bin
}

// As has the node run with another subcommand, and its flags, from its next start on.
func (n *Node) As(command ...string) {
	n.mu.Lock()
	defer n.mu.Unlock()
	i := slices.IndexFunc(n.args, func(arg string) bool { return arg == "standalone" || arg == "raft-cluster" })
	n.args = append(n.args[:i:i], command...)
}

// Add appends flags from the node's next start on.
func (n *Node) Add(flags ...string) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.args = slices.Concat(n.args, flags)
}

// Remove reverts the last Add.
func (n *Node) Remove(flags ...string) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.args = n.args[:len(n.args)-len(flags)]
}

// With has the node run with these flags alone from its next start on, beside its id, its admin port, its data directory, and the subcommand.
func (n *Node) With(flags ...string) {
	const own = 6
	n.mu.Lock()
	defer n.mu.Unlock()
	i := slices.IndexFunc(n.args, func(arg string) bool { return arg == "standalone" || arg == "raft-cluster" })
	n.args = slices.Concat(n.args[:n.bin+1+own], flags, n.args[i:])
}

// Start runs the process, its output appended to LogFile.
func (n *Node) Start() error {
	n.mu.Lock()
	defer n.mu.Unlock()
	cmd := exec.Command(n.args[0], n.args[1:]...)
	cmd.Env = append(os.Environ(), n.env...)
	cmd.SysProcAttr = n.attr
	return n.Launch(cmd)
}

// WaitReady waits until /readyz answers 200; it fails at once when the process ends.
func (n *Node) WaitReady(ctx context.Context) error {
	for {
		if !n.Running() {
			return fmt.Errorf("node %d ended before it was ready: %w\n%s", n.ID, n.Wait(), n.LogTail(20))
		}
		body, err := n.get(ctx, "/readyz?verbose", pollTimeout)
		if err == nil {
			return nil
		}
		if perr := pause(ctx, 2*time.Millisecond); perr != nil {
			return fmt.Errorf("node %d not ready: %w: %v %s\n%s", n.ID, perr, err, body, n.LogTail(20))
		}
	}
}

// Metrics returns the text of /metrics. Its callers do not retry, so it outwaits the stalls of a busy machine.
func (n *Node) Metrics(ctx context.Context) (string, error) { return n.get(ctx, "/metrics", Patience) }

// Status is what a node's /healthz tells of the cluster as it knows it.
type Status struct {
	RaftLeader  int32  `json:"raft_leader"`
	ImageIndex  uint64 `json:"image_index"`
	ImageDigest string `json:"image_digest"`
}

// Status asks the admin port, whatever the health.
func (n *Node) Status(ctx context.Context) (Status, error) {
	body, err := n.get(ctx, "/healthz?format=json", pollTimeout)
	var report struct {
		Status *Status `json:"status"`
	}
	if jerr := json.Unmarshal([]byte(body), &report); jerr != nil || report.Status == nil {
		return Status{}, fmt.Errorf("node %d: /healthz: %w: %.200s", n.ID, errors.Join(err, jerr), body)
	}
	return *report.Status, nil
}

// pollTimeout limits a request that its caller repeats.
const pollTimeout = 2 * time.Second

func (n *Node) get(ctx context.Context, path string, timeout time.Duration) (string, error) {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, fmt.Sprintf("http://%s:%d%s", n.Host, n.AdminPort, path), nil)
	if err != nil {
		return "", err
	}
	resp, err := http.DefaultClient.Do(req)
	if err != nil {
		return "", err
	}
	defer resp.Body.Close()
	body, err := io.ReadAll(resp.Body)
	if err == nil && resp.StatusCode != http.StatusOK {
		err = errors.New(resp.Status)
	}
	return string(body), err
}

// QuorumLeader asks the node at addr alone for the leader of the metadata log, whose name is topic.
func QuorumLeader(ctx context.Context, addr, topic string) (int32, error) {
	ctx, cancel := context.WithTimeout(ctx, time.Second)
	defer cancel()
	cl, err := kgo.NewClient(kgo.SeedBrokers(addr), kgo.RequestRetries(0))
	if err != nil {
		return -1, err
	}
	defer cl.Close()
	req := kmsg.NewPtrDescribeQuorumRequest()
	t := kmsg.NewDescribeQuorumRequestTopic()
	t.Topic = topic
	t.Partitions = append(t.Partitions, kmsg.NewDescribeQuorumRequestTopicPartition())
	req.Topics = append(req.Topics, t)
	resp, err := req.RequestWith(ctx, cl)
	if err != nil {
		return -1, err
	}
	for _, t := range resp.Topics {
		for _, p := range t.Partitions {
			if p.ErrorCode == 0 && p.LeaderID > 0 {
				return p.LeaderID, nil
			}
		}
	}
	return -1, errors.New("no leader")
}

func pause(ctx context.Context, d time.Duration) error {
	t := time.NewTimer(d)
	defer t.Stop()
	select {
	case <-ctx.Done():
		return ctx.Err()
	case <-t.C:
		return nil
	}
}
