//go:build linux

package suites

import (
	"fmt"
	"net/http"
	"strings"
	"testing"

	"github.com/chronik-stream/chronik/test/harness/proctest"
)

// serveContainers does for testdata/docker what docker does with containers, of which each is a node of the cluster: kafka-1 is the first.
func serveContainers(t *testing.T, cl *proctest.Cluster) (api string) {
	t.Helper()
	mux := http.NewServeMux()
	handle := func(pattern string, do func(w http.ResponseWriter, r *http.Request, n *proctest.Node) error) {
		mux.HandleFunc(pattern, func(w http.ResponseWriter, r *http.Request) {
			for _, n := range cl.Nodes {
				if r.PathValue("name") == fmt.Sprintf("kafka-%d", n.ID) {
					if err := do(w, r, n); err != nil {
						http.Error(w, err.Error(), http.StatusInternalServerError)
					}
					return
				}
			}
			http.NotFound(w, r)
		})
	}
	handle("POST /{name}/start", func(_ http.ResponseWriter, _ *http.Request, n *proctest.Node) error { return n.Start() })
	handle("POST /{name}/stop", func(_ http.ResponseWriter, _ *http.Request, n *proctest.Node) error { return n.Stop() })
	handle("GET /{name}/logs", func(w http.ResponseWriter, r *http.Request, n *proctest.Node) error {
		metrics, err := n.Metrics(r.Context())
		if err != nil {
			return err
		}
		fmt.Fprint(w, n.Log())
		for line := range strings.Lines(metrics) { // Kafka logs what it refuses, and ours counts it
			if strings.HasPrefix(line, "chronik_kafka_errors_total") && strings.Contains(line, `code="45"`) {
				fmt.Fprint(w, "OutOfOrderSequenceException: ", line)
			}
		}
		return nil
	})
	return serve(t, "127.0.0.1:0", mux)
}
