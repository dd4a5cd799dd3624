//go:build chaos

package chaos

import (
	"context"
	"math/rand/v2"
	"net"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/chronik-stream/chronik/internal/metadata"
	"github.com/chronik-stream/chronik/internal/objectstore/storetest"
	"github.com/chronik-stream/chronik/internal/testutil/wait"
	"github.com/chronik-stream/chronik/test/harness/fakes3"
	"github.com/chronik-stream/chronik/test/harness/history"
	"github.com/chronik-stream/chronik/test/harness/proctest/hosts"
)

// serveStore serves an S3 bucket on the clients' host of the isolated network, and adds it to the settings.
func serveStore(t *testing.T, settings map[string]string) *history.Store {
	listener, err := net.Listen("tcp", ":0") // the host gets its address with the first cluster
	if err != nil {
		t.Fatal(err)
	}
	store := history.NewStore()
	server := fakes3.Serve(listener, fakes3.Store(store))
	t.Cleanup(func() {
		store.Heal()
		server.Close()
	})
	_, port, _ := net.SplitHostPort(listener.Addr().String())
	server.Endpoint = "http://" + net.JoinHostPort(new(hosts.Network).Addr(hosts.Clients), port)
	history.WithTierProperties(settings, fakes3.URL)
	for _, setting := range server.Settings() {
		name, value, _ := strings.Cut(setting, "=")
		settings[name] = value
	}
	return store
}

// disturbStore alternates between a fault and a healthy store until ctx ends.
func disturbStore(ctx context.Context, store *history.Store, rng *rand.Rand, events *timeline) {
	pause := func() {
		select {
		case <-ctx.Done():
		case <-time.After(time.Duration(500+rng.IntN(10_000)) * time.Millisecond):
		}
	}
	for n := 0; ctx.Err() == nil; n++ {
		name, rule := history.DrawFault(rng, n)
		events.add("%s", name)
		heal := store.Inject(rule)
		pause()
		heal()
		events.add("the store is healthy")
		pause()
	}
}

// swept waits until deleted topics have no objects.
func (m *machines) swept(t *testing.T, store *history.Store, events *timeline) {
	k := m.client(nil)
	defer k.Close()
	var deleted int
	wait.For(t, "the sweep of deleted topics", func() error {
		topics, err := kadm.NewClient(k).ListTopics(t.Context())
		if err != nil {
			return err
		}
		exists := map[metadata.ID]bool{}
		for _, topic := range topics {
			exists[topic.ID] = true
		}
		deleted, err = store.Swept(t.Context(), func(id metadata.ID) bool { return exists[id] })
		return err
	})
	events.add("the store had %d PUTs, %d GETs and %d DELETEs; %d deleted topics were swept",
		store.Count(storetest.Put), store.Count(storetest.Get), store.Count(storetest.Delete), deleted)
	if deleted == 0 {
		t.Error("no deleted topic had objects: this seed shows nothing about sweeps")
	}
}
