package config

import "github.com/chronik-stream/chronik/internal/objectstore"

// restoreProperties declares the restore of a whole cluster from a backup.
func restoreProperties() []Property {
	return []Property{
		{
			Name: RestoreFrom, Type: String, Unset: true, Own: true, Limit: checked("an s3, gs, azure or file URL", checkStoreURL),
			Doc: "The object store from which empty nodes restore a cluster: the remote.storage.url of the cluster that was backed up. " +
				"It is only read. All nodes need the same value until 'backup status' reports that the source is no longer needed. " +
				"Then remove it. A cluster that already exists is never overwritten.",
			field: func(s *Settings) any { return &s.Restore.Source.URL },
		},
		{
			Name: "restore.cluster.id", Type: String, Unset: true, Own: true, Limit: checked("letters, digits and ._+/=-", checkClusterID),
			Doc:   "The ID of the cluster to restore. It is required if the store holds backups of several clusters.",
			field: func(s *Settings) any { return &s.Restore.Cluster },
		},
		{
			Name: "restore.point", Type: String, Unset: true, Own: true,
			Doc: "The restore point: an ID, or a time such as 2026-03-01T12:00:00Z, which selects the last point up to that time. " +
				"If unset: the newest complete point. If later points are partial only because tiered records are lost, the node exits " +
				"until you set restore.allow.partial, or select a point by its ID.",
			field: func(s *Settings) any { return &s.Restore.Point },
		},
		{
			Name: "restore.allow.partial", Type: Boolean, Default: "false", Own: true,
			Doc:   "Allows a partial restore point, which has an earlier state of the partitions that were offline.",
			field: func(s *Settings) any { return &s.Restore.AllowPartial },
		},
		{
			Name: RestoreIgnoreClusters, Type: List, Unset: true, Own: true, Limit: checked("cluster IDs, or *", checkIgnoredCluster),
			Doc: "A restore is rejected if a cluster that was restored from the same source has points, in restore.from or in " +
				"remote.storage.url. The clusters in this list do not count. * stands for all; use it only for repeated drills.",
			field: func(s *Settings) any { return &s.Restore.IgnoredClusters },
		},
		{
			Name: "restore.brokers", Type: Int, Default: "0", Own: true, Limit: atLeast(0),
			Doc: "The number of brokers that a restore waits for before it places the partitions, including brokers that join. " +
				"0 means the initial voters that have the broker role or, if there are none, as many brokers as the source had.",
			field: func(s *Settings) any { return &s.Restore.Brokers },
		},
	}
}

// restoreAccessProperties repeats the properties that give access to a store, for the source of a restore.
func restoreAccessProperties() (rows []Property) {
	for _, p := range storeProperties() {
		for _, a := range storeAccess {
			if p.Name == storePrefix+a.name {
				p.Doc = "Like " + p.Name + ", for " + RestoreFrom + ". " + inheritanceDoc[a.kind]
				p.Name, p.field = restorePrefix+a.name, func(s *Settings) any { return a.field(&s.Restore.Source) }
				rows = append(rows, p)
			}
		}
	}
	return rows
}

// An accessKind groups the access settings by when the source of a restore inherits them from the node's store.
type accessKind int

const (
	accessService    accessKind = iota // selects the service that has the bucket
	accessConnection                   // configures the connection to the service
	accessCredential
)

var inheritanceDoc = map[accessKind]string{
	accessService:    "If it is set, the source inherits no remote.storage.* property.",
	accessConnection: "If unset, that property applies, unless the source has a separate endpoint or account.",
	accessCredential: "The credentials of " + StoreURL + " apply, unless the source has separate credentials, or a separate endpoint or account.",
}

// storeAccess lists the settings that a reader of a store needs besides the URL.
var storeAccess = []struct {
	name  string
	kind  accessKind
	field func(*objectstore.Options) *string
}{
	{"endpoint.url", accessService, func(o *objectstore.Options) *string { return &o.Endpoint }},
	{"region", accessConnection, func(o *objectstore.Options) *string { return &o.Region }},
	{"addressing.style", accessConnection, func(o *objectstore.Options) *string { return &o.Addressing }},
	{"truststore.location", accessConnection, func(o *objectstore.Options) *string { return &o.CAFile }},
	{"azure.account", accessService, func(o *objectstore.Options) *string { return &o.Account }},
	{"access.key.id", accessCredential, func(o *objectstore.Options) *string { return &o.AccessKeyID }},
	{"secret.key", accessCredential, func(o *objectstore.Options) *string { return &o.SecretKey }},
	{"token", accessCredential, func(o *objectstore.Options) *string { return &o.Token }},
	{"gcs.metadata.url", accessCredential, func(o *objectstore.Options) *string { return &o.MetadataURL }},
}
