package rig

import (
	"encoding/xml"
	"errors"
	"io"
	"io/fs"
	"net/http"
	"net/http/httptest"
	"os"
	"path"
	"strings"
	"sync/atomic"
	"time"
)

// Gateway serves a directory as an S3 bucket on loopback, and can delay each request. A real server would take too
// much of the CPU that it shares with the broker.
type Gateway struct {
	root     *os.Root
	server   *httptest.Server
	closed   chan struct{}
	Delay    atomic.Int64 // a time.Duration
	Requests atomic.Int64 // that have arrived
	Uploaded atomic.Int64 // bytes
}

// StartGateway creates dir and serves it.
func StartGateway(dir string) (*Gateway, error) {
	if err := os.Mkdir(dir, 0o755); err != nil {
		return nil, err
	}
	root, err := os.OpenRoot(dir)
	if err != nil {
		return nil, err
	}
	g := &Gateway{root: root, closed: make(chan struct{})}
	g.server = httptest.NewServer(g)
	return g, nil
}

// Close releases delayed requests and stops the server.
func (g *Gateway) Close() {
	close(g.closed)
	g.server.Close()
	g.root.Close()
}

// Settings returns the properties with which a broker uses the gateway.
func (g *Gateway) Settings() []string {
	return []string{
		"remote.storage.url=s3://bench", "remote.storage.endpoint.url=" + g.server.URL, "remote.storage.region=us-east-1",
		"remote.storage.access.key.id=bench", "remote.storage.secret.key=benchbench",
	}
}

// ServeHTTP implements http.Handler.
func (g *Gateway) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	g.Requests.Add(1)
	select {
	case <-time.After(time.Duration(g.Delay.Load())):
	case <-g.closed:
		return
	}
	var err error
	switch key := strings.TrimPrefix(r.URL.Path, "/bench/"); {
	case key == "":
		err = g.list(w, r.FormValue("prefix"))
	case r.Method == http.MethodPut:
		err = g.put(key, r.Body)
	case r.Method == http.MethodDelete:
		_ = g.root.Remove(key)
		w.WriteHeader(http.StatusNoContent)
	default:
		err = g.get(w, r, key)
	}
	if errors.Is(err, fs.ErrNotExist) {
		http.Error(w, "<Error><Code>NoSuchKey</Code></Error>", http.StatusNotFound)
	} else if err != nil {
		http.Error(w, err.Error(), http.StatusInternalServerError)
	}
}

func (g *Gateway) get(w http.ResponseWriter, r *http.Request, key string) error {
	f, err := g.root.Open(key)
	if err != nil {
		return err
	}
	http.ServeContent(w, r, "", time.Now(), f)
	return f.Close()
}

func (g *Gateway) put(key string, body io.Reader) error {
	if err := g.root.MkdirAll(path.Dir(key), 0o755); err != nil {
		return err
	}
	f, err := g.root.Create(key)
	if err != nil {
		return err
	}
	n, err := io.Copy(f, body)
	g.Uploaded.Add(n)
	return errors.Join(err, f.Close())
}

func (g *Gateway) list(w io.Writer, prefix string) error {
	type entry struct{ Key string }
	var result struct {
		XMLName  xml.Name `xml:"ListBucketResult"`
		Contents []entry
	}
	err := fs.WalkDir(g.root.FS(), ".", func(key string, d fs.DirEntry, err error) error {
		if err == nil && !d.IsDir() && strings.HasPrefix(key, prefix) {
			result.Contents = append(result.Contents, entry{key})
		}
		return err
	})
	if err != nil {
		return err
	}
	return xml.NewEncoder(w).Encode(result)
}
