package serde

import (
	"encoding/json"
	"fmt"
	"net/http"
	"net/http/httptest"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/chronik-stream/chronik/internal/client/subjects"
	"github.com/chronik-stream/chronik/internal/schema"
)

func TestReferencesAreRequestedConcurrentlyAndOnce(t *testing.T) {
	var requests atomic.Int32
	all := make(chan struct{})
	arrive := sync.OnceFunc(func() { close(all) })
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if requests.Add(1) == subjects.Parallelism {
			arrive()
		}
		select {
		case <-all:
		case <-r.Context().Done():
		}
		_ = json.NewEncoder(w).Encode(map[string]any{"id": 1, "version": 1, "schema": `"int"`})
	}))
	t.Cleanup(server.Close)
	client, err := subjects.New(server.URL, subjects.Access{Timeout: lookupTimeout})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(client.Close)

	var v subjects.Version
	for i := range 2 * subjects.Parallelism {
		v.References = append(v.References, schema.Reference{Name: fmt.Sprint("T", i), Subject: fmt.Sprint("s", i/2), Version: 1})
	}
	used, _, err := dependencies(t.Context(), client, v)
	if err != nil || len(used) != len(v.References) || requests.Load() != subjects.Parallelism {
		t.Errorf("got %d schemas and %v after %d requests", len(used), err, requests.Load())
	}
}
