package arch

import (
	"go/ast"
	"go/parser"
	"go/token"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
)

const module = "github.com/chronik-stream/chronik/"

// levels holds the import level of every package: a package imports only packages of lower levels.
var levels = map[string]int{
	"proto/raft/v1": 0, "proto/cluster/v1": 0, "proto/metadata/v1": 0, "proto/replica/v1": 0, "proto/repair/v1": 0, "proto/txn/v1": 0, "proto/share/v1": 0,
	"internal/controller/planner": 0, "internal/platform/accept": 0, "internal/security/acl": 0, "internal/security/jaas": 0, "internal/testutil/alloctest": 0, "internal/platform/vfs": 0, "internal/platform/clock": 0, "internal/testutil/cputime": 0, "internal/security/certs/authority": 0, "internal/platform/invariant": 0, "internal/testutil/mutanttest": 0, "internal/platform/logging": 0, "internal/platform/memory": 0, "internal/record": 0, "internal/platform/text": 0, "internal/platform/socket": 0, "internal/platform/turns": 0, "internal/testutil/vnet": 0,
	"internal/delivery": 0, "internal/share/fetch": 4,

	"internal/coordinator/group/membership": 0, "internal/coordinator/group/consumer": 2,
	"internal/coordinator/group/ledger": 2, "internal/share/sharelag": 4,
	"internal/coordinator/group/assign": 0, "internal/coordinator/group/streams": 2,

	"internal/storage/segment": 1, "internal/storage/tailcache": 1, "internal/storage/wal": 1,
	"internal/rpc": 1, "internal/security/certs": 1, "internal/security/certs/certstest": 1, "internal/metadata": 1, "internal/security/oauth": 1, "internal/security/audit": 1, "internal/wire": 1, "internal/config": 1, "internal/storage/datadir": 1, "internal/storage/compaction": 1, "internal/storage/patch": 1, "internal/storage/producers": 1, "internal/storage/txnindex": 1,

	"internal/coordinator": 2, "internal/controller": 2, "internal/storage": 2, "internal/listener": 2, "internal/quota": 2, "internal/telemetry": 2,
	"internal/rpc/exchange": 2,
	"internal/raftrpc":      2, "internal/raftstore": 2, "internal/peeroffsets": 2, "internal/sasl": 2,

	"internal/cluster/voters": 3, "internal/controller/balancer": 3, "internal/controller/loop": 3, "internal/replica": 3, "internal/coordinator/group": 3,
	"internal/coordinator/txn": 3, "internal/coordinator/txnrpc": 3, "internal/coordinator/sharerpc": 3, "internal/coordinator/sharestate": 3, "internal/share/deadletter": 4,

	"internal/config/kafkaconf": 2, "internal/config/kafkaenv": 3, "internal/kafkadata/kraft": 2, "internal/kafkadata/translate": 4, "internal/kafkadata": 3, "internal/kafkadata/export": 4,

	"internal/cluster": 4, "internal/replication": 4, "internal/replication/repair": 4, "internal/coordinator/binding": 4,

	"internal/admin": 5, "internal/admin/exporter": 5, "internal/broker": 5,

	"internal/node": 6, "internal/cli/command": 6,

	"internal/testutil/testcluster": 7, "internal/cli/admin": 7, "internal/cli/cert": 7, "internal/cli/records": 7, "internal/cli/txn": 7, "internal/cli/offline": 7,

	"internal/cli/bench": 8, "internal/cli/demo": 8, "internal/cli/kafkatools": 8, "internal/cli/kafka": 8,

	"internal/ops": 1, "internal/ops/envelope": 2, "internal/ops/access": 3, "internal/ops/configops": 3, "internal/ops/health": 3,

	"internal/ops/messages": 4, "internal/ops/topicops": 3, "internal/ops/txns": 3, "internal/ops/groups": 4,
	"internal/ops/restores": 3, "internal/ops/backups": 4, "internal/cli/backup": 7,

	"internal/schema/input": 0, "internal/schema/avro": 1, "internal/schema/protobuf": 1, "internal/schema/jsonschema": 1, "internal/schema": 2,

	"proto/registry/v1": 0, "internal/coordinator/schemas": 3, "internal/coordinator/schemarpc": 3, "internal/registry": 5,

	"internal/ops/subjects": 2, "internal/ops/serde": 3, "internal/ops/schemacopy": 3, "internal/ops/replay": 5, "internal/cli/schemas": 7,

	"internal/problem": 0, "internal/testutil/wait": 0, "proto/admin/v1": 0,

	"internal/console/series": 0, "internal/console/view": 4, "internal/console/monitor": 5, "internal/console": 6, "internal/cli/webconsole": 7,

	"internal/objectstore": 1, "internal/objectstore/httpstore": 1, "internal/objectstore/s3": 2, "internal/objectstore/azure": 2, "internal/objectstore/storetest": 2,

	"internal/tier/object": 1, "internal/tier/cache": 1, "internal/tier/manifest": 2, "internal/tier/remote": 4, "internal/tier": 4,

	"proto/backup/v1": 0, "internal/backup/point": 3, "internal/backup/archive": 4, "internal/backup": 5,

	"internal/backup/source": 4, "internal/backup/seed": 5, "internal/backup/restore": 5,

	"internal/broker/validation": 4,

	"internal/config/properties": 2, "internal/mirror/source": 3, "proto/mirror/v1": 0, "internal/mirror": 2, "internal/mirror/fetch": 4,
	"internal/mirror/mirrorrpc": 3, "internal/mirror/metasync": 4,
	"internal/ops/mirrors": 4, "internal/ops/mirrors/verify": 5, "internal/mirror/service": 5, "internal/cli/mirror": 7,

	"chroniktest": 7,

	"internal/cli": 9,

	"cmd/chronik-server": 10, "internal/cli/mangen": 10,
}

