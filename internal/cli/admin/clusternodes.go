package admin

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/chronik-stream/chronik/internal/cli/command"
	"github.com/chronik-stream/chronik/internal/client"
	"github.com/chronik-stream/chronik/internal/client/health"
	"github.com/chronik-stream/chronik/internal/platform/text"
	"github.com/chronik-stream/chronik/internal/storage/datadir"
)

// nodeVersions are the APIs that a node serves.
type nodeVersions struct {
	Node     int32         `json:"node"`
	APIs     []apiVersions `json:"apis"`
	Features []feature     `json:"features"`
	Error    string        `json:"error,omitempty"`
}

type apiVersions struct {
	Key  int16  `json:"key"`
	Name string `json:"name"`
	Min  int16  `json:"min"`
	Max  int16  `json:"max"`
}

type feature struct {
	Name      string `json:"name"`
	Min       int16  `json:"min"`
	Max       int16  `json:"max"`
	Finalized int16  `json:"finalized"` // -1: not set
}

func (c *connection) clusterAPIVersions() *cobra.Command {
	return &cobra.Command{
		Use:   "api-versions",
		Short: "Print the Kafka API versions and feature levels of each node",
		Args:  command.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			return c.Run(cmd, false, func(ctx context.Context) error {
				answers, err := c.Admin.ApiVersions(ctx)
				if err != nil {
					return err
				}
				nodes := []nodeVersions{}
				var failed error
				for _, a := range answers.Sorted() {
					n := nodeVersions{Node: a.NodeID, APIs: []apiVersions{}, Features: []feature{}}
					if a.Err != nil {
						n.Error = c.KafkaErrorText(a.Err, "")
						failed = c.Failf("node %d did not report its API versions: %s", n.Node, n.Error)
					} else {
						n.fill(a.Raw())
					}
					nodes = append(nodes, n)
				}
				return errors.Join(c.Print(versionsResult(nodes)), failed)
			})
		},
	}
}

func (n *nodeVersions) fill(raw *kmsg.ApiVersionsResponse) {
	for _, k := range raw.ApiKeys {
		name := kmsg.NameForKey(k.ApiKey)
		if name == "" {
			name = "(unknown)"
		}
		n.APIs = append(n.APIs, apiVersions{k.ApiKey, name, k.MinVersion, k.MaxVersion})
	}
	slices.SortFunc(n.APIs, func(a, b apiVersions) int { return int(a.Key) - int(b.Key) })
	for _, f := range raw.SupportedFeatures {
		row := feature{f.Name, f.MinVersion, f.MaxVersion, -1}
		for _, is := range raw.FinalizedFeatures {
			if is.Name == f.Name {
				row.Finalized = is.MaxVersionLevel
			}
		}
		n.Features = append(n.Features, row)
	}
}

// versionsResult shows nodes that serve the same in one table.
func versionsResult(nodes []nodeVersions) command.Result {
	r := command.Result{Value: nodes, Table: func(t *command.Table) {
		shown := map[int32]bool{}
		for _, n := range nodes {
			if shown[n.Node] || n.Error != "" {
				continue
			}
			alike := []int32{}
			for _, other := range nodes {
				if other.Error == "" && slices.Equal(n.APIs, other.APIs) && slices.Equal(n.Features, other.Features) {
					alike = append(alike, other.Node)
					shown[other.Node] = true
				}
			}
			t.Line("node %s", client.IDs(alike))
			t.Head("KEY", "API", "MIN", "MAX")
			for _, a := range n.APIs {
				t.Row(a.Key, a.Name, a.Min, a.Max)
			}
			if len(n.Features) > 0 {
				t.Head("FEATURE", "MIN", "MAX", "IN FORCE")
			}
			for _, f := range n.Features {
				finalized := "-"
				if f.Finalized >= 0 {
					finalized = fmt.Sprint(f.Finalized)
				}
				t.Row(f.Name, f.Min, f.Max, finalized)
			}
		}
	}}
	for _, n := range nodes {
		for _, a := range n.APIs {
			if !slices.Contains(r.Names, a.Name) {
				r.Names = append(r.Names, a.Name)
			}
		}
	}
	return r
}

