package embedded

import (
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"runtime/debug"
	"slices"
	"strings"
	"sync"
	"testing"

	"go.uber.org/goleak"
	"google.golang.org/protobuf/reflect/protoregistry"

	"github.com/chronik-stream/chronik/chroniktest"
)

// privateTempDir points os.TempDir at an empty directory.
func privateTempDir(t *testing.T) string {
	dir := t.TempDir()
	t.Setenv("TMPDIR", dir)
	t.Setenv("TMP", dir)
	return dir
}

// openFiles lists the sockets of the process and its open files below dir. Only Linux reports any.
func openFiles(dir string) (open []string) {
	links, _ := filepath.Glob("/proc/self/fd/*")
	for _, link := range links {
		if target, _ := os.Readlink(link); strings.HasPrefix(target, "socket:") || strings.HasPrefix(target, dir) {
			open = append(open, target)
		}
	}
	return open
}

func TestParallelClustersLeaveNothing(t *testing.T) {
	dir := privateTempDir(t)
	goroutines, before := goleak.IgnoreCurrent(), openFiles(dir)

	// Unlike t.Parallel, goroutines are not limited to the number of processors.
	var tests sync.WaitGroup
	for i := range 20 {
		tests.Go(func() {
			t.Run(fmt.Sprint(i), func(t *testing.T) {
				nodes := []int{3, 1, 1, 1, 1}[i%5]
				cluster := chroniktest.Start(t, chroniktest.WithNodes(nodes), chroniktest.WithTopic("orders", 2))
				produce(t, connect(t, cluster), t.Name())
				cluster.Restart(1)
				if got := consume(t, cluster, 1); !slices.Equal(got, []string{t.Name()}) {
					t.Errorf("read %q", got)
				}
			})
		})
	}
	tests.Wait()

	goleak.VerifyNone(t, goroutines)
	for _, file := range openFiles(dir) {
		if !slices.Contains(before, file) {
			t.Errorf("%s is still open", file)
		}
	}
	if files, err := os.ReadDir(dir); err != nil || len(files) > 0 {
		t.Errorf("left files: %v, %v", files, err)
	}
}

func TestFootprint(t *testing.T) {
	dir, limit := privateTempDir(t), debug.SetMemoryLimit(-1)
	t.Setenv("CHRONIK_NUM_PARTITIONS", "invalid")
	t.Setenv("CHRONIK_CONFIG", "missing.yaml")
	cluster := chroniktest.Start(t, chroniktest.WithTopic("orders", 1), chroniktest.WithProperty("memory.limit", "268435456"))
	produce(t, connect(t, cluster), "record")
	cluster.Stop(1)

	if got := debug.SetMemoryLimit(-1); got != limit {
		t.Errorf("the memory limit of the process changed from %d to %d", limit, got)
	}
	var size int64
	must(t, filepath.Walk(dir, func(_ string, info fs.FileInfo, err error) error {
		if err == nil {
			size += info.Size()
		}
		return err
	}))
	if size == 0 || size >= 32<<20 {
		t.Errorf("the node stores %d bytes, want less than the disk reserve of a server", size)
	}
}

func TestProtobufPathsAreLeftToTheApplication(t *testing.T) {
	for file := range protoregistry.GlobalFiles.RangeFiles {
		if strings.HasPrefix(string(file.Package()), "chronik.") && !strings.HasPrefix(file.Path(), "chronik/") {
			t.Errorf("%s would conflict with an application's file of that path", file.Path())
		}
	}
}
