package offline

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/spf13/cobra"

	"github.com/chronik-stream/chronik/internal/cli/command"
	"github.com/chronik-stream/chronik/internal/cluster"
	"github.com/chronik-stream/chronik/internal/platform/vfs"
)

// RecoverClusterCommand makes the command that lets one node go on alone after the loss of a majority.
func RecoverClusterCommand(g *command.Globals) *cobra.Command {
	var yes, dryRun, force bool
	d := &dump{}
	cmd := &cobra.Command{
		Use:   "recover-cluster DATA-DIR",
		Short: "Let one node go on alone when a majority of the voters is lost for good",
		Long: "Makes a stopped node the only voter of its cluster, so that it serves what it has when it is started again. It is for one case:\n" +
			"the disks of a majority of the voters are lost for good. All other nodes then come back on empty data directories, with\n" +
			"--replace-disk. None may ever be started on the disk that it had. No other node may run meanwhile: one that answers is an error,\n" +
			"and so is one whose name cannot be looked up.\n\n" +
			"If several nodes are left, stop them all, and compare them with --dry-run. Recover the one with the highest lastTerm, of equals the one\n" +
			"with the highest lastIndex: it has the newest metadata. inSync counts the partitions of which the node has every record that was\n" +
			"acknowledged to acks=all, behind those of which it may lack some, absent those of which it has none.",
		Example: "  chronik-server recover-cluster chronik-data/node-1 --dry-run\n" +
			"  chronik-server recover-cluster chronik-data/node-1",
		Args:              command.RangeArgs(1, 1, "a data directory"),
		ValidArgsFunction: completeDirectory,
	}
	command.FormatVar(cmd.Flags(), &d.format)
	cmd.Flags().BoolVar(&dryRun, "dry-run", false, "show what the node has, and change nothing")
	cmd.Flags().BoolVarP(&yes, "yes", "y", false, "do not ask")
	cmd.Flags().BoolVar(&force, "force", false, "go on although something answers at the Raft address of another node, or its name cannot be looked up")
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		d.out = g.Out
		ask := g.Confirm
		if yes {
			ask = func(context.Context, string) error { return nil }
		}
		search := func(ctx context.Context, s *cluster.Survivor) []string { return running(ctx, s, net.DefaultResolver) }
		if force {
			search = func(context.Context, *cluster.Survivor) []string { return nil }
		}
		next, err := recoverCluster(cmd.Context(), d, vfs.OS{}, args[0], dryRun, search, ask)
		if err == nil && next != "" {
			_, err = fmt.Fprintln(g.Err, next)
		}
		return err
	}
	return cmd
}

// recoverCluster shows what a node has of its cluster's metadata, searches for other nodes that run, asks, and makes the node the only voter. It returns what
// is to be done next.
func recoverCluster(
	ctx context.Context, d *dump, fsys vfs.FS, dir string, dryRun bool, search func(context.Context, *cluster.Survivor) []string, ask func(context.Context, string) error,
) (next string, err error) {
	lock, err := claim(fsys, dir)
	if err != nil {
		return "", err
	}
	defer func() { err = errors.Join(err, lock.Close()) }()
	s, err := cluster.OpenSurvivor(cluster.SurvivorOptions{FS: fsys, DataDir: dir, Path: filepath.Join(dir, metadataDir)})
	if err != nil {
		return "", err
	}
	defer func() { err = errors.Join(err, s.Close()) }()
	c := copiesOf(s)
	if err := d.show(item{kind: "node", name: fmt.Sprint(s.Node), fields: []field{
		{"id", s.Node},
		{"cluster", s.Image.ClusterID()},
		{"generation", s.Image.Generation()},
		{"voters", s.Voters},
		{"lastTerm", s.LastTerm},
		{"lastIndex", s.LastIndex},
		{"lastChange", timeText(s.Image.NowMillis())},
		{"inSync", c.inSync},
		{"behind", c.behind},
		{"absent", c.absent},
	}}); err != nil || dryRun {
		return "", err
	}
	if s.Alone() {
		return fmt.Sprintf("node %d is the only voter already: there is nothing to recover, start it", s.Node), nil
	}
	if nodes := search(ctx, s); len(nodes) > 0 {
		return "", fmt.Errorf("%s: a cluster that still has a majority would end when it meets this node. If the disks are lost, stop these nodes first; "+
			"if none of them runs, give --force", strings.Join(nodes, ", "))
	}
	if err := ask(ctx, question(s, c)); err != nil {
		return "", err
	}
	if err := s.Recover(); err != nil {
		return "", fmt.Errorf("node %d is not recovered: repeat this command before you start it: %w", s.Node, err)
	}
	return fmt.Sprintf("node %d is the only voter now: start it, and then the others on empty data directories, with --replace-disk", s.Node), nil
}

