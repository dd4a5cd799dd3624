package arch

import (
	"go/ast"
	"go/parser"
	"go/token"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
)

const module = "github.com/chronik-stream/chronik/"

// testOnly packages may be imported by test files and by each other alone.
var testOnly = []string{"internal/platform/vfs/vfstest", "internal/objectstore/storetest", "internal/testutil/wait", "internal/testutil/testcluster", "internal/testutil/vnet", "internal/security/certs/certstest", "internal/testutil/mutanttest", "internal/testutil/cputime", "internal/testutil/alloctest"}

// outside lists the packages that may import a library or standard package; no others may.
var outside = []struct {
	path string // import path, or its prefix with a trailing slash
	in   []string
}{
	{"github.com/hashicorp/raft-boltdb/", []string{"internal/raftstore"}},
	{"github.com/hashicorp/raft", []string{"internal/cluster", "internal/raftrpc", "internal/raftstore"}},
	{"github.com/hashicorp/go-hclog", []string{"internal/raftstore"}},
	{"go.etcd.io/bbolt", []string{"internal/raftstore"}},
	{"google.golang.org/grpc", []string{"proto/", "internal/relay", "internal/mirror/service", "internal/mirror/mirrorrpc", "internal/backup", "internal/replication/repair", "internal/rpc", "internal/raftrpc", "internal/cluster", "internal/coordinator/txnrpc", "internal/coordinator/sharerpc", "internal/registry/rpc", "internal/rpc/exchange"}},
	{"google.golang.org/grpc/", []string{"proto/", "internal/relay", "internal/mirror/service", "internal/mirror/mirrorrpc", "internal/backup", "internal/replication/repair", "internal/rpc", "internal/raftrpc", "internal/cluster", "internal/registry/rpc", "internal/rpc/exchange"}},
	{"google.golang.org/protobuf/", []string{"proto/", "internal/controller", "internal/mirror/", "internal/backup/point", "internal/client/serde", "internal/schema/protobuf", "internal/broker/telemetry", "internal/wire", "internal/replication", "internal/metadata", "internal/controller/loop", "internal/cluster", "internal/rpc/exchange"}},
	{"github.com/twmb/franz-go/pkg/kmsg", []string{"internal/mirror/", "internal/wire", "internal/listener", "internal/replication/peeroffsets", "internal/broker", "internal/coordinator/group", "internal/coordinator/group/consumer", "internal/coordinator/txn", "internal/cli/", "internal/client", "internal/client/", "internal/console", "internal/console/"}},
	{"github.com/twmb/franz-go/pkg/kgo", []string{"internal/mirror/", "internal/cli/", "internal/testutil/testcluster", "internal/client", "internal/client/", "internal/console", "internal/console/"}},
	{"github.com/twmb/franz-go/pkg/kadm", []string{"internal/mirror/", "internal/cli/", "internal/testutil/testcluster", "internal/client", "internal/client/", "internal/console", "internal/console/"}},
	{"github.com/twmb/franz-go/pkg/kerr", []string{"internal/mirror/", "internal/cli/", "internal/client", "internal/client/", "internal/console", "internal/console/"}},
	{"github.com/twmb/franz-go/pkg/sasl", []string{"internal/mirror/source", "internal/cli/", "internal/client/properties"}},
	{"github.com/jhump/", []string{"internal/schema/protobuf"}},
	{"github.com/dlclark/", []string{"internal/schema/jsonschema"}},
	{"github.com/santhosh-tekuri/", nil}, // its initialization delays every start, so only tests use it
	{"github.com/minio/", []string{"internal/objectstore/s3"}},
	{"gopkg.in/ini.v1", []string{"internal/objectstore/s3"}},
	{"github.com/Azure/", []string{"internal/objectstore/azure"}},
	{module + "internal/objectstore/s3", []string{"cmd/"}},
	{module + "internal/objectstore/azure", []string{"cmd/"}},
	{"golang.org/x/oauth2", []string{"internal/client/properties"}},
	{"github.com/HdrHistogram/", []string{"internal/cli/bench"}},
	{"github.com/spf13/", []string{"internal/cli", "internal/cli/", "cmd/"}},
	{"go.yaml.in/yaml/", []string{"internal/config", "internal/cli/command"}},
	{"software.sslmate.com/src/go-pkcs12", []string{"internal/security/certs"}},
	{"github.com/go-jose/go-jose/", []string{"internal/security/oauth"}},
	{"github.com/oiweiwei/", []string{"internal/security/kerberos"}},
	{"github.com/golang-jwt/jwt/", []string{"internal/security/oauth"}},
	{"github.com/pavlo-v-chernykh/keystore-go/", []string{"internal/security/certs"}},
	{"github.com/klauspost/compress/", []string{"internal/record", "internal/metadata", "internal/node/adminhttp", "internal/backup/point"}},
	{"github.com/pierrec/lz4/", []string{"internal/record"}},
	{"golang.org/x/text/", []string{"internal/platform/text", "internal/security/javaregexp"}},
	{"golang.org/x/sys/", []string{"internal/platform/vfs", "internal/platform/vfs/inode", "internal/platform/socket", "internal/platform/sysmon", "internal/listener", "internal/rpc", "internal/cli"}},
	{"testing", []string{"chroniktest", "internal/testutil/wait", "internal/testutil/testcluster", "internal/security/certs/certstest"}},
}

