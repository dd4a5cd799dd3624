// Package fakes3 serves one bucket with the four S3 requests that nodes send. It verifies neither signatures nor
// checksums, which test/process/stores covers on real servers. In return it leaves the CPU to the nodes.
package fakes3

import (
	"encoding/xml"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"net"
	"net/http"
	"net/http/httputil"
	"strings"
	"sync/atomic"
	"time"

	"github.com/chronik-stream/chronik/internal/objectstore"
)

const bucketName = "fake"

// URL is the remote.storage.url of the bucket.
const URL = "s3://" + bucketName

// Server is a running S3 server.
type Server struct {
	Endpoint string // the URL that Settings returns; by default, that of the listener

	Delay    atomic.Int64 // a time.Duration by which each request is delayed
	Requests atomic.Int64 // that have arrived
	Uploaded atomic.Int64 // bytes

	bucket Bucket
	server *http.Server
	closed chan struct{}
}

// Start serves a bucket on a free port of loopback.
func Start(bucket Bucket) (*Server, error) {
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		return nil, err
	}
	return Serve(listener, bucket), nil
}

// Serve serves a bucket on a listener, until Close.
func Serve(listener net.Listener, bucket Bucket) *Server {
	s := &Server{Endpoint: "http://" + listener.Addr().String(), bucket: bucket, closed: make(chan struct{})}
	mux := http.NewServeMux()
	mux.Handle("GET /"+bucketName+"/{$}", s.handler(s.list))
	mux.Handle("GET /"+bucketName+"/{key...}", s.handler(s.get))
	mux.Handle("PUT /"+bucketName+"/{key...}", s.handler(s.put))
	mux.Handle("DELETE /"+bucketName+"/{key...}", s.handler(s.delete))
	s.server = &http.Server{Handler: mux}
	go s.server.Serve(listener)
	return s
}

// Close abandons delayed requests and stops the server.
func (s *Server) Close() {
	s.server.Close()
	close(s.closed)
}

// Settings returns the properties, as NAME=VALUE, with which a node uses the bucket.
func (s *Server) Settings() []string {
	return []string{
		"remote.storage.url=" + URL,
		"remote.storage.endpoint.url=" + s.Endpoint,
		"remote.storage.region=us-east-1",
		"remote.storage.access.key.id=fake",
		"remote.storage.secret.key=not-verified",
	}
}

// handler counts and delays a request, and translates its error.
func (s *Server) handler(serve func(http.ResponseWriter, *http.Request) error) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		s.Requests.Add(1)
		select {
		case <-time.After(time.Duration(s.Delay.Load())):
		case <-s.closed:
			return
		}
		err := serve(w, r)
		switch {
		case errors.Is(err, objectstore.ErrNotFound), errors.Is(err, fs.ErrNotExist):
			http.Error(w, "<Error><Code>NoSuchKey</Code></Error>", http.StatusNotFound)
		case err != nil:
			http.Error(w, "<Error><Code>InternalError</Code></Error>", http.StatusInternalServerError)
		}
	}
}

func (s *Server) put(w http.ResponseWriter, r *http.Request) error {
	var body io.Reader = r.Body
	if strings.HasPrefix(r.Header.Get("X-Amz-Content-Sha256"), "STREAMING-") {
		body = httputil.NewChunkedReader(body)
	}
	size, err := s.bucket.Put(r.Context(), r.PathValue("key"), body)
	s.Uploaded.Add(size)
	w.Header().Set("ETag", fmt.Sprintf("%q", r.PathValue("key")))
	return err
}

func (s *Server) get(w http.ResponseWriter, r *http.Request) error {
	key := r.PathValue("key")
	object, err := s.bucket.Open(r.Context(), key)
	if err != nil {
		return err
	}
	defer object.Close()
	w.Header().Set("ETag", fmt.Sprintf("%q", key))
	http.ServeContent(w, r, "", time.Now(), object)
	return nil
}

func (s *Server) delete(w http.ResponseWriter, r *http.Request) error {
	if err := s.bucket.Delete(r.Context(), r.PathValue("key")); err != nil {
		return err
	}
	w.WriteHeader(http.StatusNoContent)
	return nil
}

func (s *Server) list(w http.ResponseWriter, r *http.Request) error {
	type ListBucketResult struct{ Contents []objectstore.Info }
	objects, err := s.bucket.List(r.Context(), r.FormValue("prefix"))
	if err != nil {
		return err
	}
	return xml.NewEncoder(w).Encode(ListBucketResult{objects})
}
