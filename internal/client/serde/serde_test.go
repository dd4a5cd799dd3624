package serde

import (
	"encoding/binary"
	"encoding/json"
	"errors"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/sr"
	"github.com/twmb/franz-go/pkg/sr/srfake"

	"github.com/chronik-stream/chronik/internal/client/subjects"
	"github.com/chronik-stream/chronik/internal/schema"
)

const (
	cityAvro  = `{"type":"record","name":"City","fields":[{"name":"name","type":["null","string"]}]}`
	cityProto = `syntax = "proto3"; package geo; import "google/protobuf/duration.proto";
		message City { string name = 1; google.protobuf.Duration zone = 2 [deprecated = true]; }`
	tripProto = `syntax = "proto3"; package geo; import "geo/city.proto"; import "google/protobuf/duration.proto";
		message Wait { google.protobuf.Duration time = 7; } message Trip { message Leg { City to_city = 1; } }`
	leg, legJSON = "\x0a\x06\x0a\x04Lima", `{"to_city":{"name":"Lima"}}`
)

func framed(id uint32, payload string) string {
	return string(binary.BigEndian.AppendUint32([]byte{0}, id)) + payload
}

// expect checks the decoded JSON, or a part of the error.
func expect(t *testing.T, d *Decoder, value, want string) {
	t.Helper()
	p := d.Value(t.Context(), &kgo.Record{Value: []byte(value)})
	if p.Err == nil && string(p.Data) != want || p.Err != nil && (!strings.Contains(p.Err.Error(), want) || string(p.Data) != value) {
		t.Errorf("%q: got %q, %v; want %s", value, p.Data, p.Err, want)
	}
}

func withRegistry(t *testing.T, address string) *Decoder {
	t.Helper()
	client, err := subjects.New(address, subjects.Access{})
	if err != nil {
		t.Fatal(err)
	}
	return &Decoder{Registry: NewRegistry(client)}
}

func TestRegistrySchemas(t *testing.T) {
	registry := srfake.New()
	defer registry.Close()
	for i, s := range []sr.Schema{
		{Schema: cityAvro},
		{Schema: `{"type":"array","items":"City"}`, References: []sr.SchemaReference{{Name: "City", Subject: "1", Version: 1}}},
		{Type: sr.TypeProtobuf, Schema: cityProto},
		{Type: sr.TypeProtobuf, Schema: tripProto, References: []sr.SchemaReference{{Name: "geo/city.proto", Subject: "3", Version: 1}}},
	} {
		registry.SeedSchema(strconv.Itoa(i+1), 1, i+1, s)
	}
	d := withRegistry(t, registry.URL())
	expect(t, d, framed(2, "\x02\x02\x08Lima\x00"), `[{"name":"Lima"}]`)
	expect(t, d, framed(2, "\xfe\xff\xff\xff\x7f"), "does not match schema 2")
	expect(t, d, framed(2, "\x00more"), "4 bytes left over")
	expect(t, d, framed(4, "\x04\x02\x00"+leg), legJSON)
	expect(t, d, framed(4, "\x00"+leg), "no field belongs to geo.Wait")
	expect(t, d, framed(4, "\x02\x0a"), "no message at index [5]")
	expect(t, d, framed(4, ""), "does not match schema 4")
	expect(t, d, framed(9, ""), "HTTP 404")
	expect(t, d, framed(0, "\x00\x00\x07"), framed(0, "\x00\x00\x07"))
}

func TestTheSubjectSelectsAmongNamedContexts(t *testing.T) {
	list := subjects.Schema{Text: `{"type":"array","items":"E"}`, References: []subjects.Reference{{Name: "E", Subject: "e", Version: 1}}}
	enum := func(symbol string) subjects.Version {
		return subjects.Version{Schema: subjects.Schema{Text: `{"type":"enum","name":"E","symbols":["` + symbol + `"]}`}}
	}
	responses := map[string]subjects.Version{ // by path and subject
		"/schemas/ids/1 ":              {Subject: "us-value", Schema: list},
		"/schemas/ids/1 us-value":      {Subject: "us-value", Schema: list},
		"/schemas/ids/1 eu-value":      {Subject: ":.eu:eu-value", Schema: list},
		"/subjects/e/versions/1 ":      enum("USD"),
		"/subjects/:.eu:e/versions/1 ": enum("EUR"),
	}
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		response, found := responses[r.URL.Path+" "+r.URL.Query().Get("subject")]
		if !found {
			w.WriteHeader(http.StatusForbidden)
		}
		_ = json.NewEncoder(w).Encode(response)
	}))
	defer server.Close()
	d := withRegistry(t, server.URL)
	for topic, want := range map[string]string{"us": `["USD"]`, "eu": `["EUR"]`, "denied": `["USD"]`} {
		p := d.Value(t.Context(), &kgo.Record{Topic: topic, Value: []byte(framed(1, "\x02\x00\x00"))})
		if string(p.Data) != want {
			t.Errorf("topic %s: got %q, %v; want %s", topic, p.Data, p.Err, want)
		}
	}
}