// osFiles are the calls of package os that touch files; they belong to vfs.
var osFiles = []string{
	"Open", "OpenFile", "Create", "CreateTemp", "Mkdir", "MkdirAll", "MkdirTemp", "Remove", "RemoveAll", "Rename",
	"ReadFile", "WriteFile", "ReadDir", "Stat", "Lstat", "Truncate", "Chmod", "Link", "Symlink", "DirFS",
}

// osAllowed may call them: vfs itself, the command line and the configuration, which read what a person names.
var osAllowed = []string{
	"internal/platform/vfs", "internal/cli/admin", "internal/cli/cert", "internal/cli/mirror", "internal/cli/records", "internal/cli/demo", "internal/client/properties", "internal/config", "cmd/", "internal/testutil/testcluster",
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
	root, err := filepath.Abs(top)
	if err != nil {
		return nil, err
	}
	var all []source
	for _, dir := range []string{"chroniktest", "cmd", "internal", "proto"} {
		err := filepath.WalkDir(filepath.Join(root, dir), func(p string, d fs.DirEntry, err error) error {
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
			rel, err := filepath.Rel(root, p)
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

func TestProductImportsNoTestPackage(t *testing.T) {
	for _, s := range sources(t) {
		for _, imp := range s.ast.Imports {
			path, _ := strconv.Unquote(imp.Path.Value)
			if to := strings.TrimPrefix(path, module); slices.Contains(testOnly, to) && !slices.Contains(testOnly, s.pkg) {
				t.Errorf("%s: product code imports %s, which is for tests", s.name, to)
			}
		}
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

// A change of a counter, a map or a slice is easy to overlook in the first clause of an if statement.
func TestIfStatementsHideNoUpdates(t *testing.T) {
	for _, s := range sources(t) {
		ast.Inspect(s.ast, func(n ast.Node) bool {
			if statement, ok := n.(*ast.IfStmt); ok && isUpdate(statement.Init) {
				t.Errorf("%s: move the first clause of this if statement to a separate line", s.fset.Position(n.Pos()))
			}
			return true
		})
	}
}

func isUpdate(statement ast.Stmt) bool {
	switch s := statement.(type) {
	case *ast.IncDecStmt:
		return true
	case *ast.AssignStmt:
		_, element := s.Lhs[len(s.Lhs)-1].(*ast.IndexExpr)
		return element || s.Tok != token.ASSIGN && s.Tok != token.DEFINE
	}
	return false
}
