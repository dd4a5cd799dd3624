package storage

import (
	"encoding/base64"
	"fmt"
	"path/filepath"
	"strings"

	"github.com/chronik-stream/chronik/internal/platform/vfs"
)

// partition.metadata holds a log's topic id, in Kafka's text format. A topic that is deleted and recreated
// under the same name has a new id, so the broker can recognize a log that the old topic has left behind.

// encodePartitionMetadata returns the file's content.
func encodePartitionMetadata(topicID [16]byte) []byte {
	return fmt.Appendf(nil, "version: 0\ntopic_id: %s", base64.RawURLEncoding.EncodeToString(topicID[:]))
}

// decodePartitionMetadata reads the topic id.
func decodePartitionMetadata(p []byte) (topicID [16]byte, err error) {
	fields := map[string]string{}
	for line := range strings.Lines(string(p)) {
		if name, value, ok := strings.Cut(strings.TrimSpace(line), ":"); ok {
			fields[strings.TrimSpace(name)] = strings.TrimSpace(value)
		}
	}
	if v := fields["version"]; v != "0" {
		return topicID, fmt.Errorf("%w: %s: unsupported version %q, expected 0", ErrCorrupt, partitionName, v)
	}
	raw, err := base64.RawURLEncoding.DecodeString(fields["topic_id"])
	if err != nil || len(raw) != len(topicID) {
		return topicID, fmt.Errorf("%w: %s: invalid topic id %q", ErrCorrupt, partitionName, fields["topic_id"])
	}
	copy(topicID[:], raw)
	if topicID == [16]byte{} {
		return topicID, fmt.Errorf("%w: %s: %q is not a usable topic id", ErrCorrupt, partitionName, fields["topic_id"])
	}
	return topicID, nil
}

// corruptCopy reports whether a topic id from partition.metadata, which has no checksum, is a corrupt copy of
// the id in the recovery points. Topic ids are random, so if two ids differ but have the same nonzero byte in
// at least half of their positions, one is almost certainly a corrupt copy of the other.
func corruptCopy(id, recorded [16]byte) bool {
	same := 0
	for i, b := range id {
		if b == recorded[i] && b != 0 {
			same++
		}
	}
	return id != recorded && same >= len(id)/2
}

// identify returns id with the topic id from the log's partition.metadata. If that file is unreadable or
// corrupt (see corruptCopy), it uses the topic id in c instead, if there is one. c may be nil.
func (c *checkpoint) identify(fsys vfs.FS, dir string, id LogID) LogID {
	if p, err := vfs.ReadFile(fsys, filepath.Join(dir, id.String(), partitionName)); err == nil {
		id.TopicID, _ = decodePartitionMetadata(p)
	}
	if c != nil {
		if recorded := c.entries[id.String()].id.TopicID; !id.Known() || corruptCopy(id.TopicID, recorded) {
			id.TopicID = recorded
		}
	}
	return id
}

// writePartitionMetadata creates the file. The log's first flush syncs it.
func writePartitionMetadata(fsys vfs.FS, name string, topicID [16]byte) error {
	f, err := fsys.Create(name)
	if err != nil {
		return err
	}
	_, err = f.WriteAt(encodePartitionMetadata(topicID), 0)
	if cerr := f.Close(); err == nil {
		err = cerr
	}
	return err
}
