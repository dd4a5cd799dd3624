// Package datadir manages the files that describe a data directory as a whole: its identity, its process lock,
// the clean shutdown marker, and the space reserved for a full disk. docs/development/formats/data-directory.md
// describes them.
package datadir

import (
	"encoding/base64"
	"errors"
	"fmt"
	"hash/crc32"
	"io/fs"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"github.com/chronik-stream/chronik/internal/platform/vfs"
)

// metaName is the file that identifies the directory's node and cluster.
const metaName = "meta.properties"

// MetaPath returns the path of a directory's meta.properties.
func MetaPath(dir string) string { return filepath.Join(dir, metaName) }

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

var (
	// ErrNoMeta means that the directory has neither meta.properties nor data.
	ErrNoMeta = errors.New("storage: no meta.properties")
	// ErrIdentity means that the data directory is not the intended one, or cannot be identified.
	ErrIdentity = errors.New("storage: wrong data directory")
	// ErrChecksum accompanies ErrIdentity if meta.properties is corrupt, or is Apache Kafka's.
	ErrChecksum = errors.New("checksum mismatch: the file was edited or is corrupt")
	// ErrLostMeta accompanies ErrIdentity if a directory has data, but no meta.properties.
	ErrLostMeta = errors.New("no " + metaName)

	errMetaVersion = errors.New("unsupported version")
)

// InitialVoter is a node that bootstrapped the cluster, with the data directory that it had then.
type InitialVoter struct {
	NodeID      int32
	DirectoryID [16]byte
}

// Meta is the identity of a data directory: the content of meta.properties.
type Meta struct {
	NodeID        int32
	ClusterID     string // empty until the cluster is bootstrapped
	DirectoryID   [16]byte
	InitialVoters []InitialVoter // empty until the cluster is bootstrapped
	Joined        bool           // the node joined an existing cluster with this directory, instead of bootstrapping it
	Generation    uint64         // of the cluster; each quorum recovery raises it, and both 0 and 1 mean the first
	ForkedFrom    []string       // the cluster's ids before it was forked, oldest first
	// Guarded selects version 2, which Apache Kafka and Chronik 0.3.0 reject. Kafka would accept version 1, start
	// without metadata, and set every log aside.
	Guarded bool
	// Owner is the ID of the node's metadata directory, or zero in that directory itself. It selects version 3, which
	// Apache Kafka and all releases without several directories reject.
	Owner [16]byte
}

// Secondary reports whether the directory holds only logs, and another one has the node's identity and metadata.
func (m *Meta) Secondary() bool { return m.Owner != [16]byte{} }

// encode returns Kafka's properties, the initial voters, and a checksum of all preceding lines.
func (m *Meta) encode() []byte {
	version := 1
	switch {
	case m.Secondary():
		version = 3
	case m.Guarded:
		version = 2
	}
	var b strings.Builder
	fmt.Fprintf(&b, "# whose data this is; do not edit\nversion=%d\nnode.id=%d\ncluster.id=%s\ndirectory.id=%s\n",
		version, m.NodeID, m.ClusterID, encodeID(m.DirectoryID))
	voters := make([]string, len(m.InitialVoters))
	for i, f := range m.InitialVoters {
		voters[i] = fmt.Sprintf("%d@%s", f.NodeID, encodeID(f.DirectoryID))
	}
	fmt.Fprintf(&b, "founders=%s\n", strings.Join(voters, ","))
	if m.Secondary() {
		fmt.Fprintf(&b, "metadata.directory.id=%s\n", encodeID(m.Owner))
	}
	if m.Joined {
		b.WriteString("joined=true\n")
	}
	if m.Generation > 1 {
		fmt.Fprintf(&b, "generation=%d\n", m.Generation)
	}
	if len(m.ForkedFrom) > 0 {
		fmt.Fprintf(&b, "forked.from=%s\n", strings.Join(m.ForkedFrom, ","))
	}
	body := b.String()
	return fmt.Appendf([]byte(body), "crc32c=%08x\n", crc32.Checksum([]byte(body), castagnoli))
}

