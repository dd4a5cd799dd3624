package purge

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/chronik-stream/chronik/internal/backup/point"
	"github.com/chronik-stream/chronik/internal/metadata"
	"github.com/chronik-stream/chronik/internal/objectstore"
	"github.com/chronik-stream/chronik/internal/objectstore/storetest"
	"github.com/chronik-stream/chronik/internal/tier"
	"github.com/chronik-stream/chronik/internal/tier/manifest"
)

const (
	hour = int64(time.Hour / time.Millisecond)
	now  = 1000 * hour
)

var deadPoint = metadata.BackupPoint{Cluster: "dead", ID: 1, Time: now - 48*hour, Nonce: 1}

func ownerKey(cluster string, sequence int) string {
	return fmt.Sprintf("%s/owner/%020d-%016x", cluster, sequence, 1)
}

// storeWith returns a store with a cluster that stopped two days ago, and further objects.
func storeWith(t *testing.T, objects map[string]string) *storetest.Faults {
	store := storetest.NewFaults(storetest.NewMem())
	tiered := manifest.Partition{}.Key(metadata.ObjectName{Cluster: "dead"}, manifest.KindData)
	for _, set := range []map[string]string{{
		point.ClusterKey("dead"): "", point.RootKey(deadPoint): "", point.IndexOf(deadPoint).Key("dead", point.KindIndex): "",
		tiered: "records", ownerKey("dead", 1): fmt.Sprintf(`{"time":%d}`, deadPoint.Time),
	}, objects} {
		for key, content := range set {
			if err := objectstore.PutBytes(t.Context(), store, key, []byte(content)); err != nil {
				t.Fatal(err)
			}
		}
	}
	return store
}

func plan(t *testing.T, store objectstore.Store, o Options) *Plan {
	t.Helper()
	o.Store, o.Cluster, o.Caller, o.Now = store, "dead", "caller", now
	p, err := New(t.Context(), o)
	if err != nil {
		t.Fatal(err)
	}
	return p
}

func keysOf(t *testing.T, store objectstore.Store) (keys []string) {
	t.Helper()
	for info, err := range store.List(t.Context(), "") {
		if err != nil {
			t.Fatal(err)
		}
		keys = append(keys, info.Key)
	}
	return slices.Sorted(slices.Values(keys))
}

func TestObstacles(t *testing.T) {
	recent := deadPoint
	recent.ID, recent.Time = 2, now-hour
	borrows := func(age int64) string { return fmt.Sprintf(`{"time":%d,"borrows":true}`, now-age) }
	day := Options{InactiveFor: 24 * time.Hour}
	ignoring := func(reader string) Options {
		return Options{InactiveFor: day.InactiveFor, IgnoredReaders: []string{reader}}
	}
	for name, test := range map[string]struct {
		key, content string
		options      Options
		want         string
	}{
		"a recent point":          {point.RootKey(recent), "", day, "wrote to the store 1h0m0s ago"},
		"running without backups": {ownerKey("dead", 2), fmt.Sprintf(`{"time":%d}`, now-2*hour), day, "wrote to the store 2h0m0s ago"},
		"an owner without a time": {ownerKey("dead", 2), `{}`, day, "does not show when it last ran"},
		"no check of activity":    {point.RootKey(recent), "", Options{}, ""},
		"a kept point":            {point.KeepKey(deadPoint, 1), "", Options{}, "--delete-kept"},
		"a kept point, no root":   {point.KeepKey(recent, 1), "", Options{}, "--delete-kept"},
		"a kept point on request": {point.KeepKey(deadPoint, 1), "", Options{DeleteKept: true}, ""},
		"a reader without points": {ownerKey("reader", 1), borrows(hour), Options{}, "cluster reader was copying"},
		"a stopped reader":        {ownerKey("reader", 1), borrows(900 * hour), day, "cluster reader was copying"},
		"an ignored reader":       {ownerKey("reader", 1), borrows(900 * hour), ignoring("reader"), ""},
		"an ignored corrupt one":  {ownerKey("reader", 1), "{", ignoring("reader"), ""},
		"an ignored recent one":   {ownerKey("reader", 1), borrows(hour), ignoring("reader"), "may still be running"},
		"another ignored reader":  {ownerKey("reader", 1), borrows(900 * hour), ignoring("other"), "--ignore-reader reader"},
		"the caller's old state":  {ownerKey("caller", 1), borrows(hour), day, ""},
	} {
		got := plan(t, storeWith(t, map[string]string{test.key: test.content}), test.options).Obstacles
		if len(got) != min(len(test.want), 1) || !strings.Contains(strings.Join(got, ""), test.want) {
			t.Errorf("%s: the obstacles are %q, want %q", name, got, test.want)
		}
	}
}