// logDir is a node's directory of logs.
type logDir struct {
	Node       int32          `json:"node"`
	Dir        string         `json:"dir"`
	Size       int64          `json:"size"`       // of the partitions in it
	Total      int64          `json:"total"`      // bytes of its volume; -1: not known
	Usable     int64          `json:"usable"`     // free bytes of its volume; -1: not known
	Error      string         `json:"error"`      // why it cannot be used; "": it can
	Offline    bool           `json:"offline"`    // its disk has failed or is missing
	Cordoned   bool           `json:"cordoned"`   // it or its node accepts no new replicas
	Slow       bool           `json:"slow"`       // other nodes lead its partitions where possible
	Partitions []dirPartition `json:"partitions"` // the largest first
}

type dirPartition struct {
	Topic     string `json:"topic"`
	Partition int32  `json:"partition"`
	Size      int64  `json:"size"`
	OffsetLag int64  `json:"offsetLag"`
	Future    bool   `json:"future"` // it is being moved here from another directory
}

func (c *connection) clusterDisk() *cobra.Command {
	var topics []string
	var partitions bool
	cmd := &cobra.Command{
		Use:   "disk",
		Short: "Print the disk usage and free space of each node",
		Long: "Prints every data directory of every node, the size of its logs, and the free space on its volume. A directory in the\n" +
			"state 'full' rejects writes until you delete records or topics. The replicas in an 'offline' one are unavailable.\n" +
			"One in the state 'low' is nearly full, and may reject writes too. Other nodes lead the partitions of a 'slow' one.\n\n" +
			"The exit code is 1 if a directory is unusable or a node does not respond.",
		Example: "  chronik-server cluster disk\n  chronik-server cluster disk --partitions --topic orders",
		Args:    command.NoArgs,
	}
	topicScopeVar(cmd.Flags(), &topics, "include only this `topic` or topic:partition,...; repeatable")
	cmd.Flags().BoolVar(&partitions, "partitions", false, "list every partition in the table, largest first")
	_ = cmd.RegisterFlagCompletionFunc("topic", c.CompleteFlag(command.TopicNames))
	cmd.RunE = func(cmd *cobra.Command, _ []string) error {
		scopes, err := parseScopes("--topic ", topics)
		if err != nil {
			return err
		}
		return c.Run(cmd, false, func(ctx context.Context) error {
			var set kadm.TopicsSet // nil: all
			if len(scopes) > 0 {
				if set, err = c.expand(ctx, scopes); err != nil {
					return err
				}
			}
			answers, err := c.Admin.DescribeAllLogDirs(ctx, set)
			var missing error
			if err != nil {
				if err = c.AllowPartial(err, "describe its log directories"); err != nil {
					if errors.Is(err, kerr.UnsupportedVersion) {
						return errors.New("the nodes are too old to describe their log directories: they do not support DescribeLogDirs")
					}
					return err
				}
				missing = command.ErrReported
			}
			for _, n := range c.allNodes(ctx) {
				// The library asks those that serve. That others have replicas of the named topics is an error for it, without their names.
				if _, told := answers[n.ID]; n.Fenced && !told && (set == nil || missing != nil) {
					missing = c.Failf("node %d is down; its directories are not listed", n.ID)
				}
			}
			dirs := []logDir{}
			for _, a := range answers.Sorted() {
				d := describeDir(a)
				if d.Error != "" {
					missing = command.ErrReported
				}
				dirs = append(dirs, d)
			}
			c.markSlow(ctx, dirs)
			return errors.Join(c.Print(diskResult(dirs, partitions)), missing)
		})
	}
	return cmd
}

// markSlow needs separate requests, because DescribeLogDirs has no such field.
func (c *connection) markSlow(ctx context.Context, dirs []logDir) {
	byNode := map[int32]map[string]bool{}
	for i, d := range dirs {
		if _, requested := byNode[d.Node]; !requested {
			var err error
			if byNode[d.Node], err = health.SlowDirs(ctx, c.Kafka.Broker(int(d.Node))); err != nil {
				c.Warn(fmt.Sprintf("cannot check node %d for slow disks: %s", d.Node, client.ErrorText(err, "")))
			}
		}
		dirs[i].Slow = byNode[d.Node][d.Dir]
	}
}