const (
	// lookupTimeout is how long resolving the name of a node may take: if the first name server is down, the system asks the next one after 5 s.
	lookupTimeout = 30 * time.Second
	// connectTimeout is how long a node may take to accept a connection.
	connectTimeout = 2 * time.Second
)

// resolver finds the addresses of a host; *net.Resolver.
type resolver interface {
	LookupNetIP(ctx context.Context, network, host string) ([]netip.Addr, error)
}

// running names the other nodes whose Raft port takes a connection, and those of which nobody can tell at the moment where they are.
func running(ctx context.Context, s *cluster.Survivor, names resolver) []string {
	found := make([]string, len(s.Others))
	var all sync.WaitGroup
	for i, node := range s.Others {
		b := s.Image.Broker(node)
		if b == nil || b.RaftAddr == "" {
			continue
		}
		all.Go(func() {
			switch runs, err := answers(ctx, b.RaftAddr, names); {
			case err != nil:
				found[i] = fmt.Sprintf("node %d may run at %s, which cannot be looked up (%v)", node, b.RaftAddr, err)
			case runs:
				found[i] = fmt.Sprintf("node %d runs at %s", node, b.RaftAddr)
			}
		})
	}
	all.Wait()
	return slices.DeleteFunc(found, func(f string) bool { return f == "" })
}

// answers reports whether a port takes a connection. The error says why it is not known where that port is; there is none for a name that does not exist.
func answers(ctx context.Context, address string, names resolver) (bool, error) {
	host, port, err := net.SplitHostPort(address)
	if err != nil {
		return false, err
	}
	limited, cancel := context.WithTimeout(ctx, lookupTimeout)
	defer cancel()
	addresses, err := names.LookupNetIP(limited, "ip", host)
	var failed *net.DNSError
	if errors.As(err, &failed) && failed.IsNotFound {
		return false, nil
	}
	for _, a := range addresses {
		conn, err := (&net.Dialer{Timeout: connectTimeout}).DialContext(ctx, "tcp", net.JoinHostPort(a.Unmap().String(), port))
		if err == nil {
			conn.Close()
			return true, nil
		}
	}
	return false, err
}

// copies counts partitions by what a node has of them.
type copies struct {
	inSync int // every committed record
	behind int // some may be missing
	absent int // nothing
}

func copiesOf(s *cluster.Survivor) (c copies) {
	for t := range s.Image.Topics() {
		for _, p := range t.Partitions {
			switch {
			case slices.Contains(p.ISR, s.Node), slices.Contains(p.ELR, s.Node):
				c.inSync++
			case slices.Contains(p.Replicas, s.Node):
				c.behind++
			default:
				c.absent++
			}
		}
	}
	return c
}

// question says what a recovery does, and asks for it.
func question(s *cluster.Survivor, c copies) string {
	list := func(ids []int32) string { return strings.ReplaceAll(strings.Trim(fmt.Sprint(ids), "[]"), " ", ", ") }
	var b strings.Builder
	fmt.Fprintf(&b, "This is only for the case that a majority of the voters is lost for good, of the nodes %s: those that are well end when they meet this one.\n", list(s.Voters))
	fmt.Fprintf(&b, "Node %d will decide alone about the cluster. Changes of the metadata that only others had are lost", s.Node)
	if n := c.behind + c.absent; n > 0 {
		fmt.Fprintf(&b, ", and so are records of %s of which this node has an older copy or none", command.Plural(n, "partition"))
	}
	fmt.Fprintf(&b, ".\nNever start these nodes again on the disks that they had: %s. They come back on empty ones, with --replace-disk.\n", list(s.Others))
	b.WriteString("If another node is left that has a higher lastTerm, or the same one and a higher lastIndex, recover that one instead.\n")
	fmt.Fprintf(&b, "Recover the cluster on node %d?", s.Node)
	return b.String()
}