func TestAnInterruptedDeletionContinues(t *testing.T) {
	others := []string{point.ClusterKey("dead2"), "dead/" + ownerKey("nested", 1), ownerKey("dead2", 1)}
	corrupt := manifest.Partition{}.Key(metadata.ObjectName{Cluster: "dead"}, manifest.KindData) + ".corrupt"
	store := storeWith(t, map[string]string{others[0]: "", others[1]: "", others[2]: "{}", corrupt: "", "dead/brokers/1": ""})
	before := keysOf(t, store)
	heal := store.Inject(storetest.Rule{Ops: storetest.Delete, Key: "/points/", Mode: storetest.Fail})
	if err := plan(t, store, Options{}).Execute(t.Context()); err == nil || !slices.Equal(keysOf(t, store), before) {
		t.Fatalf("with a locked root, the error is %v, and %q remain", err, keysOf(t, store))
	}
	heal()
	heal = store.Inject(storetest.Rule{Ops: storetest.Delete, Key: ".data", Mode: storetest.Fail})
	if err := plan(t, store, Options{}).Execute(t.Context()); err == nil {
		t.Fatal("a failed deletion is not reported")
	}
	heal()
	p := plan(t, store, Options{InactiveFor: time.Hour})
	if p.Obstacles != nil || p.Tiered != (Usage{2, int64(len("records"))}) {
		t.Errorf("the second plan is %+v", p)
	}
	if err := p.Execute(t.Context()); err != nil || !slices.Equal(keysOf(t, store), others) {
		t.Errorf("the error is %v, and %q remain; want %q", err, keysOf(t, store), others)
	}
}

// They contain records, and only the cluster's own brokers sweep them.
func TestTheObjectsOfTheZoneRelayAreDeleted(t *testing.T) {
	others := []string{"zone.relay/dead/" + ownerKey("nested", 1), "zone.relay/dead2/00000000000000ff-1"}
	store := storeWith(t, map[string]string{"zone.relay/dead/00000000000000ff-1": "records", others[0]: "", others[1]: ""})
	if err := plan(t, store, Options{}).Execute(t.Context()); err != nil {
		t.Fatal(err)
	}
	if got := keysOf(t, store); !slices.Equal(got, others) {
		t.Errorf("%q remain, want %q", got, others)
	}
}

func TestACorruptOwnerObjectProtectsWhatItsClusterMayRead(t *testing.T) {
	store := storeWith(t, map[string]string{ownerKey("reader", 1): "{"})
	if _, err := New(t.Context(), Options{Store: store, Cluster: "dead", Now: now}); !errors.Is(err, tier.ErrCorruptOwner) {
		t.Errorf("the plan returned %v", err)
	}
	if got := plan(t, storeWith(t, map[string]string{ownerKey("dead", 2): "{"}), Options{}).Obstacles; len(got) > 0 {
		t.Errorf("the cluster's own corrupt object causes the obstacles %q", got)
	}
}

// A restore rebuilds a lost manifest from the data objects.
func TestAPointWithALostManifestStillNeedsTheTieredObjects(t *testing.T) {
	p := metadata.BackupPoint{Cluster: "restored", ID: 1, Time: now, Nonce: 1}
	for lender, obstacles := range map[string]int{"dead": 1, "another": 0} {
		pointer := metadata.TierPointer{Version: 1, End: 10, Bytes: 1, Manifest: metadata.ObjectName{Cluster: lender, Version: 1, Nonce: 1}}
		x := &point.Index{Logs: []*point.Log{{End: 10, Tier: pointer, Borrows: true}}}
		index, _, indexErr := x.Encode(&point.Base{})
		root, rootErr := x.Root(p).Encode()
		if err := errors.Join(indexErr, rootErr); err != nil {
			t.Fatal(err)
		}
		store := storeWith(t, map[string]string{
			point.ClusterKey(p.Cluster): "", point.RootKey(p): string(root), point.IndexOf(p).Key(p.Cluster, point.KindIndex): string(index),
		})
		if got := plan(t, store, Options{}).Obstacles; len(got) != obstacles {
			t.Errorf("with a manifest of cluster %s, the obstacles are %q", lender, got)
		}
	}
}
