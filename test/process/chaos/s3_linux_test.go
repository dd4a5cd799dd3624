//go:build chaos

package chaos

import (
	"bytes"
	"encoding/xml"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httputil"
	"strings"
	"time"

	"github.com/chronik-stream/chronik/internal/objectstore"
)

const bucket = "chaos"

// s3Handler serves the four S3 requests that nodes send. It verifies neither signatures nor checksums: the store
// suite covers those on real servers.
func s3Handler(store objectstore.Store) http.Handler {
	mux := http.NewServeMux()
	handle := func(pattern string, serve func(w http.ResponseWriter, r *http.Request, key string) error) {
		mux.HandleFunc(pattern, func(w http.ResponseWriter, r *http.Request) {
			switch err := serve(w, r, r.PathValue("key")); {
			case errors.Is(err, objectstore.ErrNotFound):
				http.Error(w, "<Error><Code>NoSuchKey</Code></Error>", http.StatusNotFound)
			case err != nil:
				http.Error(w, "<Error><Code>InternalError</Code></Error>", http.StatusInternalServerError)
			}
		})
	}
	const object = " /" + bucket + "/{key...}"
	handle("PUT"+object, func(_ http.ResponseWriter, r *http.Request, key string) error {
		var body io.Reader = r.Body
		if strings.HasPrefix(r.Header.Get("X-Amz-Content-Sha256"), "STREAMING-") {
			body = httputil.NewChunkedReader(body)
		}
		p, err := io.ReadAll(body)
		if err != nil {
			return err
		}
		return objectstore.PutBytes(r.Context(), store, key, p)
	})
	handle("GET"+object, func(w http.ResponseWriter, r *http.Request, key string) error {
		p, err := objectstore.ReadAll(r.Context(), store, key, 1<<30)
		if err == nil {
			w.Header().Set("ETag", fmt.Sprintf("%q", key))
			http.ServeContent(w, r, "", time.Now(), bytes.NewReader(p))
		}
		return err
	})
	handle("DELETE"+object, func(w http.ResponseWriter, r *http.Request, key string) error {
		err := store.Delete(r.Context(), key)
		if err == nil {
			w.WriteHeader(http.StatusNoContent)
		}
		return err
	})
	handle("GET /"+bucket+"/{$}", func(w http.ResponseWriter, r *http.Request, _ string) error {
		type ListBucketResult struct{ Contents []objectstore.Info }
		var result ListBucketResult
		for info, err := range store.List(r.Context(), r.FormValue("prefix")) {
			if err != nil {
				return err
			}
			result.Contents = append(result.Contents, info)
		}
		return xml.NewEncoder(w).Encode(result)
	})
	return mux
}
