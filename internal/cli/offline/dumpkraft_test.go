package offline

import (
	"encoding/json"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/chronik-stream/chronik/internal/kafkadata/kraft"
	"github.com/chronik-stream/chronik/internal/platform/vfs"
	"github.com/chronik-stream/chronik/internal/record"
	"github.com/chronik-stream/chronik/internal/storage/datadir"
)

const kraftDir = "__cluster_metadata-0"

// copyKafkaLog copies the metadata log of a Kafka release to dir in a new working directory.
func copyKafkaLog(t *testing.T, release, dir string) {
	t.Helper()
	work := t.TempDir()
	if err := os.CopyFS(filepath.Join(work, dir), os.DirFS("../../kafkadata/kraft/testdata/"+release)); err != nil {
		t.Fatal(err)
	}
	t.Chdir(work)
}

func TestDumpKRaftLogs(t *testing.T) {
	for release, dir := range map[string]string{"3.3.2": kraftDir, "3.9.1": "renamed", "4.4.0": kraftDir} {
		t.Run(release, func(t *testing.T) {
			copyKafkaLog(t, release, dir)
			want := []string{
				"type=SNAPSHOT_FOOTER", "type=LEADER_CHANGE", "type=TOPIC_RECORD version=0 name=last ", " replicas=[2,3] ",
				"name=log.retention.ms value=-1", "ssl.key.password value=***", "key=producer_byte_rate value=1048576 ",
			}
			if release != "3.3.2" {
				want = append(want, "name=alice mechanism=1 salt=*** storedKey=*** serverKey=*** iterations=4096")
			}
			for _, text := range want {
				wantOutput(t, 0, text, "dump-log", dir)
			}
			wantOutput(t, 0, ".log state=ok", "dump-log", dir, "--verify")
			for _, format := range []string{"table", "json", "yaml"} {
				code, out, log := run("dump-log", dir, "--records", "--from", "5", "--format", format)
				if code != 0 || strings.Contains(out, "key-secret") || strings.Contains(out, "Base64") {
					t.Errorf("%s: exit code %d, or a secret in:\n%s%s", format, code, out, log)
				}
				for line := range strings.Lines(out) {
					if format == "json" && !json.Valid([]byte(line)) {
						t.Errorf("invalid JSON: %s", line)
					}
				}
			}
		})
	}
}

func TestDumpKRaftHidesWhatItDoesNotKnow(t *testing.T) {
	t.Chdir(t.TempDir())
	_, value, err := kraft.Record{Data: kraft.Config{ResourceType: 4, Name: "plugin.token", Value: new("hunter2")}}.Encode()
	if err != nil {
		t.Fatal(err)
	}
	b := record.NewBuilder()
	b.Add(second, nil, value)
	b.Add(second, nil, []byte("\x01\x63\x00hunter2"))
	write(t, "copy.log", build(t, b))
	write(t, kraftDir+"/0.log", build(t, b))
	t.Chdir(kraftDir)
	for _, args := range [][]string{{"dump-log", "0.log", "--records"}, {"dump-log", "../copy.log", "--cluster-metadata"}, {"dump-log", "../copy.log", "--records"}} {
		wantOutput(t, 1, "name=plugin.token value=***\n", args...)
		wantOutput(t, 1, `error="unknown KRaft record type 99"`+"\n", args...)
	}
	wantOutput(t, 2, "cannot be combined", "dump-log", ".", "--cluster-metadata", "--raft")
}

func TestDumpKRaftSnapshotWithoutAFooter(t *testing.T) {
	copyKafkaLog(t, "4.4.0", kraftDir)
	path := kraftDir + "/00000000000000000000-0000000000.checkpoint"
	p, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	write(t, path, p[:record.Batch(p).Length()])
	wantOutput(t, 1, "does not end with a footer", "dump-log", path)
	wantOutput(t, 1, ".checkpoint state=damaged", "dump-log", kraftDir, "--verify")
}

func TestVerifyPreallocatedIndexes(t *testing.T) {
	t.Chdir(t.TempDir())
	const base = "orders-0/00000000000000000000"
	one, two := batches(t)
	first, zeros := entry(2, uint32(len(one))), make([]byte, 240)
	write(t, "meta.properties", []byte("version=1\nnode.id=1\ncluster.id=MkU3OEVBNTcwNTJENDM2Qg\ndirectory.id=8lhEtCU_RZiL3gkqiwEJXA\n"))
	write(t, base+".log", one, two)
	write(t, base+".timeindex", zeros)
	write(t, base+".index", first, zeros, first)
	wantOutput(t, 1, "offset 0 at position 0 follows", "dump-log", "orders-0", "--verify")
	write(t, base+".index", first, zeros)
	wantOutput(t, 0, "offsetEntries=1 timeEntries=0", "dump-log", "orders-0", "--verify")

	// Chronik never preallocates an index, so zeros in its own directory are corruption.
	if err := datadir.SaveMeta(vfs.OS{}, ".", &datadir.Meta{NodeID: 1, DirectoryID: [16]byte{1}}); err != nil {
		t.Fatal(err)
	}
	wantOutput(t, 1, "offset 0 at position 0 follows", "dump-log", "orders-0", "--verify")
}

func TestVerifyAcceptsGapsBetweenKafkasSegments(t *testing.T) {
	t.Chdir(t.TempDir())
	write(t, "orders-0/00000000000000000000.log", record.Empty(2, 3, 0))
	write(t, "orders-0/00000000000000000009.log", record.Empty(9, 9, 0))
	wantOutput(t, 1, "offsets 4 to 8", "dump-log", "orders-0", "--verify")
	write(t, "meta.properties", []byte("version=1\nnode.id=1\n"))
	wantOutput(t, 0, "state=ok", "dump-log", "orders-0", "--verify")
}
