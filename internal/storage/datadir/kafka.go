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
var kafkaFiles = []string{KafkaMetadataLog, "bootstrap.checkpoint", ".kafka_cleanshutdown", "recovery-point-offset-checkpoint"}

// KafkaMetadataLog is the subdirectory with Kafka's metadata log.
const KafkaMetadataLog = "__cluster_metadata-0"

// OriginalName is the subdirectory in which an import keeps Kafka's files.
const OriginalName = "kafka.original"

// Phase is the progress of an import from Kafka, or of its reversal. It is the file name of the import's journal.
type Phase string

// An import passes through Moving, Converting and Imported. An undo continues with Discarding and Restoring.
const (
	NoImport   Phase = ""
	Moving     Phase = "kafka-import.moving"     // Kafka's files are moving into OriginalName
	Converting Phase = "kafka-import.converting" // Chronik's files are incomplete
	Imported   Phase = "kafka-import.done"
	Discarding Phase = "kafka-import.discarding" // Chronik's files are being removed
	Restoring  Phase = "kafka-import.restoring"  // Kafka's files are moving back
	Finishing  Phase = "kafka-import.finishing"  // Kafka's files are being removed
)

// ImportPhase returns the phase of a directory.
func ImportPhase(fsys vfs.FS, dir string) (Phase, error) {
	for _, p := range []Phase{Moving, Converting, Imported, Discarding, Restoring, Finishing} {
		if found, err := vfs.Exists(fsys, filepath.Join(dir, string(p))); err != nil {
			return NoImport, err
		} else if found {
			return p, nil
		}
	}
	return NoImport, nil
}

// IsKafka reports whether a directory belongs to Apache Kafka. It leaves I/O errors to the code that opens the
// directory.
func IsKafka(fsys vfs.FS, dir string) bool {
	meta, _ := vfs.ReadFile(fsys, filepath.Join(dir, metaName))
	exists := func(name string) bool {
		found, _ := vfs.Exists(fsys, filepath.Join(dir, name))
		return found
	}
	return !ownMeta.Match(meta) && (kafkaMeta.Match(meta) || slices.ContainsFunc(kafkaFiles, exists))
}

// CheckNotKafka returns an error if a directory holds Apache Kafka's data, or is partly converted. It only reads.
func CheckNotKafka(fsys vfs.FS, dir string) error {
	if IsKafka(fsys, dir) {
		return fmt.Errorf("the data directory %s holds Apache Kafka's data, and was left untouched; to import it, run "+
			"'chronik-server kafka check' and start with kafka.import=true (CHRONIK_KAFKA_IMPORT=true), or else use an empty directory or volume", dir)
	}
	switch phase, _ := ImportPhase(fsys, dir); phase {
	case Moving, Converting:
		return fmt.Errorf("the import of the data directory %s from Kafka was interrupted; start with kafka.import=true to resume it, "+
			"or run 'chronik-server kafka undo'", dir)
	case Discarding, Restoring:
		return fmt.Errorf("the data directory %s is partly restored for Kafka; run 'chronik-server kafka undo' again", dir)
	}
	return nil
}
