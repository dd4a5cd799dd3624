package upgrade

import (
	"path/filepath"
	"testing"

	"github.com/chronik-stream/chronik/test/harness/proctest"
)

const mirrored = "mirrored" // the name of a mirror and of its topic

var createMirror = []string{"mirror", "create", mirrored, "--topics", mirrored, "--producers-restarted"}

// mirrorSource is a single node with a topic to mirror.
type mirrorSource struct {
	*proctest.Node
	clients clients
	flags   []string // of the nodes that mirror it
}

func startSource(t *testing.T, bin, dir string) *mirrorSource {
	t.Helper()
	cluster := proctest.Run(t, proctest.Config{Bin: bin, Dir: dir, Nodes: 1, Args: smallInternalTopics})
	runCommand(t, bin, cluster, "topic", "create", mirrored, "-p", "1", "-c", "retention.ms=-1")
	node, sources := cluster.Nodes[0], t.TempDir()
	writeFile(t, filepath.Join(sources, mirrored+".properties"), []byte("bootstrap.servers="+node.Addr()))
	return &mirrorSource{node, clientsOf(t, cluster), []string{"-o", "mirror.source.dir=" + sources}}
}