// allNodes lists the nodes of the cluster, also those that are down; none if the cluster does not tell.
func (c *connection) allNodes(ctx context.Context) []health.Node {
	nodes, _, _ := health.Nodes(ctx, c.Kafka.SeedBrokers())
	return nodes
}

func describeDir(a kadm.DescribedLogDir) logDir {
	d := logDir{Node: a.Broker, Dir: a.Dir, Size: a.Size(), Total: a.TotalBytes, Usable: a.UsableBytes, Partitions: []dirPartition{}}
	d.Offline, d.Cordoned = errors.Is(a.Err, kerr.KafkaStorageError), a.IsCordoned
	if a.Err != nil {
		d.Error = client.ErrorText(a.Err, "")
	}
	for _, p := range a.Topics.Sorted() {
		d.Partitions = append(d.Partitions, dirPartition{p.Topic, p.Partition, p.Size, p.OffsetLag, p.IsFuture})
	}
	slices.SortStableFunc(d.Partitions, func(a, b dirPartition) int {
		switch {
		case a.Size > b.Size:
			return -1
		case a.Size < b.Size:
			return 1
		}
		return 0
	})
	return d
}

// count returns the number of replicas for a table, with those that are moving in shown separately.
func (d logDir) count() string {
	incoming := 0
	for _, p := range d.Partitions {
		if p.Future {
			incoming++
		}
	}
	if incoming > 0 {
		return fmt.Sprintf("%d (+%d)", len(d.Partitions)-incoming, incoming)
	}
	return fmt.Sprint(len(d.Partitions))
}

// partitionTable lists the replicas, and with paths their directories.
func partitionTable(t *command.Table, dirs []logDir, paths bool) {
	columns := 5
	if paths {
		columns++
	}
	t.Head([]string{"NODE", "TOPIC", "PARTITION", "SIZE", "LAG", "DIRECTORY"}[:columns]...)
	for _, d := range dirs {
		for _, p := range d.Partitions {
			dir := d.Dir
			if p.Future {
				dir += " (moving in)"
			}
			t.Row([]any{d.Node, p.Topic, p.Partition, text.FormatBytes(p.Size), p.OffsetLag, dir}[:columns]...)
		}
	}
}

// low reports whether the node may reject writes to the directory. It does below 5% or 5 GiB of free space, and on a disk
// that has filled up, whose released reserve then counts as free.
func (d logDir) low() bool {
	return d.Total > 0 && d.Usable >= 0 && d.Usable < max(min(d.Total/20, 5<<30), 2*int64(datadir.ReserveSize(uint64(d.Total))))
}

func diskResult(dirs []logDir, partitions bool) command.Result {
	r := command.Result{Value: dirs, Table: func(t *command.Table) {
		volume := func(n int64) string {
			if n < 0 {
				return "-"
			}
			return text.FormatBytes(n)
		}
		several := map[int32]int{}
		for _, d := range dirs {
			several[d.Node]++
		}
		t.Head("NODE", "DIRECTORY", "PARTITIONS", "SIZE", "FREE", "OF", "STATE")
		for _, d := range dirs {
			state := "ok"
			switch {
			case d.Offline:
				state = "offline"
			case d.Error != "":
				state = d.Error
			case d.Total > 0 && d.Usable >= 0 && uint64(d.Usable) < datadir.ReserveSize(uint64(d.Total)):
				state = "full"
			case d.low():
				state = "low"
			case d.Slow:
				state = "slow"
			case d.Cordoned && several[d.Node] > 1:
				state = "cordoned"
			}
			count, size := d.count(), text.FormatBytes(d.Size)
			if d.Offline { // the node does not list its replicas, so it would look drained
				count, size = "-", "-"
			}
			t.Row(d.Node, d.Dir, count, size, volume(d.Usable), volume(d.Total), state)
		}
		if !partitions {
			return
		}
		t.Line("")
		partitionTable(t, dirs, len(several) < len(dirs))
	}}
	for _, d := range dirs {
		r.Names = append(r.Names, fmt.Sprintf("%d:%s", d.Node, d.Dir))
	}
	return r
}