// testOnly packages may be imported by test files and by each other alone.
var testOnly = []string{"internal/objectstore/storetest", "internal/testutil/wait", "internal/testutil/testcluster", "internal/testutil/vnet", "internal/security/certs/certstest", "internal/testutil/mutanttest", "internal/testutil/cputime", "internal/testutil/alloctest"}

// same lists the few imports within one level, each with its reason.
var same = map[string]string{
	"internal/config -> internal/objectstore":                        "the settings hold the options of the store",
	"internal/ops/subjects -> internal/schema":                       "a version holds references",
	"proto/backup/v1 -> proto/cluster/v1":                            "a point has the name and the tier pointers that the metadata has",
	"internal/coordinator/schemarpc -> internal/coordinator/schemas": "it carries the results of the state machine",
	"proto/admin/v1 -> proto/cluster/v1":                             "mirrors are described as the metadata has them",
	"proto/admin/v1 -> proto/mirror/v1":                              "a description has the status that the nodes report",
	"proto/cluster/v1 -> proto/metadata/v1":                          "an answer may carry a record",
	"proto/metadata/v1 -> proto/cluster/v1":                          "a stored result of a command is the answer that was given",
}

// outside lists the packages that may import a library or standard package; no others may.
var outside = []struct {
	path string // import path, or its prefix with a trailing slash
	in   []string
}{
	{"github.com/hashicorp/raft-boltdb/", []string{"internal/raftstore"}},
	{"github.com/hashicorp/raft", []string{"internal/cluster", "internal/raftrpc", "internal/raftstore"}},
	{"github.com/hashicorp/go-hclog", []string{"internal/raftstore"}},
	{"go.etcd.io/bbolt", []string{"internal/raftstore"}},
	{"google.golang.org/grpc", []string{"proto/", "internal/mirror/service", "internal/mirror/mirrorrpc", "internal/backup", "internal/replication/repair", "internal/rpc", "internal/raftrpc", "internal/cluster", "internal/coordinator/txnrpc", "internal/coordinator/sharerpc", "internal/coordinator/schemarpc", "internal/rpc/exchange"}},
	{"google.golang.org/grpc/", []string{"proto/", "internal/mirror/service", "internal/backup", "internal/replication/repair", "internal/rpc", "internal/raftrpc", "internal/cluster", "internal/rpc/exchange"}},
	{"google.golang.org/protobuf/", []string{"proto/", "internal/controller", "internal/mirror/", "internal/backup/point", "internal/ops/serde", "internal/schema/protobuf", "internal/telemetry", "internal/wire", "internal/replication", "internal/metadata", "internal/controller/loop", "internal/cluster", "internal/rpc/exchange"}},
	{"github.com/twmb/franz-go/pkg/kmsg", []string{"internal/mirror/", "internal/wire", "internal/listener", "internal/peeroffsets", "internal/broker", "internal/coordinator/group", "internal/coordinator/group/consumer", "internal/coordinator/txn", "internal/cli/", "internal/ops", "internal/ops/", "internal/console", "internal/console/"}},
	{"github.com/twmb/franz-go/pkg/kgo", []string{"internal/mirror/", "internal/cli/", "internal/testutil/testcluster", "internal/ops", "internal/ops/", "internal/console", "internal/console/"}},
	{"github.com/twmb/franz-go/pkg/kadm", []string{"internal/mirror/", "internal/cli/", "internal/ops", "internal/ops/", "internal/console", "internal/console/"}},
	{"github.com/twmb/franz-go/pkg/kerr", []string{"internal/mirror/", "internal/cli/", "internal/ops", "internal/ops/", "internal/console", "internal/console/"}},
	{"github.com/twmb/franz-go/pkg/sasl", []string{"internal/cli/", "internal/config/properties"}},
	{"github.com/jhump/", []string{"internal/schema/protobuf"}},
	{"github.com/dlclark/", []string{"internal/schema/jsonschema"}},
	{"github.com/santhosh-tekuri/", nil}, // its initialization delays every start, so only tests use it
	{"github.com/minio/", []string{"internal/objectstore/s3"}},
	{"github.com/Azure/", []string{"internal/objectstore/azure"}},
	{module + "internal/objectstore/s3", []string{"cmd/"}},
	{module + "internal/objectstore/azure", []string{"cmd/"}},
	{"golang.org/x/oauth2", []string{"internal/config/properties"}},
	{"github.com/HdrHistogram/", []string{"internal/cli/bench"}},
	{"github.com/spf13/", []string{"internal/cli", "internal/cli/", "cmd/"}},
	{"go.yaml.in/yaml/", []string{"internal/config", "internal/cli/command"}},
	{"software.sslmate.com/src/go-pkcs12", []string{"internal/security/certs"}},
	{"github.com/go-jose/go-jose/", []string{"internal/security/oauth"}},
	{"github.com/golang-jwt/jwt/", []string{"internal/security/oauth"}},
	{"github.com/pavlo-v-chernykh/keystore-go/", []string{"internal/security/certs"}},
	{"github.com/klauspost/compress/", []string{"internal/record", "internal/metadata", "internal/admin", "internal/backup/point"}},
	{"github.com/pierrec/lz4/", []string{"internal/record"}},
	{"golang.org/x/text/", []string{"internal/platform/text"}},
	{"golang.org/x/sys/", []string{"internal/platform/vfs", "internal/platform/socket", "internal/listener", "internal/rpc", "internal/cli"}},
	{"testing", []string{"chroniktest", "internal/testutil/wait", "internal/testutil/testcluster", "internal/security/certs/certstest"}},
}

