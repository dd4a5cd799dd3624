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
	"github.com/chronik-stream/chronik/internal/client"
	"github.com/chronik-stream/chronik/internal/cluster"
	"github.com/chronik-stream/chronik/internal/platform/vfs"
	"github.com/chronik-stream/chronik/internal/storage/datadir"
)

// RecoverClusterCommand makes the command that lets one node go on alone after the loss of a majority.
func RecoverClusterCommand(g *command.Globals) *cobra.Command {
	var yes, dryRun, force bool
	d := &dump{}
	cmd := &cobra.Command{
		Use:   "recover-cluster DATA-DIR",
		Short: "Recover from permanent loss of the quorum",
		Long: "Makes a stopped node the only voter of its cluster, so that it serves its data after a restart. Use it only if\n" +
			"the disks of a majority of the voters are permanently lost. All other nodes must then rejoin with empty data\n" +
			"directories and --replace-disk; never start one with its old disk. The command fails if another node responds or\n" +
			"its host name cannot be resolved. If the node has several directories, DATA-DIR is its metadata directory.\n\n" +
			"If several nodes survive, stop them all and compare them with --dry-run. Recover the node with the newest\n" +
			"metadata: the highest lastTerm, and then the highest lastIndex. inSync counts the partitions for which the node\n" +
			"has every record acknowledged with acks=all, behind those for which it may lack some, and absent those for which\n" +
			"it has no replica, or has it in a data directory that is missing.",
		Example: "  chronik-server recover-cluster chronik-data/node-1 --dry-run\n" +
			"  chronik-server recover-cluster chronik-data/node-1",
		Args:              command.RangeArgs(1, 1, "a data directory"),
		ValidArgsFunction: completeDirectory,
	}
	command.FormatVar(cmd.Flags(), &d.format)
	cmd.Flags().BoolVar(&dryRun, "dry-run", false, "show the state of the node without changing it")
	cmd.Flags().BoolVarP(&yes, "yes", "y", false, "do not ask for confirmation")
	cmd.Flags().BoolVar(&force, "force", false, "continue even if the Raft address of another node responds or cannot be resolved")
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
	lock, err := claimMetadata(fsys, dir)
	if err != nil {
		return "", err
	}
	defer func() { err = errors.Join(err, lock.Close()) }()
	s, err := cluster.OpenSurvivor(cluster.SurvivorOptions{FS: fsys, DataDir: dir, Path: filepath.Join(dir, metadataDir)})
	if err != nil {
		return "", err
	}
	defer func() { err = errors.Join(err, s.Close()) }()
	missing, err := missingDirectories(fsys, dir)
	if err != nil {
		return "", err
	}
	c := copiesOf(s, missing)
	fields := []field{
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
	}
	if len(c.missing) > 0 {
		fields = append(fields, field{"missingDirectories", c.missing})
	}
	if err := d.show(item{kind: "node", name: fmt.Sprint(s.Node), fields: fields}); err != nil || dryRun {
		return "", err
	}
	if s.Alone() {
		return fmt.Sprintf("node %d is already the only voter and needs no recovery; start it", s.Node), nil
	}
	if nodes := search(ctx, s); len(nodes) > 0 {
		return "", fmt.Errorf("%s: nodes that still have a quorum would exit on contact with this node. If the disks are lost, stop those nodes first; "+
			"if none of them is running, use --force", strings.Join(nodes, ", "))
	}
	if err := ask(ctx, question(s, c)); err != nil {
		return "", err
	}
	if err := s.Recover(); err != nil {
		return "", fmt.Errorf("the recovery of node %d is incomplete; repeat this command before you start the node: %w", s.Node, err)
	}
	return fmt.Sprintf("node %d is now the only voter; start it, then start the other nodes with empty data directories and --replace-disk", s.Node), nil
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
				found[i] = fmt.Sprintf("node %d may be running at %s, which cannot be resolved (%v)", node, b.RaftAddr, err)
			case runs:
				found[i] = fmt.Sprintf("node %d is running at %s", node, b.RaftAddr)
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

	missing []string // the paths of the directories that were not found; their replicas are absent
}

// missingDirectories returns the data directories of a node that are at none of its recorded paths. The metadata may not
// know of their failure, because the quorum was lost at the same time.
func missingDirectories(fsys vfs.FS, dir string) ([]datadir.Member, error) {
	members, err := datadir.LoadMembers(fsys, dir)
	paths := []string{dir}
	for _, m := range members {
		paths = append(paths, m.Path)
	}
	for _, path := range paths {
		if meta, err := datadir.LoadMeta(fsys, path); err == nil { // an unreadable directory is missing
			members = slices.DeleteFunc(members, func(m datadir.Member) bool { return m.ID == meta.DirectoryID })
		}
	}
	return members, err
}

func copiesOf(s *cluster.Survivor, missing []datadir.Member) (c copies) {
	for _, m := range missing {
		c.missing = append(c.missing, m.Path)
	}
	for t := range s.Image.Topics() {
		for _, p := range t.Partitions {
			switch dir, _ := p.Directory(s.Node); {
			case slices.ContainsFunc(missing, func(m datadir.Member) bool { return m.ID == dir }):
				c.absent++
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
	fmt.Fprintf(&b, "Continue only if a majority of the voters %s is permanently lost. Healthy nodes exit on contact with the recovered node.\n", list(s.Voters))
	fmt.Fprintf(&b, "Node %d will be the only voter. Metadata changes that only other nodes had will be lost", s.Node)
	if n := c.behind + c.absent; n > 0 {
		fmt.Fprintf(&b, ", as will records of %s for which this node has an outdated replica or none", client.Plural(n, "partition"))
	}
	fmt.Fprintf(&b, ".\nNever restart these nodes with their old disks: %s. They must rejoin with empty disks and --replace-disk.\n", list(s.Others))
	if len(c.missing) > 0 {
		fmt.Fprintf(&b, "These data directories are missing: %s. If their disks still work, mount them first.\n", strings.Join(c.missing, ", "))
	}
	b.WriteString("If another surviving node has a higher lastTerm, or the same lastTerm and a higher lastIndex, recover that node instead.\n")
	fmt.Fprintf(&b, "Recover the cluster on node %d?", s.Node)
	return b.String()
}
