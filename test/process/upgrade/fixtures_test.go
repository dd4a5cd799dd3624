package upgrade

import (
	"archive/tar"
	"bytes"
	"compress/gzip"
	"errors"
	"flag"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"
)

// go test -tags invariant,synctests ./test/process/upgrade -run TestEarlier/VERSION -update
var update = flag.Bool("update", false, "regenerate the fixtures with the binary of their release")

// timeMark starts the first line of a saved view.
const timeMark = "at "

// savedView is what the clients of a release saw, and when.
type savedView struct {
	at    time.Time
	lines []string
}

func saveView(t *testing.T, path string, lines []string) {
	t.Helper()
	text := timeMark + time.Now().UTC().Format(time.RFC3339Nano) + "\n" + strings.Join(lines, "\n") + "\n"
	writeFile(t, path, []byte(text))
}

func loadView(t *testing.T, path string) savedView {
	t.Helper()
	text, err := os.ReadFile(path)
	must(t, err)
	lines := strings.Split(strings.TrimSpace(string(text)), "\n")
	at, err := time.Parse(time.RFC3339, strings.TrimPrefix(lines[0], timeMark))
	must(t, err)
	return savedView{at, lines[1:]}
}

// notPacked matches the log and the process ID of a node, and the megabytes of zeros in its reserve.
var notPacked = regexp.MustCompile(`(^|/)(node-\d+\.log|\.pid|reserve)$`)

// pack archives the files under dir. It keeps hard links, through which an imported log shares its segments with
// Kafka's originals.
func pack(t *testing.T, dir, archive string) {
	t.Helper()
	var packed bytes.Buffer
	compressor, err := gzip.NewWriterLevel(&packed, gzip.BestCompression)
	must(t, err)
	w := tar.NewWriter(compressor)
	written := map[string]fs.FileInfo{}
	for _, name := range listFiles(t, dir) {
		if notPacked.MatchString(name) {
			continue
		}
		info, err := os.Stat(filepath.Join(dir, name))
		must(t, err)
		if target := sameFile(written, info); target != "" {
			must(t, w.WriteHeader(&tar.Header{Name: name, Typeflag: tar.TypeLink, Linkname: target}))
			continue
		}
		written[name] = info
		must(t, w.WriteHeader(&tar.Header{Name: name, Mode: 0o600, Size: info.Size()}))
		_, err = w.Write(readFile(t, dir, name))
		must(t, err)
	}
	must(t, errors.Join(w.Close(), compressor.Close()))
	writeFile(t, archive, packed.Bytes())
}

// sameFile returns the name under which files has a file, or "".
func sameFile(files map[string]fs.FileInfo, file fs.FileInfo) string {
	for name, other := range files {
		if os.SameFile(file, other) {
			return name
		}
	}
	return ""
}

// unpack extracts an archive into a temporary directory, which it returns.
func unpack(t *testing.T, archive string) string {
	t.Helper()
	dir := t.TempDir()
	decompressed, err := gzip.NewReader(bytes.NewReader(readFile(t, archive)))
	must(t, err)
	r := tar.NewReader(decompressed)
	for {
		header, err := r.Next()
		if errors.Is(err, io.EOF) {
			return dir
		}
		must(t, err)
		path := filepath.Join(dir, header.Name)
		if header.Typeflag == tar.TypeLink {
			must(t, os.MkdirAll(filepath.Dir(path), 0o755))
			must(t, os.Link(filepath.Join(dir, header.Linkname), path))
			continue
		}
		content, err := io.ReadAll(r)
		must(t, err)
		writeFile(t, path, content)
	}
}

// listFiles returns the relative names of all files under dir, with slashes and in lexical order.
func listFiles(t *testing.T, dir string) (names []string) {
	t.Helper()
	must(t, fs.WalkDir(os.DirFS(dir), ".", func(name string, entry fs.DirEntry, err error) error {
		if err == nil && !entry.IsDir() {
			names = append(names, name)
		}
		return err
	}))
	return names
}

func readFile(t *testing.T, path ...string) []byte {
	t.Helper()
	content, err := os.ReadFile(filepath.Join(path...))
	must(t, err)
	return content
}

func writeFile(t *testing.T, path string, content []byte) {
	t.Helper()
	must(t, os.MkdirAll(filepath.Dir(path), 0o755))
	must(t, os.WriteFile(path, content, 0o644))
}