// osFiles are the calls of package os that touch files; they belong to vfs.
var osFiles = []string{
	"Open", "OpenFile", "Create", "CreateTemp", "Mkdir", "MkdirAll", "MkdirTemp", "Remove", "RemoveAll", "Rename",
	"ReadFile", "WriteFile", "ReadDir", "Stat", "Lstat", "Truncate", "Chmod", "Link", "Symlink", "DirFS",
}

// osAllowed may call them: vfs itself, the command line and the configuration, which read what a person names.
var osAllowed = []string{
	"internal/platform/vfs", "internal/cli/admin", "internal/cli/cert", "internal/cli/records", "internal/cli/demo", "internal/config/properties", "internal/config", "cmd/", "internal/testutil/testcluster",
	"internal/testutil/mutanttest", "internal/cli/mangen", "chroniktest",
}

const (
	maxFile = 600 // lines
	maxFunc = 80  // lines
	// reasonMark, in a comment in the first 20 lines of a file or in a function's doc, gives the reason for a longer one.
	reasonMark = "long because: "
)

type source struct {
	pkg  string // directory below the top, with slashes
	name string
	ast  *ast.File
	fset *token.FileSet
	text string
}

// parsed reads and parses everything once for all tests.
var parsed = sync.OnceValues(func() ([]source, error) {
	top, err := filepath.Abs("../../..")
	if err != nil {
		return nil, err
	}
	var all []source
	for _, dir := range []string{"chroniktest", "cmd", "internal", "proto"} {
		err := filepath.WalkDir(filepath.Join(top, dir), func(p string, d fs.DirEntry, err error) error {
			// The rules are for the product's files; what is generated is long by nature.
			if err != nil || d.IsDir() || !strings.HasSuffix(p, ".go") || strings.HasSuffix(p, "_test.go") || strings.HasSuffix(p, ".pb.go") {
				return err
			}
			text, err := os.ReadFile(p)
			if err != nil {
				return err
			}
			fset := token.NewFileSet()
			f, err := parser.ParseFile(fset, p, text, parser.ParseComments)
			if err != nil {
				return err
			}
			rel, err := filepath.Rel(top, p)
			if err != nil {
				return err
			}
			all = append(all, source{pkg: filepath.ToSlash(filepath.Dir(rel)), name: filepath.ToSlash(rel), ast: f, fset: fset, text: string(text)})
			return nil
		})
		if err != nil {
			return nil, err
		}
	}
	return all, nil
})

