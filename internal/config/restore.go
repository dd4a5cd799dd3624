package config

import (
	"fmt"

	"github.com/chronik-stream/chronik/internal/objectstore"
)

const (
	// RestoreFrom is the property that makes empty nodes restore a cluster.
	RestoreFrom = restorePrefix + "from"

	restorePrefix = "restore."
)

const (
	// RestoreIgnoreClusters lists the clusters whose points do not prevent a restore.
	RestoreIgnoreClusters = "restore.ignore.clusters"
	// AllClusters in that list stands for every cluster.
	AllClusters = "*"
)

// Restore holds the settings of a cluster restore.
type Restore struct {
	// Source has the access settings of the node's own store, except where the restore has separate ones.
	Source       objectstore.Options
	Cluster      string // restore.cluster.id
	Point        string // restore.point
	AllowPartial bool   // restore.allow.partial
	Brokers      int32  // restore.brokers

	IgnoredClusters []string // restore.ignore.clusters
}

// String returns the settings that select the point and the brokers. It contains no secret.
func (r Restore) String() string {
	return fmt.Sprintf("%s=%s, restore.cluster.id=%q, restore.point=%q, restore.allow.partial=%t, restore.brokers=%d",
		RestoreFrom, r.Source, r.Cluster, r.Point, r.AllowPartial, r.Brokers)
}

// checkRestore completes and checks the source of a restore. Unless it names a separate service, the source is
// at the same service as the node's store. So the credentials of one service are never sent to another.
func (c *Config) checkRestore() *Error {
	r, own := &c.Restore, c.Tiering.Options
	if r.Source.URL == "" {
		// Without this check, a misspelled restore.from would bootstrap an empty cluster.
		if r.Cluster != "" || r.Point != "" {
			return &Error{Name: RestoreFrom, Why: "is required with restore.cluster.id and restore.point", Hint: "set it, or remove those properties"}
		}
		return nil
	}
	if c.KafkaImport {
		return &Error{Name: RestoreFrom, Why: "cannot be combined with kafka.import=true", Hint: "remove one of them"}
	}
	source, _ := objectstore.ParseURL(r.Source.URL) // the property's limit has checked it
	inherits := own.URL == ""
	if u, err := objectstore.ParseURL(own.URL); err == nil {
		inherits = u.Scheme == source.Scheme
	}
	separate, prefix := map[accessKind]bool{}, storePrefix
	for _, a := range storeAccess {
		if c.Given(restorePrefix + a.name) {
			separate[a.kind], prefix = true, restorePrefix
		}
	}
	r.Source.Timeout = own.Timeout
	if !inherits || separate[accessService] {
		return c.checkStoreOptions(r.Source, RestoreFrom, restorePrefix)
	}
	for _, a := range storeAccess {
		replaced := c.Given(restorePrefix+a.name) || a.kind == accessCredential && separate[accessCredential]
		if !replaced {
			*a.field(&r.Source) = *a.field(&own)
		}
	}
	return c.checkStoreOptions(r.Source, RestoreFrom, prefix)
}

func checkIgnoredCluster(id string) error {
	if id == AllClusters {
		return nil
	}
	return checkClusterID(id)
}
