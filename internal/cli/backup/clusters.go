package backup

import (
	"context"
	"time"

	"github.com/spf13/cobra"

	"github.com/chronik-stream/chronik/internal/backup/lineage"
	"github.com/chronik-stream/chronik/internal/cli/command"
	"github.com/chronik-stream/chronik/internal/client/backups"
	"github.com/chronik-stream/chronik/internal/objectstore"
	adminv1 "github.com/chronik-stream/chronik/proto/admin/v1"
)

// storedCluster is a cluster that has points in a store.
type storedCluster struct {
	ClusterID    string         `json:"clusterId"`
	Points       int            `json:"points"`
	Oldest       backups.Point  `json:"oldest"`
	Newest       backups.Point  `json:"newest"`
	RestoredFrom *clusterOrigin `json:"restoredFrom"`    // nil if it was not restored, or if Error is set
	Error        string         `json:"error,omitempty"` // why the origin is unknown
}

type clusterOrigin struct {
	Store     string    `json:"store"`
	ClusterID string    `json:"clusterId"`
	Point     int64     `json:"point"`
	PointTime time.Time `json:"pointTime"`
}

func newStoredCluster(c lineage.Cluster) storedCluster {
	s := storedCluster{ClusterID: c.ID, Points: c.Points, Oldest: pointOf(c.Oldest), Newest: pointOf(c.Newest), Error: c.Unreadable}
	if o := c.Origin; o.Cluster != "" {
		s.RestoredFrom = &clusterOrigin{o.Store, o.Cluster, o.ID, time.UnixMilli(o.Time).UTC()}
	}
	return s
}

func clustersOf(messages []*adminv1.BackupCluster) (clusters []lineage.Cluster) {
	for _, m := range messages {
		clusters = append(clusters, lineage.ClusterOf(m))
	}
	return clusters
}

func (c *connection) listClusters(cmd *cobra.Command, url string, offline bool) error {
	if offline {
		return c.openStore(cmd, url, func(ctx context.Context, store objectstore.Store, _ string) error {
			clusters, err := lineage.List(ctx, store)
			if err != nil {
				return err
			}
			return c.printClusters(clusters)
		})
	}
	return c.Run(cmd, false, func(ctx context.Context) error {
		clusters, err := backups.Clusters(ctx, c.Kafka)
		if err != nil {
			return err
		}
		return c.printClusters(clustersOf(clusters))
	})
}

func (c *connection) printClusters(clusters []lineage.Cluster) error {
	values, names := []storedCluster{}, []string{}
	for _, cluster := range clusters {
		values, names = append(values, newStoredCluster(cluster)), append(names, cluster.ID)
	}
	return c.Print(command.Result{Value: values, Names: names, Table: func(t *command.Table) {
		t.Head("CLUSTER", "POINTS", "OLDEST", "NEWEST", "ORIGIN")
		for i, v := range values {
			t.Row(v.ClusterID, v.Points, formatTime(v.Oldest.Time), formatTime(v.Newest.Time), command.OrDash(clusters[i].DescribeOrigin()))
		}
	}})
}

// otherClusters continues a message about a cluster without points.
func otherClusters(clusters []lineage.Cluster) string {
	if len(clusters) == 0 {
		return ""
	}
	return "; --from selects another cluster: " + lineage.Join(clusters)
}