func sources(t *testing.T) []source {
	t.Helper()
	all, err := parsed()
	if err != nil {
		t.Fatal(err)
	}
	if len(all) == 0 {
		t.Fatal("no sources found: the test looks in the wrong place")
	}
	return all
}

func in(pkg string, list []string) bool {
	for _, p := range list {
		if pkg == p || strings.HasSuffix(p, "/") && strings.HasPrefix(pkg, p) {
			return true
		}
	}
	return false
}

func TestImportsPointDown(t *testing.T) {
	for _, s := range sources(t) {
		if s.pkg == "internal/testutil/arch" {
			continue
		}
		from, ok := levels[s.pkg]
		if !ok {
			t.Errorf("%s: package %s has no import level: add it to levels, and a line in docs/development/architecture.md", s.name, s.pkg)
			continue
		}
		for _, imp := range s.ast.Imports {
			path, _ := strconv.Unquote(imp.Path.Value)
			to, own := strings.CutPrefix(path, module)
			if !own {
				continue
			}
			level, ok := levels[to]
			if !ok {
				t.Errorf("%s imports %s, which has no import level", s.name, to)
				continue
			}
			if slices.Contains(testOnly, to) && !slices.Contains(testOnly, s.pkg) {
				t.Errorf("%s: product code imports %s, which is for tests", s.name, to)
			}
			if _, excused := same[s.pkg+" -> "+to]; level > from || level == from && !excused {
				t.Errorf("%s: %s (level %d) imports %s (level %d)", s.name, s.pkg, from, to, level)
			}
		}
	}
}

// TestThePageHasTheLevels compares the table of packages in docs/development/architecture.md with levels.
func TestThePageHasTheLevels(t *testing.T) {
	page, err := os.ReadFile("../../../docs/development/architecture.md")
	if err != nil {
		t.Fatal(err)
	}
	listed := map[string]int{}
	for line := range strings.Lines(string(page)) {
		cells := strings.Split(line, "|")
		if len(cells) < 4 {
			continue
		}
		level, err := strconv.Atoi(strings.TrimSpace(cells[1]))
		if err != nil {
			continue
		}
		for name := range strings.SplitSeq(cells[2], ",") {
			listed[strings.Trim(name, " `")] = level
		}
	}
	if !maps.Equal(listed, levels) {
		for name, level := range levels {
			if at, ok := listed[name]; !ok || at != level {
				t.Errorf("docs/development/architecture.md has no row for %s with the level %d", name, level)
			}
		}
		for name := range listed {
			if _, ok := levels[name]; !ok {
				t.Errorf("docs/development/architecture.md has a row for %s, which has no import level", name)
			}
		}
	}
}

