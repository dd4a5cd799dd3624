package telemetry

import (
	"errors"
	"log/slog"
	"slices"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/prometheus/client_golang/prometheus"

	"github.com/chronik-stream/chronik/internal/metadata"
	"github.com/chronik-stream/chronik/internal/record"
	"github.com/chronik-stream/chronik/internal/testutil/alloctest"
)

var (
	billing  = Client{ID: "billing", Principal: "User:app", SoftwareName: "kgo", SoftwareVersion: "1.2", Addr: "[::1]:4000"}
	instance = metadata.ID{0: 4}
	epoch    = time.Unix(1, 0)
)

type configs = map[string]string

func newReceiver(export func([]byte), subscriptions ...configs) *Receiver {
	r := NewReceiver(Options{NodeID: 7, MaxBytes: 1 << 20, Export: export, Logger: slog.New(slog.DiscardHandler), Registerer: prometheus.NewRegistry()})
	var resources []*metadata.Resource
	for _, s := range subscriptions {
		resources = append(resources, &metadata.Resource{Type: metadata.ResourceClientMetrics, Configs: s})
	}
	r.load(resources)
	return r
}

// push subscribes on one connection and pushes on another.
func push(r *Receiver, codec record.Codec, metrics []byte) error {
	s, err := r.Open().Subscribe(billing, instance, epoch)
	return errors.Join(err, r.Open().Push(billing, Push{Instance: instance, Subscription: s.ID, Codec: codec, Metrics: metrics}, epoch))
}

func TestMatchingSubscriptionsAreMerged(t *testing.T) {
	for name, tc := range map[string]struct {
		subscriptions []configs
		metrics       []string
		interval      time.Duration
	}{
		"none":               {nil, nil, maxInterval},
		"union":              {[]configs{{"metrics": "b, a", "interval.ms": "1000"}, {"metrics": "c,a"}}, []string{"a", "b", "c"}, time.Second},
		"wildcard":           {[]configs{{"metrics": "a"}, {"metrics": "*"}}, []string{"*"}, maxInterval},
		"long interval":      {[]configs{{"interval.ms": "600000"}}, nil, maxInterval},
		"partial match":      {[]configs{{"metrics": "a", "match": "client_id=bill", "interval.ms": "100"}}, nil, maxInterval},
		"longer alternative": {[]configs{{"metrics": "a", "match": "client_id = bill|billing"}}, []string{"a"}, maxInterval},
		"one pattern fails":  {[]configs{{"metrics": "a", "match": "client_id=.*,client_source_port=1"}}, nil, maxInterval},
		"invalid":            {[]configs{{"metrics": "a", "match": "client_id=("}, {"metrics": "b"}}, []string{"b"}, maxInterval},
	} {
		s, err := newReceiver(nil, tc.subscriptions...).Open().Subscribe(billing, instance, epoch)
		if err != nil || !slices.Equal(s.Metrics, tc.metrics) || s.Interval != tc.interval {
			t.Errorf("%s: %q every %v, error %v; want %q every %v", name, s.Metrics, s.Interval, err, tc.metrics, tc.interval)
		}
	}
}

func TestPushIsLabeled(t *testing.T) {
	var got []byte
	err := push(newReceiver(func(b []byte) { got = b }, configs{"metrics": "*"}), record.None, metricsData("scope", nil))
	want := [][]string{{
		"client_id=billing", "client_instance_id=BAAAAAAAAAAAAAAAAAAAAA", "client_software_name=kgo", "client_software_version=1.2",
		"client_source_address=::1", "client_source_port=4000", "node_id=7", "principal=User:app",
		"service.instance.id=BAAAAAAAAAAAAAAAAAAAAA", "service.name=billing", "scope",
	}}
	if diff := cmp.Diff(want, outline(t, got)); diff != "" || err != nil {
		t.Errorf("error %v, resources (-want +got):\n%s", err, diff)
	}
}

func TestUnsolicitedPushIsNotExported(t *testing.T) {
	r := newReceiver(func([]byte) { t.Error("exported") }, configs{"metrics": "*", "match": "client_id=other"})
	if err := push(r, record.None, metricsData("scope", nil)); err != nil {
		t.Error(err)
	}
}

func TestCompressionBombIsNotUnpacked(t *testing.T) {
	r := newReceiver(func([]byte) { t.Error("exported") }, configs{"metrics": "*"})
	valid := metricsData(string(make([]byte, 16<<20)), nil)
	for codec := record.Gzip; codec <= record.Zstd; codec++ {
		bomb, err := record.AppendCompressed(nil, codec, valid)
		if err != nil {
			t.Fatal(err)
		}
		allocated := alloctest.Bytes(func() { err = push(r, codec, bomb) })
		if !errors.Is(err, record.ErrLimit) || allocated > 6<<20 {
			t.Errorf("%s: error %v after allocating %d bytes", codec, err, allocated)
		}
	}
}

func FuzzPush(f *testing.F) {
	for codec := record.None; codec <= record.Zstd; codec++ {
		compressed, _ := record.AppendCompressed(nil, codec, metricsData("scope", configs{"rack": "a"}))
		f.Add(int8(codec), compressed)
	}
	f.Fuzz(func(t *testing.T, codec int8, metrics []byte) {
		exported := 0
		err := push(newReceiver(func(b []byte) { exported = len(outline(t, b)) }, configs{"metrics": "*"}), record.Codec(codec), metrics)
		if err != nil && exported > 0 || exported > maxResources {
			t.Errorf("exported %d resources, error %v", exported, err)
		}
	})
}
