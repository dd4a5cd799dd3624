package manifest

import (
	"encoding/base64"
	"fmt"
	"net/url"
	"strconv"
	"strings"

	"github.com/chronik-stream/chronik/internal/metadata"
)

// Kind is the type of an object, and the extension of its key.
type Kind string

// The kinds of a partition's objects.
const (
	KindData Kind = "data"
	KindPage Kind = "page"
	KindRoot Kind = "manifest"
)

// Suffixes that turn the key of a data object into the key of a related object. No manifest lists these objects.
const (
	// CorruptSuffix names an empty object, which shows all replicas and later leaders that the data object is corrupt.
	CorruptSuffix = ".corrupt"
	// AbandonedSuffix names an empty object, which records that the data object belongs to a discarded history.
	AbandonedSuffix = ".abandoned"
	// UndecidedSuffix names a data object with records of transactions whose outcome is unknown.
	UndecidedSuffix = ".undecided"
)

// TrimSuffix returns a key without CorruptSuffix, AbandonedSuffix or UndecidedSuffix.
func TrimSuffix(key string) string {
	for _, suffix := range [...]string{CorruptSuffix, AbandonedSuffix, UndecidedSuffix} {
		key = strings.TrimSuffix(key, suffix)
	}
	return key
}

// Partition identifies a partition in the store.
type Partition struct {
	Topic metadata.ID
	Index int32
}

// ClusterPrefix returns the prefix of all keys that a cluster writes. Kafka accepts any text as a cluster id, so
// bytes outside the base64url alphabet are escaped.
func ClusterPrefix(cluster string) string {
	prefix := make([]byte, 0, len(cluster)+1)
	for _, c := range []byte(cluster) {
		if 'a' <= c && c <= 'z' || 'A' <= c && c <= 'Z' || '0' <= c && c <= '9' || c == '-' || c == '_' {
			prefix = append(prefix, c)
		} else {
			prefix = fmt.Appendf(prefix, "=%02x", c)
		}
	}
	return string(append(prefix, '/'))
}

// RelayPrefix returns the prefix of a cluster's objects of the zone relay. Its dot keeps it apart from every ClusterPrefix, so
// that the sweeps and checks of tiered storage and backups never see these objects.
func RelayPrefix(cluster string) string { return "zone.relay/" + ClusterPrefix(cluster) }

// ParseClusterPrefix is the inverse of ClusterPrefix. It returns false for all other strings.
func ParseClusterPrefix(prefix string) (cluster string, ok bool) {
	cluster, err := url.PathUnescape(strings.ReplaceAll(strings.TrimSuffix(prefix, "/"), "=", "%"))
	return cluster, err == nil && cluster != "" && ClusterPrefix(cluster) == prefix
}

// Prefix returns the prefix of the keys that a cluster writes for the partition.
func (p Partition) Prefix(cluster string) string {
	return fmt.Sprintf("%s%s/%d/", ClusterPrefix(cluster), metadata.FormatID(p.Topic), p.Index)
}

// Key returns the key of an object. The keys of a partition sort by version, and then by leader epoch.
func (p Partition) Key(n metadata.ObjectName, kind Kind) string {
	return fmt.Sprintf("%s%020d-%010d-%016x.%s", p.Prefix(n.Cluster), n.Version, n.Epoch, n.Nonce, kind)
}

// ParseKey is the inverse of Partition.Key for the objects of one cluster. It returns false for all other keys.
func ParseKey(cluster, key string) (p Partition, n metadata.ObjectName, kind Kind, ok bool) {
	path := strings.Split(key, "/")
	if len(path) != 4 {
		return p, n, kind, false
	}
	base, extension, _ := strings.Cut(path[3], ".")
	fields := strings.Split(base, "-")
	if kind = Kind(extension); len(fields) != 3 || kind != KindData && kind != KindPage && kind != KindRoot {
		return p, n, kind, false
	}
	// A field that does not parse fails the comparison at the end.
	topic, _ := base64.RawURLEncoding.DecodeString(path[1])
	index, _ := strconv.ParseUint(path[2], 10, 31)
	version, _ := strconv.ParseUint(fields[0], 10, 62)
	epoch, _ := strconv.ParseUint(fields[1], 10, 31)
	nonce, _ := strconv.ParseUint(fields[2], 16, 64)
	copy(p.Topic[:], topic)
	p.Index = int32(index)
	n = metadata.ObjectName{Cluster: cluster, Version: int64(version), Epoch: int32(epoch), Nonce: nonce}
	return p, n, kind, p.Key(n, kind) == key
}
