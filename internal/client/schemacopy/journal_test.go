package schemacopy

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"sync/atomic"
	"testing"

	"github.com/chronik-stream/chronik/internal/client/subjects"
	"github.com/chronik-stream/chronik/internal/schema/schemalog"
)

// interruptEachWrite fails a copy at each of its writes in turn, repeats it, and compares the destination's settings.
func interruptEachWrite(t *testing.T, initial func() *normalizingRegistry, prepare func(*subjects.Client) (*Plan, error), want string) {
	t.Helper()
	for failing, interrupted := int32(1), true; interrupted; failing++ {
		var writes atomic.Int32
		registry := initial()
		server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			if r.Method != http.MethodGet && writes.Add(1) == failing {
				w.WriteHeader(http.StatusBadGateway)
				return
			}
			registry.ServeHTTP(w, r)
		}))
		t.Cleanup(server.Close)
		destination, err := subjects.New(server.URL, subjects.Access{})
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(destination.Close)
		run := func() error {
			plan, err := prepare(destination)
			if err != nil {
				return err
			}
			return plan.Apply(t.Context(), destination)
		}
		interrupted = run() != nil
		if err := run(); err != nil {
			t.Fatalf("after the failure of write %d: %v", failing, err)
		}
		server.Close()
		if got := fmt.Sprint(registry.settings); got != want {
			t.Errorf("after the failure of write %d:\ngot  %s\nwant %s", failing, got, want)
		}
	}
}

func TestAnInterruptedCopyKeepsTheDestinationsSettings(t *testing.T) {
	source := fixedRegistry(t, map[string]any{
		"/subjects": []string{"frozen", "off", "on"}, "/chronik/retired-ids": []subjects.Version{}, "/config": subjects.Config{"normalize": true},
	}, avroVersion("frozen", 1, `"int"`), avroVersion("off", 1, `"int"`), avroVersion("on", 1, `"int"`))
	initial := func() *normalizingRegistry {
		return &normalizingRegistry{versions: map[string]map[string]any{}, settings: map[string]map[string]any{
			"/config/on": {"normalize": true, "compatibility": "FULL"}, "/config/off": {"normalize": false}, "/mode/frozen": {"mode": "READONLY"},
		}}
	}
	interruptEachWrite(t, initial, func(to *subjects.Client) (*Plan, error) { return Prepare(t.Context(), source, to) },
		"map[/config:map[normalize:true] /config/off:map[normalize:false] /config/on:map[compatibility:FULL normalize:true] /mode/frozen:map[mode:READONLY]]")
}

func TestAnInterruptedCopyFromATopicKeepsTheDestinationsChanges(t *testing.T) {
	log := schemalog.New()
	for i, r := range [][2]string{
		{`{"keytype":"SCHEMA","subject":"s","version":1,"magic":1}`, `{"subject":"s","version":1,"id":1,"schema":"\"int\"","deleted":true}`},
		{`{"keytype":"CONFIG","subject":"s","magic":0}`, `{"compatibilityLevel":"NONE"}`},
		{`{"keytype":"MODE","subject":"s","magic":0}`, `{"mode":"READWRITE"}`},
	} {
		log.Apply(schemalog.Record{Offset: int64(i), Key: []byte(r[0]), Value: []byte(r[1])})
	}
	initial := func() *normalizingRegistry {
		return &normalizingRegistry{
			versions: map[string]map[string]any{"s": {"subject": "s", "version": 1, "id": 1, "schema": `"int"`}},
			settings: map[string]map[string]any{"/mode/s": {"mode": "READONLY"}},
		}
	}
	interruptEachWrite(t, initial, func(to *subjects.Client) (*Plan, error) {
		return PrepareFromLog(t.Context(), log, func(*schemalog.Schema) string { return "" }, to)
	}, "map[/mode/s:map[mode:READONLY]]")
}
