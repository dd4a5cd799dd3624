package backup

import (
	"context"
	"errors"
	"fmt"
	"io"
	"strings"

	"github.com/spf13/cobra"

	"github.com/chronik-stream/chronik/internal/backup/archive"
	"github.com/chronik-stream/chronik/internal/backup/lineage"
	"github.com/chronik-stream/chronik/internal/backup/point"
	"github.com/chronik-stream/chronik/internal/cli/command"
	"github.com/chronik-stream/chronik/internal/config"
	"github.com/chronik-stream/chronik/internal/metadata"
	"github.com/chronik-stream/chronik/internal/objectstore"
	"github.com/chronik-stream/chronik/internal/platform/vfs"
)

// storeHelp is the part of the help that explains storeFlags.
const storeHelp = "The store is that of --store, or that of a node's configuration: --config, -o and the CHRONIK_* variables. The\n" +
	"configuration also supplies the other remote.storage.* properties, such as the endpoint and the credentials."

// storeFlags select the backups of one cluster in an object store.
type storeFlags struct{ url, cluster string }

func (f *storeFlags) add(cmd *cobra.Command) {
	command.TextVar(cmd.Flags(), &f.url, "store", "", "url", "read this object store directly, without a cluster")
	command.TextVar(cmd.Flags(), &f.cluster, "from", "", "cluster-id", "the cluster that wrote the points, if the store has several")
}

// storedPoints are the backups of one cluster, read without that cluster.
type storedPoints struct {
	*archive.Archive
	cluster string
	points  []metadata.BackupPoint // at least one, the oldest first
}

// withStore opens the store that the flags select, and calls do.
func (c *connection) withStore(cmd *cobra.Command, f storeFlags, do func(context.Context, storedPoints) error) error {
	return c.openStore(cmd, f.url, func(ctx context.Context, store objectstore.Store, location string) error {
		stored, err := findPoints(ctx, store, location, f.cluster)
		if err != nil {
			return err
		}
		return do(ctx, stored)
	})
}

// openStore opens the store at url, or that of a node's configuration if url is empty, and calls do.
func (c *connection) openStore(cmd *cobra.Command, url string, do func(ctx context.Context, store objectstore.Store, location string) error) error {
	cfg, err := c.storeConfig(cmd, url)
	if err != nil {
		return err
	}
	options, err := cfg.Tiering.Store()
	if errors.Is(err, config.ErrNoStore) {
		return command.Usagef("%s reads the object store directly; specify --store URL, or a node's configuration with --config", command.Path(cmd))
	}
	if err != nil {
		return err
	}
	store, err := objectstore.Open(options, vfs.OS{})
	if err != nil {
		return err
	}
	defer store.(io.Closer).Close()
	ctx, cancel := c.Limit(cmd.Context(), cmd)
	defer cancel()
	err = do(ctx, store, options.Location())
	switch {
	case err != nil && cmd.Context().Err() != nil:
		return errors.New("interrupted")
	case err != nil && command.TimedOut(ctx):
		return fmt.Errorf("reading %s did not finish within %v; raise or omit --timeout", options, c.Timeout)
	}
	return err
}

// storeConfig loads a node's configuration, with url as its store unless url is empty.
func (c *connection) storeConfig(cmd *cobra.Command, url string) (*config.Config, error) {
	sources, err := c.Sources(cmd, config.ByPeers)
	if err != nil {
		return nil, err
	}
	if strings.HasPrefix(url, objectstore.SchemeFile+":") { // the settings of a bucket would be rejected
		sources = config.Sources{Mode: config.Standalone}
	}
	if url != "" {
		sources.Flags = append(sources.Flags, config.Setting{Name: config.StoreURL, Value: url, Flag: "--store"})
	}
	cfg, err := config.Load(sources)
	if err != nil {
		return nil, command.WithCode(command.ExitUsage, err)
	}
	return cfg, nil
}

// findPoints lists the points of a cluster, or of the only cluster in the store if cluster is empty.
func findPoints(ctx context.Context, store objectstore.Store, location, cluster string) (s storedPoints, err error) {
	var clusters []lineage.Cluster
	if s.cluster = cluster; cluster == "" {
		if clusters, err = lineage.List(ctx, store); err != nil {
			return s, err
		}
		if len(clusters) == 0 {
			return s, command.NotFoundf("%s has no restore points; the URL must equal the cluster's %s; if the store lacks %s, also specify --from",
				location, config.StoreURL, point.ClustersPrefix)
		}
		if len(clusters) > 1 {
			return s, command.Usagef("%s has the restore points of several clusters; choose one with --from: %s", location, lineage.Join(clusters))
		}
		s.cluster = clusters[0].ID
	}
	s.Archive = archive.New(store, s.cluster)
	if s.points, err = s.Points(ctx); err != nil || len(s.points) > 0 {
		return s, err
	}
	if clusters, err = lineage.List(ctx, store); err != nil {
		return s, err
	}
	return s, command.NotFoundf("cluster %q has no restore points in %s%s", s.cluster, location, otherClusters(clusters))
}
