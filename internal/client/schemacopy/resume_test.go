package schemacopy

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/chronik-stream/chronik/internal/client/subjects"
	"github.com/chronik-stream/chronik/internal/schema/schemalog"
)

// interruptible is a destination whose imports into subject "s" fail until resume.
type interruptible struct {
	normalizingRegistry
	client  *subjects.Client
	resumed atomic.Bool
}

// newInterruptible responds to writes of the journal only with journalStatus, unless that is 0.
func newInterruptible(t *testing.T, journalStatus int, settings map[string]map[string]any) *interruptible {
	d := &interruptible{normalizingRegistry: normalizingRegistry{versions: map[string]map[string]any{}, settings: settings}}
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		switch {
		case journalStatus != 0 && r.Method != http.MethodGet && r.URL.Path == "/config/"+journalName:
			w.WriteHeader(journalStatus)
		case r.Method == http.MethodPost && r.URL.Path == "/subjects/s/versions" && !d.resumed.Load():
			w.WriteHeader(http.StatusBadGateway)
		default:
			d.ServeHTTP(w, r)
		}
	}))
	t.Cleanup(server.Close)
	var err error
	if d.client, err = subjects.New(server.URL, subjects.Access{}); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(d.client.Close)
	return d
}

// copyFrom returns the warnings that the copy flushes.
func (d *interruptible) copyFrom(t *testing.T, source *subjects.Client) (flushed string) {
	t.Helper()
	plan, err := Prepare(t.Context(), source, d.client)
	if err != nil {
		t.Fatal(err)
	}
	plan.FlushWarnings = func() { flushed = strings.Join(plan.Warnings, "\n") }
	if err := plan.Apply(t.Context(), d.client); (err == nil) != d.resumed.Load() {
		t.Fatalf("the copy returns %v", err)
	}
	return flushed
}

func (d *interruptible) resume(t *testing.T, source *subjects.Client, want string) (flushed string) {
	t.Helper()
	d.resumed.Store(true)
	flushed = d.copyFrom(t, source)
	d.mu.Lock()
	defer d.mu.Unlock()
	if got := fmt.Sprint(d.settings["/config/s"]); got != want {
		t.Errorf("the subject has the settings %s, want %s", got, want)
	}
	return flushed
}

func normalizingSource(t *testing.T) *subjects.Client {
	return fixedRegistry(t, map[string]any{
		"/subjects": []string{"s"}, "/config": subjects.Config{"normalize": true, "compatibility": "FORWARD"},
	}, avroVersion("s", 1, `"int"`))
}

func TestACopyWithoutAJournalReportsWhatItReplaces(t *testing.T) {
	for _, status := range []int{http.StatusForbidden, http.StatusUnprocessableEntity, http.StatusOK} {
		d := newInterruptible(t, status, map[string]map[string]any{
			"/config/s": {"normalize": true, "compatibility": "FULL"}, "/mode/s": {"mode": "READONLY"},
		})
		source := normalizingSource(t)
		if got := d.copyFrom(t, source); !strings.Contains(got, `mode READONLY for subject "s"`) || !strings.Contains(got, "set normalize=true") {
			t.Errorf("status %d: the first copy warns %q", status, got)
		}
		if got := d.resume(t, source, "map[compatibility:FULL normalize:false]"); !strings.Contains(got, "of the subjects s, restore") {
			t.Errorf("status %d: the second copy warns %q", status, got)
		}
	}
}

func TestAResumedCopyKeepsWhatTheOperatorHasChanged(t *testing.T) {
	for name, c := range map[string]struct {
		before, change subjects.Config
		mode, want     string
	}{
		"level":                   {nil, subjects.Config{"compatibility": "NONE"}, subjects.Import, "map[compatibility:NONE]"},
		"mode":                    {nil, subjects.Config{}, subjects.ReadWrite, "map[]"},
		"mode, own normalization": {subjects.Config{"normalize": true}, subjects.Config{}, subjects.ReadWrite, "map[normalize:true]"},
		"normalization":           {subjects.Config{"normalize": false}, subjects.Config{"normalize": true}, subjects.Import, "map[normalize:true]"},
	} {
		t.Run(name, func(t *testing.T) {
			d, source := newInterruptible(t, 0, map[string]map[string]any{"/config/s": c.before}), normalizingSource(t)
			d.copyFrom(t, source)
			if err := d.client.UpdateConfig(t.Context(), "s", c.change); err != nil {
				t.Fatal(err)
			}
			if err := d.client.SetMode(t.Context(), "s", c.mode, true); err != nil {
				t.Fatal(err)
			}
			if flushed := d.resume(t, source, c.want); flushed != "" {
				t.Errorf("the copy warns %q", flushed)
			}
		})
	}
}