func TestTheCacheCountsTheTextsOfReferences(t *testing.T) {
	const fitting = 8
	registry := srfake.New()
	defer registry.Close()
	doc := strings.Repeat("a", maxTextBytes/fitting-1000)
	registry.SeedSchema("large", 1, 100, sr.Schema{Schema: `{"type":"enum","name":"Large","symbols":["A"],"doc":"` + doc + `"}`})
	d := withRegistry(t, registry.URL())
	for id := 1; id <= 2*fitting; id++ {
		registry.SeedSchema(strconv.Itoa(id), 1, id, sr.Schema{
			Schema:     `{"type":"record","name":"R` + strconv.Itoa(id) + `","fields":[{"name":"f","type":"Large"}]}`,
			References: []sr.SchemaReference{{Name: "Large", Subject: "large", Version: 1}},
		})
		expect(t, d, framed(uint32(id), "\x00"), `{"f":"A"}`)
		if got, want := len(d.Registry.schemas), min(id, fitting); got != want {
			t.Fatalf("after %d schemas, the cache has %d; want %d", id, got, want)
		}
	}
}

func TestFailedLookupsAreBoundedAndHideThePassword(t *testing.T) {
	var lookups atomic.Int32
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if _, password, _ := r.BasicAuth(); password == "s3cret" {
			lookups.Add(1)
		}
		http.NotFound(w, r)
	}))
	defer server.Close()
	address := strings.Replace(server.URL, "//", "//user:s3cret@", 1)
	d := withRegistry(t, address)
	d.Registry.minPause = time.Hour
	for id := range uint32(4 * maxFailures) {
		expect(t, d, framed(1+id/2, ""), "registry")
	}
	if n := lookups.Load(); n != maxFailures {
		t.Errorf("%d lookups, want %d", n, maxFailures)
	}
	server.Close()
	if _, err := withRegistry(t, address).Registry.schema(t.Context(), schema.Key{ID: 1}, origin{}); err == nil || strings.Contains(err.Error(), "s3cret") {
		t.Errorf("got %v", err)
	}
}

func TestPlainHTTPToATLSPortGetsARemedy(t *testing.T) {
	server := httptest.NewTLSServer(http.NotFoundHandler())
	defer server.Close()
	expect(t, withRegistry(t, "http://"+server.Listener.Addr().String()), framed(1, ""), "start its URL with https://")
}

func TestAReaderWaitsOncePerOutage(t *testing.T) {
	t.Run("registry", func(t *testing.T) {
		waitOncePerOutage(t, http.StatusServiceUnavailable, `{"error_code":50003,"message":"no leader"}`, "no leader")
	})
	t.Run("gateway", func(t *testing.T) { waitOncePerOutage(t, http.StatusNotFound, "no route", "HTTP 404") })
}

func waitOncePerOutage(t *testing.T, status int, rejection, failure string) {
	var rejections atomic.Int32 // the number of requests that will still fail
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		body := `{"schema":"\"int\""}`
		if rejections.Add(-1) >= 0 {
			w.WriteHeader(status)
			body = rejection
		}
		_, _ = w.Write([]byte(body))
	}))
	defer server.Close()
	d := withRegistry(t, server.URL)
	if status == http.StatusNotFound { // until the registry has responded, that status means a wrong URL
		expect(t, d, framed(100, "\x53"), "-42")
	}
	for i, step := range []struct {
		patience   time.Duration
		rejections int32
		want       string
	}{
		{time.Hour, 2, "-42"},
		{time.Millisecond, 1000, failure},
		{time.Hour, 1, failure}, // the same outage
		{time.Hour, 0, "-42"},
		{time.Hour, 2, "-42"},
	} {
		d.Registry.WaitFor(step.patience)
		rejections.Store(step.rejections)
		expect(t, d, framed(uint32(1+i), "\x53"), step.want)
	}
}

