package upgrade

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/chronik-stream/chronik/internal/testutil/wait"
	"github.com/chronik-stream/chronik/test/harness/history"
	"github.com/chronik-stream/chronik/test/harness/proctest"
)

// The topics of the services fixture, besides the mirrored one. Each has one partition.
const (
	tiered = "tiered" // its first records are only in the store
	local  = "local"  // the store has it only in the restore point
)

// The contents of the services fixture.
const (
	addressFile = "address" // of the cluster's node, by which the store knows its owner
	clusterDir  = "cluster"
	sourceDir   = "source"
	storeDir    = "store"
)

var smallInternalTopics = []string{"-o", "offsets.topic.num.partitions=1"}

// storeFlags returns the flags for a directory store.
func storeFlags(dir string) (flags []string) {
	for name, value := range history.WithTierProperties(map[string]string{}, storeURL(dir)) {
		flags = append(flags, "-o", name+"="+value)
	}
	return flags
}

func storeURL(dir string) string { return "file://" + filepath.ToSlash(dir) }

// recordServices has a release tier a topic, register schemas, mirror a second cluster and write a restore point.
// All topics receive records after the point. The source of the mirror also has a record that was not copied.
func recordServices(t *testing.T, from release, files serviceFiles) {
	bin, dir := from.binary(t), t.TempDir()
	source := startSource(t, bin, filepath.Join(dir, sourceDir))
	registryFlags, registryAddr := newRegistry(t)
	must(t, os.Mkdir(filepath.Join(dir, storeDir), 0o700))
	cluster := proctest.Run(t, proctest.Config{
		Bin: bin, Dir: filepath.Join(dir, clusterDir), Nodes: 1,
		Args: slices.Concat(smallInternalTopics, storeFlags(filepath.Join(dir, storeDir)), registryFlags, source.flags),
	})
	connect, registry := clientsOf(t, cluster), registryClient(t, "http://"+registryAddr)
	runCommand(t, bin, cluster, "topic", "create", local, "-p", "1", "-c", "retention.ms=-1")
	runCommand(t, bin, cluster, "topic", "create", tiered, "-p", "1", "-c", "retention.ms=-1",
		"-c", "remote.storage.enable=true", "-c", "segment.ms=1000", "-c", "local.retention.ms=1000")
	runCommand(t, bin, cluster, createMirror...)
	fillRegistry(t, registry)

	write := func(when string) {
		values := []string{"first " + when, "second " + when, "third " + when}
		produce(t, source.clients, mirrored, values...)
		produce(t, connect, local, values...)
		produce(t, connect, tiered, values...)
		commitEnd(t, connect, local)
		awaitEviction(t, connect, tiered)
		awaitCopy(t, source.clients, connect)
	}
	write("before the point")
	runCommand(t, bin, cluster, "backup", "create")
	saveView(t, files.pointView, append(awaitView(t, connect), viewSchemas(t, registry)...))
	write("after the point")
	saveView(t, files.view, append(awaitView(t, connect), viewSchemas(t, registry)...))

	must(t, cluster.Nodes[0].Stop())
	produce(t, source.clients, mirrored, notCopied)
	must(t, source.Stop())
	writeFile(t, filepath.Join(dir, addressFile), []byte(cluster.Nodes[0].Addr()))
	pack(t, dir, files.archive)
}

// notCopied is the last value at the source.
const notCopied = "not copied yet"

// commitEnd commits the end offset of a topic, for a group of the same name.
func commitEnd(t *testing.T, connect clients, topic string) {
	t.Helper()
	k := connect()
	defer k.Close()
	must(t, kadm.NewClient(k).CommitAllOffsets(t.Context(), topic, endOffsets(t, k, topic).Offsets()))
}

func endOffsets(t *testing.T, k *kgo.Client, topic string) (ends kadm.ListedOffsets) {
	t.Helper()
	wait.For(t, "the end offsets of "+topic, func() (err error) {
		ends, err = kadm.NewClient(k).ListEndOffsets(t.Context(), topic)
		return errors.Join(err, ends.Error())
	})
	return ends
}

// awaitEviction waits until the records that a tiered topic has now are only in the store.
func awaitEviction(t *testing.T, connect clients, topic string) {
	t.Helper()
	k := connect()
	defer k.Close()
	ends := endOffsets(t, k, topic)
	wait.For(t, "the eviction of "+topic, func() error {
		starts, err := kadm.NewClient(k).ListLocalLogStartOffsets(t.Context(), topic)
		return errors.Join(err, reached(starts, ends))
	})
}

// awaitCopy waits until the mirror has the records that its source has now.
func awaitCopy(t *testing.T, source, mirror clients) {
	t.Helper()
	from, to := source(), mirror()
	defer from.Close()
	defer to.Close()
	ends := endOffsets(t, from, mirrored)
	wait.For(t, "the mirrored records", func() error {
		copied, err := kadm.NewClient(to).ListEndOffsets(t.Context(), mirrored)
		return errors.Join(err, reached(copied, ends))
	})
}

// reached returns an error if the offset of a partition is below its mark.
func reached(offsets, marks kadm.ListedOffsets) (err error) {
	marks.Each(func(mark kadm.ListedOffset) {
		if got, _ := offsets.Lookup(mark.Topic, mark.Partition); got.Offset < mark.Offset {
			err = fmt.Errorf("got %+v, want offset %d", got, mark.Offset)
		}
	})
	return err
}
