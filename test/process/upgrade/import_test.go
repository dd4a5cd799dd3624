package upgrade

import (
	"bytes"
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/chronik-stream/chronik/internal/kafkadata"
	"github.com/chronik-stream/chronik/internal/kafkadata/kraft"
	"github.com/chronik-stream/chronik/internal/metadata"
	"github.com/chronik-stream/chronik/internal/record"
	"github.com/chronik-stream/chronik/test/harness/proctest"
)

const (
	imported    = "imported"
	importedEnd = 81       // the end offset of the segment that Kafka wrote
	kafkaDir    = "kafka"  // in the fixture, a copy of the directory from before the import
	importedDir = "node-1" // in the fixture, the directory after the import
)

// TestEarlierImport undoes an import of an earlier release, both directly and after this version has served the
// directory. It needs real processes, because the logs and Kafka's originals share files through hard links.
func TestEarlierImport(t *testing.T) {
	if testing.Short() {
		t.Skip("builds the binary and runs a node")
	}
	bin, err := proctest.Binary()
	must(t, err)
	for _, from := range []release{v040} {
		t.Run(from.version, func(t *testing.T) {
			base := filepath.Join("testdata", from.version, "import")
			archive, saw := base+".tar.gz", base+".txt"
			if *update {
				recordImport(t, from, archive, saw)
			}
			t.Run("undo", func(t *testing.T) {
				undoImport(t, bin, unpack(t, archive), importedEnd)
			})
			t.Run("serve and undo", func(t *testing.T) {
				dir, before := unpack(t, archive), loadView(t, saw).lines
				cluster := runImported(t, bin, dir)
				connect := clientsOf(t, cluster)
				compare(t, "the opened fixture", timeless(before), timeless(awaitView(t, connect)))
				produce(t, connect, imported, byThisVersion)
				wantAppended(t, before, awaitView(t, connect), imported, byThisVersion)
				must(t, cluster.Nodes[0].Stop())
				undoImport(t, bin, dir, importedEnd+1)
			})
		})
	}
}

// timeless omits the producers of a view, which expire as the fixture ages.
func timeless(lines []string) []string {
	return slices.DeleteFunc(slices.Clone(lines), func(line string) bool { return strings.HasPrefix(line, "producer ") })
}

func runImported(t *testing.T, bin, dir string) *proctest.Cluster {
	return proctest.Run(t, proctest.Config{Bin: bin, Dir: dir, Nodes: 1, Args: []string{"-o", "kafka.import=true"}})
}

// undoImport checks that an undo reports the records up to last as lost, and restores exactly Kafka's files.
func undoImport(t *testing.T, bin, dir string, last int64) {
	t.Helper()
	got, want := filepath.Join(dir, importedDir), filepath.Join(dir, kafkaDir)
	if out, err := exec.CommandContext(t.Context(), bin, "kafka", "undo", got).CombinedOutput(); err == nil {
		t.Fatalf("the undo discards records without --accept:\n%s", out)
	}
	var stderr bytes.Buffer
	undo := exec.CommandContext(t.Context(), bin, "kafka", "undo", got, "--accept", "--format", "json")
	undo.Stderr = &stderr
	out, err := undo.Output()
	if err != nil {
		t.Fatalf("kafka undo: %v\n%s", err, &stderr)
	}
	var result struct{ Written []kafkadata.Written }
	must(t, json.Unmarshal(out, &result))
	if lost := []kafkadata.Written{{Log: imported + "-0", First: importedEnd, Last: last}}; !slices.Equal(result.Written, lost) {
		t.Errorf("the undo has discarded %+v, want %+v", result.Written, lost)
	}

	names := listFiles(t, want)
	if restored := listFiles(t, got); !slices.Equal(restored, names) {
		t.Fatalf("after the undo, the directory has\n%q, want\n%q", restored, names)
	}
	for _, name := range names {
		if !bytes.Equal(readFile(t, got, name), readFile(t, want, name)) {
			t.Errorf("%s differs from Kafka's file", name)
		}
	}
}

// recordImport has a release import a Kafka directory, and append one record.
func recordImport(t *testing.T, from release, archive, saw string) {
	dir := t.TempDir()
	writeKafkaDirectory(t, filepath.Join(dir, kafkaDir))
	must(t, os.CopyFS(filepath.Join(dir, importedDir), os.DirFS(filepath.Join(dir, kafkaDir))))
	cluster := runImported(t, from.binary(t), dir)
	produce(t, clientsOf(t, cluster), imported, "written after the import")
	saveView(t, saw, awaitView(t, clientsOf(t, cluster)))
	must(t, cluster.Nodes[0].Stop())
	pack(t, dir, archive)
}

// writeKafkaDirectory writes the directory of a single Kafka node. The segment and its indexes are from Kafka 4.4.0;
// the other files are generated.
func writeKafkaDirectory(t *testing.T, dir string) {
	topicID := kraft.UUID{7, 7, 7}
	b := record.NewBuilder()
	b.LeaderEpoch = 1
	for _, data := range []any{
		kraft.FeatureLevel{Name: metadata.MetadataVersion, FeatureLevel: 21},
		kraft.RegisterBroker{BrokerID: 1, BrokerEpoch: 1},
		kraft.Config{ResourceType: 4, Name: "log.retention.ms", Value: new("-1")},
		kraft.ProducerIDs{NextProducerID: 1000},
		kraft.Topic{Name: imported, TopicID: topicID},
		kraft.Partition{TopicID: topicID, Replicas: []int32{1}, ISR: []int32{1}, Leader: 1},
	} {
		key, value, err := kraft.Record{Data: data}.Encode()
		must(t, err)
		b.Add(0, key, value)
	}
	batch, err := b.Build()
	must(t, err)

	const segment = "00000000000000000000"
	files := map[string]string{
		"meta.properties":                          "version=1\nnode.id=1\ncluster.id=MkU3OEVBNTcwNTJENDM2Qg\n",
		".kafka_cleanshutdown":                     `{"version":0,"brokerEpoch":1}`,
		"recovery-point-offset-checkpoint":         fmt.Sprintf("0\n1\n%s 0 %d\n", imported, importedEnd),
		"__cluster_metadata-0/quorum-state":        `{"currentVoters":[{"voterId":1}]}`,
		"__cluster_metadata-0/" + segment + ".log": string(batch),
		imported + "-0/partition.metadata":         "version: 0\ntopic_id: " + topicID.String(),
		imported + "-0/leader-epoch-checkpoint":    "0\n1\n0 0\n",
	}
	top, err := proctest.Top()
	must(t, err)
	for _, name := range []string{segment + ".log", segment + ".index", segment + ".timeindex"} {
		files[imported+"-0/"+name] = string(readFile(t, top, "internal/storage/segment/testdata/kafka-4.4.0", name))
	}
	for name, content := range files {
		writeFile(t, filepath.Join(dir, name), []byte(content))
	}
}