func TestFailedLookupsAreRepeatedAfterAPause(t *testing.T) {
	for _, failure := range []int32{http.StatusNotFound, http.StatusBadGateway} {
		var status, lookups atomic.Int32
		server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
			lookups.Add(1)
			w.WriteHeader(int(status.Load()))
			_, _ = w.Write([]byte(`{"schema":"\"int\""}`))
		}))
		t.Cleanup(server.Close)
		d := withRegistry(t, server.URL)
		d.Registry.minPause = time.Hour
		for i, step := range []struct {
			status, lookups int32
			want            string
		}{{failure, 3, "HTTP"}, {failure, 1, "HTTP"}, {http.StatusOK, 3, "-42"}} {
			status.Store(step.status)
			for id := range uint32(6) {
				expect(t, d, framed(1+id%3, "\x53"), step.want)
			}
			if n := lookups.Swap(0); n != step.lookups {
				t.Errorf("status %d, step %d: %d lookups, want %d", failure, i, n, step.lookups)
			}
			d.Registry.recheckAt = time.Time{}
			clear(d.Registry.turns)
		}
	}
}

func TestAMissingIDDoesNotTakeEveryRecheck(t *testing.T) {
	var available atomic.Bool
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		switch {
		case !available.Load():
			w.WriteHeader(http.StatusBadGateway)
		case strings.HasSuffix(r.URL.Path, "/1"):
			w.WriteHeader(http.StatusNotFound)
		}
		_, _ = w.Write([]byte(`{"schema":"\"int\""}`))
	}))
	defer server.Close()
	d := withRegistry(t, server.URL)
	d.Registry.minPause = time.Hour
	for _, want := range []string{"HTTP", "HTTP", "-42"} {
		expect(t, d, framed(1, "\x53"), "HTTP")
		expect(t, d, framed(2, "\x53"), want)
		available.Store(true)
		d.Registry.recheckAt = time.Time{}
	}
}

func TestLocalSchemas(t *testing.T) {
	dir := filepath.Join(t.TempDir(), "geo")
	for name, content := range map[string]string{
		"loop.proto": `import "loop.proto";`, "City.AVSC": "\uFEFF" + cityAvro + "\r\n", "city.proto": cityProto, "trip.proto": "\uFEFF" + tripProto,
	} {
		if err := errors.Join(os.MkdirAll(dir, 0o700), os.WriteFile(filepath.Join(dir, name), []byte(content), 0o600)); err != nil {
			t.Fatal(err)
		}
	}
	for _, c := range []struct{ file, value, want string }{
		{"City.AVSC", "\x00", `{"name":null}`},
		{"City.AVSC", framed(5, "\x02\x08Lima"), `{"name":"Lima"}`},
		{"trip.proto", "\x3a\x02\x08\x05", `{"time":"5s"}`},
		{"trip.proto", framed(5, "\x04\x02\x00"+leg), legJSON},
		{"trip.proto#Trip.Leg", leg, legJSON},
		{"trip.proto#geo.Trip.Leg", leg, legJSON},
		{"loop.proto", "", "the imports form a cycle"},
		{"trip.proto#Missing", "", "the schema has no message Missing"},
	} {
		if s, err := Load(t.Context(), filepath.Join(dir, c.file)); err == nil {
			expect(t, &Decoder{Values: map[string]*Schema{"": s}}, c.value, c.want)
		} else if !strings.HasSuffix(err.Error(), c.want) {
			t.Errorf("%s: %v", c.file, err)
		}
	}
}

func TestAPrefixThatAlsoFitsALocalSchemaIsReported(t *testing.T) {
	s := &Schema{Source: `{"type":"record","name":"R","fields":[{"name":"a","type":"int"},{"name":"b","type":"int"},
		{"name":"c","type":"int"},{"name":"d","type":"int"},{"name":"s","type":"string"}]}`}
	if err := s.compileAvro(nil); err != nil {
		t.Fatal(err)
	}
	d := &Decoder{Values: map[string]*Schema{"": s}}
	p := d.Value(t.Context(), kgo.StringRecord(framed(12, "\x02\x04\x06\x08\x02x")))
	if string(p.Data) != `{"a":1,"b":2,"c":3,"d":4,"s":"x"}` || p.Warning == nil {
		t.Errorf("got %s, %v", p.Data, p.Warning)
	}
	expect(t, d, "\x00\x00\x00\x00\x02x", `{"a":0,"b":0,"c":0,"d":0,"s":"x"}`)
}