// TestThePageNamesWhatIsThere looks for the files and functions that the steps in docs/development/architecture.md name: each is in a package of its row.
func TestThePageNamesWhatIsThere(t *testing.T) {
	page, err := os.ReadFile("../../../docs/development/architecture.md")
	if err != nil {
		t.Fatal(err)
	}
	quoted := regexp.MustCompile("`([^`]+)`")
	named := 0
	for line := range strings.Lines(string(page)) {
		cells := strings.Split(line, "|")
		if len(cells) != 5 || !strings.HasPrefix(cells[2], " `internal/") || !strings.Contains(cells[3], ".go") {
			continue
		}
		for _, where := range quoted.FindAllStringSubmatch(cells[3], -1) {
			named++
			file, name, _ := strings.Cut(where[1], ": ")
			found := false
			for _, pkg := range quoted.FindAllStringSubmatch(cells[2], -1) {
				source, err := os.ReadFile("../../../" + pkg[1] + "/" + file)
				found = found || err == nil && strings.Contains(string(source), name[strings.LastIndex(name, ".")+1:]+"(")
			}
			if !found {
				t.Errorf("docs/development/architecture.md names %s, which is in none of %s", where[1], strings.TrimSpace(cells[2]))
			}
		}
	}
	if named < 10 {
		t.Errorf("%d files are named: the test looks in the wrong place", named)
	}
}

func TestOutsideImports(t *testing.T) {
	for _, s := range sources(t) {
		for _, imp := range s.ast.Imports {
			path, _ := strconv.Unquote(imp.Path.Value)
			for _, r := range outside {
				match := path == r.path || strings.HasSuffix(r.path, "/") && strings.HasPrefix(path, r.path)
				if match && !in(s.pkg, r.in) {
					t.Errorf("%s imports %s, which may be used in %v only", s.name, path, r.in)
				}
			}
		}
	}
}

func TestFilesAndClocksOnlyThroughVFSAndClock(t *testing.T) {
	for _, s := range sources(t) {
		ast.Inspect(s.ast, func(n ast.Node) bool {
			sel, ok := n.(*ast.SelectorExpr)
			if !ok {
				return true
			}
			if x, ok := sel.X.(*ast.Ident); ok && x.Name == "os" && x.Obj == nil &&
				slices.Contains(osFiles, sel.Sel.Name) && !in(s.pkg, osAllowed) {
				t.Errorf("%s: os.%s: files are reached through vfs", s.fset.Position(n.Pos()), sel.Sel.Name)
			}
			if strings.HasPrefix(sel.Sel.Name, "Unix") && s.pkg != "internal/platform/clock" {
				if call, ok := sel.X.(*ast.CallExpr); ok {
					if f, ok := call.Fun.(*ast.SelectorExpr); ok && f.Sel.Name == "Now" {
						if x, ok := f.X.(*ast.Ident); ok && x.Name == "time" {
							t.Errorf("%s: the wall clock is read through package clock", s.fset.Position(n.Pos()))
						}
					}
				}
			}
			return true
		})
	}
}

func TestNothingGrowsWithoutAReason(t *testing.T) {
	for _, s := range sources(t) {
		lines := strings.Split(s.text, "\n")
		if n := len(lines); n > maxFile && !strings.Contains(strings.Join(lines[:20], "\n"), reasonMark) {
			t.Errorf("%s has %d lines, more than %d: split it, or give the reason after \"long because: \" at its top", s.name, n, maxFile)
		}
		for _, d := range s.ast.Decls {
			f, ok := d.(*ast.FuncDecl)
			if !ok {
				continue
			}
			n := s.fset.Position(f.End()).Line - s.fset.Position(f.Pos()).Line + 1
			if n > maxFunc && !strings.Contains(f.Doc.Text(), reasonMark) {
				t.Errorf("%s: %s has %d lines, more than %d", s.fset.Position(f.Pos()), f.Name.Name, n, maxFunc)
			}
		}
	}
}
