package datadir

import (
	"fmt"
	"path/filepath"
	"regexp"
	"slices"

	"github.com/chronik-stream/chronik/internal/platform/vfs"
)

var (
	// ownMeta matches the lines of meta.properties that Kafka never writes. Any one identifies a corrupt file as Chronik's.
	ownMeta   = regexp.MustCompile(`(?m)^(# whose data|founders=|crc32c=)`)
	kafkaMeta = regexp.MustCompile(`(?m)^(node|broker)\.id=`)
)

// kafkaFiles identify a Kafka log directory that has no meta.properties.
var kafkaFiles = []string{"__cluster_metadata-0", "bootstrap.checkpoint", ".kafka_cleanshutdown", "recovery-point-offset-checkpoint"}

// CheckNotKafka returns an error if a directory holds Apache Kafka's data. It only reads, and leaves I/O errors to the
// code that opens the directory.
func CheckNotKafka(fsys vfs.FS, dir string) error {
	meta, _ := vfs.ReadFile(fsys, filepath.Join(dir, metaName))
	exists := func(name string) bool {
		found, _ := vfs.Exists(fsys, filepath.Join(dir, name))
		return found
	}
	if ownMeta.Match(meta) || !kafkaMeta.Match(meta) && !slices.ContainsFunc(kafkaFiles, exists) {
		return nil
	}
	return fmt.Errorf("the data directory %s holds Apache Kafka's data, which Chronik cannot open, and was left untouched; "+
		"use an empty directory or volume, and see docs/KAFKA.md to migrate the topics", dir)
}