func TestACopyWarnsOfAnInterruptedSubjectThatTheSourceLacks(t *testing.T) {
	d := newInterruptible(t, 0, map[string]map[string]any{"/mode/s": {"mode": "READONLY"}})
	d.copyFrom(t, normalizingSource(t))
	plan, err := Prepare(t.Context(), fixedRegistry(t, map[string]any{"/subjects": []string{}}), d.client)
	if err != nil || !strings.Contains(fmt.Sprint(plan.Warnings), `"s" stays in the mode IMPORT`) {
		t.Errorf("got %+v, %v", plan, err)
	}
}

func TestAFullDestinationInterruptsTheCopy(t *testing.T) {
	registry := &normalizingRegistry{versions: map[string]map[string]any{}, settings: map[string]map[string]any{}}
	var raised atomic.Bool
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.Method == http.MethodPut && r.URL.Path == "/config/s" && !raised.Load() {
			http.Error(w, `{"error_code":42205,"message":"The registry has reached registry.max.bytes=1."}`, http.StatusUnprocessableEntity)
			return
		}
		registry.ServeHTTP(w, r)
	}))
	defer server.Close()
	destination, err := subjects.New(server.URL, subjects.Access{})
	if err != nil {
		t.Fatal(err)
	}
	defer destination.Close()
	for _, hasRoom := range []bool{false, true} {
		raised.Store(hasRoom)
		log := schemalog.New()
		log.Apply(schemalog.Record{Key: []byte(`{"keytype":"SCHEMA","subject":"s","version":1}`), Value: []byte(`{"id":1,"schema":"\"int\""}`)})
		log.Apply(schemalog.Record{Key: []byte(`{"keytype":"CONFIG","subject":"s"}`), Value: []byte(`{"compatibilityLevel":"FULL"}`)})
		plan, err := PrepareFromLog(t.Context(), log, func(*schemalog.Schema) string { return "" }, destination)
		if err != nil {
			t.Fatal(err)
		}
		if err := plan.Apply(t.Context(), destination); (err == nil) != hasRoom {
			t.Errorf("with room %t, the copy returns %v", hasRoom, err)
		}
	}
	config, err := destination.Config(t.Context(), "s", false)
	if err != nil || config[levelSetting] != "FULL" {
		t.Errorf("the subject has the settings %v, %v", config, err)
	}
}

// copyTopic interrupts the copy of a topic with one version of subject "s" and further records.
func copyTopic(t *testing.T, want string, records ...[2]string) {
	t.Helper()
	log := schemalog.New()
	version := [2]string{`{"keytype":"SCHEMA","subject":"s","version":1,"magic":1}`, `{"subject":"s","version":1,"id":1,"schema":"\"int\""}`}
	for i, r := range append(records, version) {
		log.Apply(schemalog.Record{Offset: int64(i), Key: []byte(r[0]), Value: []byte(r[1])})
	}
	initial := func() *normalizingRegistry {
		return &normalizingRegistry{versions: map[string]map[string]any{}, settings: map[string]map[string]any{"/config": {"normalize": true}}}
	}
	interruptEachWrite(t, initial, func(to *subjects.Client) (*Plan, error) {
		return PrepareFromLog(t.Context(), log, func(*schemalog.Schema) string { return "" }, to)
	}, "map[/config:map[normalize:true] "+want+"]")
}

func TestAResumedCopyFromATopicDoesNotKeepItsOwnSuspension(t *testing.T) {
	copyTopic(t, "/config/s:map[compatibility:FULL normalize:true]",
		[2]string{`{"keytype":"CONFIG","subject":"s","magic":0}`, `{"compatibilityLevel":"FULL","normalize":true}`})
}

func TestACopyDoesNotPassOnAnInterruptedCopyIntoItsSource(t *testing.T) {
	copyTopic(t, "/config/s:map[normalize:true] /mode/s:map[mode:READONLY]",
		[2]string{`{"keytype":"CONFIG","subject":"s","magic":0}`, `{"normalize":false}`},
		[2]string{`{"keytype":"MODE","subject":"s","magic":0}`, `{"mode":"IMPORT"}`},
		[2]string{
			`{"keytype":"CONFIG","subject":"` + journalName + `","magic":0}`,
			`{"defaultMetadata":{"properties":{"s":"{\"mode\":\"READONLY\",\"normalize\":true}"}}}`,
		})
}
