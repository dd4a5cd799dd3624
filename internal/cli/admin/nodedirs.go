package admin

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"path"
	"slices"
	"strconv"
	"strings"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/chronik-stream/chronik/internal/cli/command"
	"github.com/chronik-stream/chronik/internal/client"
	"github.com/chronik-stream/chronik/internal/client/health"
	"github.com/chronik-stream/chronik/internal/config"
	"github.com/chronik-stream/chronik/internal/metadata"
	adminv1 "github.com/chronik-stream/chronik/proto/admin/v1"
)

// nodeDir is a data directory of a node.
type nodeDir struct {
	Node int32  `json:"node"`
	Path string `json:"dir"`
}

func (d nodeDir) String() string  { return fmt.Sprintf("%s on node %d", d.Path, d.Node) }
func (d nodeDir) names() []string { return []string{fmt.Sprintf("%d:%s", d.Node, d.Path)} }

func trimSlash(path string) string {
	if trimmed := strings.TrimRight(path, "/"); trimmed != "" {
		return trimmed
	}
	return path
}

func parseNodeDir(ids []string, path string) (nodeDir, error) {
	nodes, err := parseNodeIDs(ids)
	switch {
	case err != nil:
		return nodeDir{}, err
	case len(nodes) != 1:
		return nodeDir{}, command.Usagef("a directory belongs to one node; specify one node ID")
	case path == "":
		return nodeDir{}, command.Usagef("the path is empty; 'chronik-server cluster disk' lists the directories")
	}
	return nodeDir{nodes[0], trimSlash(path)}, nil
}

// withDir adds --dir to a command for nodes. With that flag, run replaces the command's function.
func withDir(cmd *cobra.Command, usage string, run func(*cobra.Command, nodeDir) error) *cobra.Command {
	path, forNodes := cmd.Flags().String("dir", "", usage), cmd.RunE
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		if !cmd.Flags().Changed("dir") {
			return forNodes(cmd, args)
		}
		d, err := parseNodeDir(args, *path)
		if err != nil {
			return err
		}
		return run(cmd, d)
	}
	return cmd
}

// describeDirs returns the directories of a node, which must be running.
func (c *connection) describeDirs(ctx context.Context, node int32) (kadm.DescribedLogDirs, error) {
	nodes, _, err := health.Nodes(ctx, c.Kafka.SeedBrokers())
	switch at := slices.IndexFunc(nodes, func(n health.Node) bool { return n.ID == node }); {
	case err != nil:
		return nil, err
	case at < 0:
		return nil, command.NotFoundf("node %d is not a broker of this cluster; 'chronik-server node list' lists the nodes", node)
	case nodes[at].Fenced:
		return nil, fmt.Errorf("node %d is down; start it first", node)
	}
	return c.Admin.DescribeBrokerLogDirs(ctx, node, nil)
}

// checkDir returns an error unless the node has the directory, and another one.
func (c *connection) checkDir(ctx context.Context, d nodeDir, dirs kadm.DescribedLogDirs) error {
	switch _, found := dirs[d.Path]; {
	case !found:
		return d.notAmong(dirs)
	case len(dirs) == 1:
		return fmt.Errorf("%s is the only data directory of node %d; omit --dir to apply the command to the node", d.Path, d.Node)
	}
	versions, err := kmsg.NewPtrApiVersionsRequest().RequestWith(ctx, c.Kafka)
	if err != nil {
		return err
	}
	return checkDirectoriesEnabled(versions)
}

// checkDirectoriesEnabled rejects a cluster in which any entry of cordoned.log.dirs cordons the whole node.
func checkDirectoriesEnabled(versions *kmsg.ApiVersionsResponse) error {
	for _, f := range versions.FinalizedFeatures {
		if f.Name == metadata.StorageVersion && int32(f.MaxVersionLevel) >= metadata.LevelDirectories {
			return nil
		}
	}
	return errors.New("cannot use --dir, because the cluster does not support several directories yet; upgrade all nodes, " +
		"then run 'chronik-server cluster upgrade'")
}

func (d nodeDir) notAmong(dirs kadm.DescribedLogDirs) error {
	return command.NotFoundf("node %d has no data directory %s; it has %s", d.Node, d.Path, strings.Join(slices.Sorted(maps.Keys(dirs)), ", "))
}

// offline reports whether the path has an offline directory, possibly in addition to a new one.
func (d nodeDir) offline(dirs kadm.DescribedLogDirs, needed *adminv1.ListNeededLogsResponse) bool {
	return dirs[d.Path].Err != nil || needed.GetMissing()
}

