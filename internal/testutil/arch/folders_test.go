package arch

import (
	"slices"
	"strconv"
	"strings"
	"testing"
)

// layers orders the top-level folders of internal, lowest first. A package imports only from its own folder and
// from folders of lower layers.
var layers = [][]string{
	{"platform"},
	{"objectstore", "record", "schema", "security"},
	{"config", "listener", "metadata", "raftstore", "rpc", "storage", "wire"},
	{"quota", "raftrpc", "replica", "sasl"},
	{"client", "controller", "coordinator", "logdirs", "replication", "tier"},
	{"backup", "cluster", "console", "kafkadata", "mirror", "registry", "relay", "share"},
	{"broker"},
	{"node"},
	{"cli", "testutil"},
}

// folderOf returns the top-level folder of an internal package, and false for any other package.
func folderOf(pkg string) (string, bool) {
	rest, ok := strings.CutPrefix(pkg, "internal/")
	folder, _, _ := strings.Cut(rest, "/")
	return folder, ok
}

func layerOf(folder string) int {
	return slices.IndexFunc(layers, func(layer []string) bool { return slices.Contains(layer, folder) })
}

func TestFoldersImportDown(t *testing.T) {
	for _, s := range sources(t) {
		from, ok := folderOf(s.pkg)
		if !ok {
			continue
		}
		if layerOf(from) < 0 {
			t.Errorf("%s: folder %s has no layer: add it to layers and to docs/development/architecture.md", s.name, from)
			continue
		}
		for _, imp := range s.ast.Imports {
			path, _ := strconv.Unquote(imp.Path.Value)
			if to, ok := folderOf(strings.TrimPrefix(path, module)); ok && to != from && layerOf(to) >= layerOf(from) {
				t.Errorf("%s imports %s, but folder %s is not below folder %s", s.name, path, to, from)
			}
		}
	}
}
