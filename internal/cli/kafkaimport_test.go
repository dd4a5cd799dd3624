package cli

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/chronik-stream/chronik/internal/kafkadata/kraft"
	"github.com/chronik-stream/chronik/internal/record"
)

func TestKafkaCheckImportAndUndo(t *testing.T) {
	const kraftLog = "__cluster_metadata-0"
	s := &secured{t: t, dir: t.TempDir()}
	b := record.NewBuilder()
	b.LeaderEpoch = 1
	_, value, _ := kraft.Record{Data: kraft.FeatureLevel{Name: "metadata.version", FeatureLevel: 21}}.Encode()
	b.Add(0, nil, value)
	batch, _ := b.Build()
	if err := os.Mkdir(filepath.Join(s.dir, kraftLog), 0o700); err != nil {
		t.Fatal(err)
	}
	s.write(kraftLog+"/00000000000000000000.log", batch)
	s.write(kraftLog+"/quorum-state", []byte(`{"currentVoters":[{"voterId":1}]}`))
	s.write("meta.properties", []byte("version=1\nnode.id=1\ncluster.id=MkU3OEVBNTcwNTJENDM2Qg\n"))
	want := func(code int, text string, args ...string) {
		t.Helper()
		if got, out, errs := s.run("", nil, args...); got != code || !strings.Contains(out+errs, text) {
			t.Errorf("%v: exit code %d, want %d and %q:\n%s%s", args, got, code, text, out, errs)
		}
	}
	want(0, "this node can be imported", "kafka", "check", "--data-dir", s.dir)
	want(1, "set node.id=1", "kafka", "check", "--data-dir", s.dir, "--node-id", "2", "--format", "json")
	want(1, "holds no Kafka data", "kafka", "check", "--config", s.write("server.properties", []byte("log.dirs=a,b\n")))

	env, flags := []string{"CHRONIK_KAFKA_IMPORT=true"}, []string{"--kafka-port", "0", "--data-dir", s.dir, "-o", "min.insync.replicas=1"}
	if code, log := withNode(t, env, flags, func(string) {}); code != 0 {
		t.Fatal(log)
	}
	want(0, "without a loss", "kafka", "undo", s.dir, "--dry-run")
	code, log := withNode(t, env, flags, func(addr string) {
		want(0, "", "topic", "create", "orders", "-p", "1", "-b", addr)
		want(0, "", "produce", "orders", "apples", "-b", addr)
		want(1, "is in use", "kafka", "undo", s.dir, "--accept")
	})
	if code != 0 {
		t.Fatal(log)
	}
	want(0, "created topic orders", "kafka", "undo", s.dir, "--dry-run", "--accept")
	want(1, "orders-0", "kafka", "undo", s.dir)
	want(0, "as Kafka left it", "kafka", "undo", "--data-dir", s.dir, "--accept")
	want(0, "nothing to undo", "kafka", "undo", s.dir)
	want(0, "nothing to undo", "kafka", "undo", s.dir, "--dry-run")
	if entries, _ := os.ReadDir(s.dir); len(entries) != 3 {
		t.Errorf("the undo has left files of the node: %v", entries)
	}
}

// A node that starts from Kafka's configuration has no raft-cluster command, but its errors advise the flag.
func TestTheBareCommandAcceptsReplaceDisk(t *testing.T) {
	s := &secured{t: t, dir: t.TempDir()}
	if _, _, errs := s.run("", nil, "--replace-disk=perhaps", "--data-dir", s.dir); !strings.Contains(errs, "is not a boolean") {
		t.Errorf("the flag does not reach the property: %s", errs)
	}
}