// acceptsReplicas reports whether a directory gets replicas while its path is neither cordoned nor drained.
func acceptsReplicas(devices map[string]uint64, path string) bool {
	_, listed := devices[path]
	return listed
}

// dirList is the value of a node's property that lists directories.
type dirList struct {
	name     string
	paths    []string
	absolute map[string]string // by entry; only the node can resolve a relative path
}

func (c *connection) dirList(ctx context.Context, node int32, name string) (dirList, error) {
	list := dirList{name: name}
	entries, err := client.DescribeConfigs(ctx, c.Kafka, kmsg.ConfigResourceTypeBroker, strconv.Itoa(int(node)), []string{name})
	if err != nil || len(entries) == 0 || entries[0].Value == nil {
		return list, err
	}
	list.paths = config.Items(*entries[0].Value)
	if !slices.ContainsFunc(list.paths, unresolved) {
		return list, nil
	}
	resp, err := c.listNeededLogs(ctx, nodeDir{Node: node})
	list.absolute = resp.GetListedPaths()
	return list, err
}

// unresolved reports whether DescribeLogDirs may spell an entry differently.
func unresolved(entry string) bool {
	return entry != "*" && (!path.IsAbs(entry) || path.Clean(entry) != entry)
}

// all reports whether the list has a wildcard, which only cordoned.log.dirs supports.
func (l dirList) all() bool {
	return l.name == metadata.CordonedLogDirs && slices.Contains(l.paths, "*")
}

func (l dirList) has(d nodeDir) bool {
	return slices.ContainsFunc(l.paths, func(entry string) bool { return cmp.Or(l.absolute[entry], entry) == d.Path })
}

func (c *connection) setDirState(ctx context.Context, d nodeDir, state adminv1.SetDirectoryStateRequest_State) error {
	_, err := client.Call(ctx, c.Kafka.Broker(int(d.Node)), &adminv1.Request{Operation: &adminv1.Request_SetDirectoryState{
		SetDirectoryState: &adminv1.SetDirectoryStateRequest{Path: d.Path, State: state},
	}})
	return err
}

func (c *connection) printDirState(d nodeDir, state metadata.NodeState) error {
	return c.Print(command.Result{
		Value: map[string]any{"node": d.Node, "dir": d.Path, "state": state.String()}, Names: d.names(),
		Table: func(t *command.Table) { t.Line("%s is %s", d, state.String()) },
	})
}

func (c *connection) cordonDir(cmd *cobra.Command, d nodeDir) error {
	return c.Run(cmd, false, func(ctx context.Context) error {
		dirs, err := c.describeDirs(ctx, d.Node)
		if err == nil {
			err = c.checkDir(ctx, d, dirs)
		}
		if err != nil {
			return err
		}
		if err := c.setDirState(ctx, d, adminv1.SetDirectoryStateRequest_STATE_CORDONED); err != nil {
			return err
		}
		return c.printDirState(d, metadata.NodeCordoned)
	})
}

// uncordonDir also accepts a listed path that the node no longer has.
func (c *connection) uncordonDir(cmd *cobra.Command, d nodeDir) error {
	return c.Run(cmd, false, func(ctx context.Context) error {
		dirs, err := c.describeDirs(ctx, d.Node)
		if err != nil {
			return err
		}
		_, known := dirs[d.Path]
		for _, name := range []string{metadata.DrainedLogDirs, metadata.CordonedLogDirs} {
			list, err := c.dirList(ctx, d.Node, name)
			if err != nil {
				return err
			}
			known = known || list.has(d)
		}
		if !known {
			return d.notAmong(dirs)
		}
		if err := c.setDirState(ctx, d, adminv1.SetDirectoryStateRequest_STATE_ACTIVE); err != nil {
			return err
		}
		return c.printUncordoned(ctx, d, dirs)
	})
}

// printUncordoned prints the state of a directory whose path is no longer cordoned or drained.
func (c *connection) printUncordoned(ctx context.Context, d nodeDir, dirs kadm.DescribedLogDirs) error {
	needed, err := c.listNeededLogs(ctx, d)
	if err != nil {
		return fmt.Errorf("cannot read the state of %s after the uncordon: %w", d, err)
	}
	dir, listed := dirs[d.Path]
	exists := listed || needed.GetMetadataDirectory() // a separate one is listed only while it has logs
	if !exists || dir.Err != nil || acceptsReplicas(needed.GetDevices(), d.Path) {
		return c.printDirState(d, metadata.NodeActive)
	}
	c.Warn("the directory still gets no replicas; add it to log.dirs if it is not listed there, or else see " +
		"'chronik-server cluster status' for a cordon of its former path, or for swapped mount points")
	return c.printDirState(d, metadata.NodeCordoned)
}
