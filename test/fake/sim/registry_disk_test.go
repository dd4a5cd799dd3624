package sim

import (
	"math/rand/v2"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/chronik-stream/chronik/internal/testutil/testcluster"
)

func TestTheRegistryReportsAFullDiskAndKeepsServing(t *testing.T) {
	testcluster.Run(t, func(t *testing.T) {
		c := testcluster.New(t, testcluster.Options{
			Nodes: 1, Rand: rand.New(rand.NewPCG(1, 1)), Flush: time.Millisecond, RaftWrite: time.Millisecond, Capacity: 10 << 20,
			Properties: map[string]string{"registry.listeners": testcluster.RegistryListener},
		})
		defer c.Close()
		c.Start()
		awaitAll(t, c, "the start")
		r, n := registryNodes{c, t}, c.Nodes[0]
		r.want(n, registerFixed("a", "first"), `"id":1,`)
		k := clientWithoutRetries(c)
		defer k.Close()
		admin := kadm.NewClient(k)
		if _, err := admin.CreateTopic(t.Context(), 1, 1, nil, "big"); err != nil {
			t.Fatal(err)
		}
		fill(t, k, "big")
		response := "200 "
		for i := 0; i < 15 && strings.HasPrefix(response, "200 "); i++ { // the registry may use 256 KiB of the reserve
			response = r.send(n, registerFixed(strconv.Itoa(i), strconv.Itoa(i)+strings.Repeat("x", 20_000)))
		}
		if !strings.Contains(response, "unavailable: the disk of node 1 is full;") {
			t.Errorf("a registration on a full disk: %.300s", response)
		}
		r.want(n, "DELETE /subjects/a", "unavailable: the disk of node 1 is full;")
		began := time.Now()
		r.want(n, registerFixed("a", "first"), `"id":1,`)
		r.want(n, "GET /schemas/ids/1", "first")
		if took := time.Since(began); took > 100*time.Millisecond {
			t.Errorf("reads took %v after a rejected write", took)
		}
		if _, err := admin.DeleteTopic(t.Context(), "big"); err != nil {
			t.Fatal(err)
		}
		r.want(n, registerFixed("b", "second"), "200 ")
	})
}