func decodeMeta(p []byte) (*Meta, error) {
	text := string(p)
	body, sum, ok := strings.Cut(text, "\ncrc32c=")
	body += "\n"
	if want := fmt.Sprintf("%08x\n", crc32.Checksum([]byte(body), castagnoli)); !ok || sum != want {
		return nil, ErrChecksum
	}
	fields := map[string]string{}
	for line := range strings.Lines(body) {
		if name, value, ok := strings.Cut(strings.TrimSuffix(line, "\n"), "="); ok {
			fields[name] = value
		}
	}
	if v := fields["version"]; v != "1" && v != "2" && v != "3" {
		return nil, fmt.Errorf("%w %q", errMetaVersion, v)
	}
	m := &Meta{ClusterID: fields["cluster.id"], Joined: fields["joined"] == "true", Guarded: fields["version"] == "2"}
	var err error
	if m.NodeID, err = decodeNodeID(fields["node.id"]); err != nil {
		return nil, err
	}
	if m.DirectoryID, err = decodeID(fields["directory.id"]); err != nil {
		return nil, err
	}
	if fields["version"] == "3" {
		if m.Owner, err = decodeID(fields["metadata.directory.id"]); err != nil {
			return nil, err
		}
	}
	for voter := range strings.SplitSeq(fields["founders"], ",") {
		if voter == "" {
			continue
		}
		node, directory, _ := strings.Cut(voter, "@")
		var f InitialVoter
		if f.NodeID, err = decodeNodeID(node); err != nil {
			return nil, err
		}
		if f.DirectoryID, err = decodeID(directory); err != nil {
			return nil, err
		}
		m.InitialVoters = append(m.InitialVoters, f)
	}
	if text, ok := fields["forked.from"]; ok {
		m.ForkedFrom = strings.Split(text, ",")
	}
	if text, ok := fields["generation"]; ok {
		if m.Generation, err = strconv.ParseUint(text, 10, 64); err != nil {
			return nil, fmt.Errorf("invalid generation %q", text)
		}
	}
	return m, nil
}

func encodeID(id [16]byte) string { return base64.RawURLEncoding.EncodeToString(id[:]) }

func decodeID(text string) (id [16]byte, err error) {
	raw, err := base64.RawURLEncoding.DecodeString(text)
	if err != nil || len(raw) != len(id) {
		return id, fmt.Errorf("invalid id %q", text)
	}
	copy(id[:], raw)
	return id, nil
}

func decodeNodeID(text string) (int32, error) {
	n, err := strconv.ParseInt(text, 10, 32)
	if err != nil || n < 0 {
		return 0, fmt.Errorf("invalid node id %q", text)
	}
	return int32(n), nil
}

// LoadMeta reads meta.properties. The error wraps ErrNoMeta if the directory is new or does not exist. It wraps
// ErrIdentity if the file is corrupt, or is missing although the directory has data.
func LoadMeta(fsys vfs.FS, dir string) (*Meta, error) {
	path := filepath.Join(dir, metaName)
	p, err := vfs.ReadFile(fsys, path)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, noMeta(fsys, dir)
	}
	if err != nil {
		return nil, fmt.Errorf("read the identity of the data directory: %w", err)
	}
	if string(p) == exportingMeta {
		return nil, fmt.Errorf("data directory %s: %w", dir, ErrExporting)
	}
	m, err := decodeMeta(p)
	if errors.Is(err, errMetaVersion) { // the checksum matches, so the directory is intact
		return nil, fmt.Errorf("%w: %s has the %w; run the newer release that wrote it", ErrIdentity, path, err)
	}
	if err != nil {
		return nil, fmt.Errorf("%w: cannot read %s: %w; restore it from a backup, or start with an empty data directory", ErrIdentity, path, err)
	}
	return m, nil
}

// noMeta is the error of a directory without meta.properties.
func noMeta(fsys vfs.FS, dir string) error {
	infos, err := fsys.ReadDir(dir)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return fmt.Errorf("read the data directory: %w", err)
	}
	i := slices.IndexFunc(infos, func(info vfs.FileInfo) bool {
		if info.IsDir {
			_, _, ok := ParseLogName(info.Name)
			return ok
		}
		return info.Name == cleanName
	})
	if i >= 0 {
		return fmt.Errorf("%w: %s has data (%s) but %w, so its node and cluster are unknown; restore that file, or use another data "+
			"directory (in log.dirs if that is set, otherwise with --data-dir)",
			ErrIdentity, dir, infos[i].Name, ErrLostMeta)
	}
	return fmt.Errorf("%w in %s", ErrNoMeta, dir)
}

// SaveMeta writes meta.properties, durably.
func SaveMeta(fsys vfs.FS, dir string, m *Meta) error {
	if err := vfs.ReplaceFileDurable(fsys, filepath.Join(dir, metaName), m.encode()); err != nil {
		return fmt.Errorf("write the identity of the data directory: %w", err)
	}
	return nil
}

// ParseLogName returns the topic and the partition of a log's directory, which is named topic-partition.
func ParseLogName(name string) (topic string, partition int32, ok bool) {
	i := strings.LastIndexByte(name, '-')
	if i <= 0 {
		return "", 0, false
	}
	n, err := strconv.ParseUint(name[i+1:], 10, 31)
	if err != nil || strconv.FormatUint(n, 10) != name[i+1:] {
		return "", 0, false
	}
	return name[:i], int32(n), true
}
