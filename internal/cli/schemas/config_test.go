package schemas

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/chronik-stream/chronik/internal/cli/command"
	"github.com/chronik-stream/chronik/internal/client/subjects"
)

// runAgainst runs a schema command, with an Avro schema as its input.
func runAgainst(ctx context.Context, registry http.HandlerFunc, args string) (output string, code int) {
	server := httptest.NewServer(registry)
	defer server.Close()
	var out strings.Builder
	env := command.Env{In: strings.NewReader(`"int"`), Out: &out, Err: &out}
	_, code = env.Execute(ctx, Command(&command.Globals{Env: &env}), append(strings.Fields(args), "--schema-registry", server.URL))
	return out.String(), code
}

func TestAnUnfinishedChangeLeavesNoSubjectWritableSilently(t *testing.T) {
	// The writes remove the mode, remove the settings, and set the mode.
	for name, c := range map[string]struct {
		interruptAt, loseResponse, failFrom, failTo int32
		mode, output                                string
	}{
		"interrupted":       {interruptAt: 1, mode: subjects.ReadOnly},
		"lost response":     {loseResponse: 1, mode: subjects.ReadOnly, output: "HTTP 504"},
		"last write fails":  {failFrom: 3, failTo: 3, mode: subjects.ReadOnly, output: "HTTP 503"},
		"restoration fails": {interruptAt: 2, failFrom: 2, failTo: 3, output: "the mode was READONLY"},
	} {
		ctx, interrupt := context.WithCancel(t.Context())
		var writes atomic.Int32
		var mode atomic.Value
		mode.Store(subjects.ReadOnly)
		output, _ := runAgainst(ctx, func(w http.ResponseWriter, r *http.Request) {
			if r.Method != http.MethodGet {
				n := writes.Add(1)
				if n == c.interruptAt {
					interrupt()
				}
				if c.failFrom <= n && n <= c.failTo {
					w.WriteHeader(http.StatusServiceUnavailable)
					return
				}
				if r.URL.Path == "/mode/s" {
					var body struct{ Mode string }
					_ = json.NewDecoder(r.Body).Decode(&body) // a deletion has none
					mode.Store(body.Mode)
				}
				if n == c.loseResponse {
					w.WriteHeader(http.StatusGatewayTimeout)
				}
			}
			fmt.Fprintf(w, `{"mode":%q}`, mode.Load())
		}, "config s --reset --mode READONLY")
		interrupt()
		if mode.Load() != c.mode || !strings.Contains(output, c.output) {
			t.Errorf("%s: got the mode %q, and the output %s", name, mode.Load(), output)
		}
	}
}

func TestAFailedReplacementLosesNoSettingsSilently(t *testing.T) {
	const before, wanted = `{"compatibility":"FULL"}`, `{"alias":"t"}`
	// The writes remove the settings, and set the new ones.
	for name, c := range map[string]struct {
		interruptAt, loseResponse, denyFrom, denyTo int32
		settings, output                            string
	}{
		"interrupted":       {interruptAt: 1, settings: wanted},
		"lost response":     {loseResponse: 1, settings: before, output: "HTTP 504"},
		"rejected":          {denyFrom: 2, denyTo: 2, settings: before, output: "HTTP 403"},
		"restoration fails": {interruptAt: 2, denyFrom: 2, denyTo: 3, output: "the settings were " + before},
	} {
		ctx, interrupt := context.WithCancel(t.Context())
		var writes atomic.Int32
		var settings atomic.Value
		paths := http.NewServeMux()
		paths.HandleFunc("GET /config/s", func(w http.ResponseWriter, _ *http.Request) { fmt.Fprint(w, before) })
		paths.HandleFunc("/config/s", func(w http.ResponseWriter, r *http.Request) {
			n := writes.Add(1)
			if n == c.interruptAt {
				interrupt()
			}
			body, err := io.ReadAll(r.Body)
			if err != nil || c.denyFrom <= n && n <= c.denyTo {
				w.WriteHeader(http.StatusForbidden)
				return
			}
			settings.Store(strings.TrimSpace(string(body)))
			if n == c.loseResponse {
				w.WriteHeader(http.StatusGatewayTimeout)
			}
			fmt.Fprint(w, settings.Load())
		})
		output, _ := runAgainst(ctx, paths.ServeHTTP, "config s --reset --alias t")
		interrupt()
		if settings.Load() != c.settings || !strings.Contains(output, c.output) {
			t.Errorf("%s: got the settings %q, and the output %s", name, settings.Load(), output)
		}
	}
}

func TestAResetThatIsDeniedWithStatus404Fails(t *testing.T) {
	paths := http.NewServeMux()
	paths.HandleFunc("GET /config/s", func(w http.ResponseWriter, _ *http.Request) { fmt.Fprint(w, `{"compatibilityLevel":"FULL"}`) })
	paths.HandleFunc("/", func(w http.ResponseWriter, _ *http.Request) {
		http.Error(w, `{"error_code":40401}`, http.StatusNotFound)
	})
	for args, want := range map[string]int{
		"config s --reset": command.ExitFailed, "config s --reset --compatibility NONE": command.ExitFailed, "config unset --reset": 0,
	} {
		output, code := runAgainst(t.Context(), paths.ServeHTTP, args)
		if code != want || want != 0 && !strings.Contains(output, "has not removed") {
			t.Errorf("%s: exit code %d: %s", args, code, output)
		}
	}
}

func TestAKarapaceWithModesGetsTheAdviceForReadOnly(t *testing.T) {
	paths := http.NewServeMux()
	paths.HandleFunc("GET /_health", func(w http.ResponseWriter, _ *http.Request) { fmt.Fprint(w, `{"karapace_version":"6.2.4"}`) })
	paths.HandleFunc("GET /mode", func(w http.ResponseWriter, _ *http.Request) { fmt.Fprint(w, `{"mode":"READWRITE"}`) })
	paths.HandleFunc("PUT /mode", func(w http.ResponseWriter, _ *http.Request) {
		http.Error(w, `{"error_code":42204,"message":"Invalid mode"}`, http.StatusUnprocessableEntity)
	})
	if output, code := runAgainst(t.Context(), paths.ServeHTTP, "config --mode READONLY"); code == 0 || !strings.Contains(output, "Karapace lacks it") {
		t.Errorf("exit code %d: %s", code, output)
	}
}

func TestCommandsWithThePathsOfKarapace(t *testing.T) {
	const karapace = `{"karapace_version":"6.0.0"}`
	for _, c := range []struct {
		health, args, output string
		code                 int
	}{
		{karapace, "config s --reset", "FULL", 0},
		{karapace, "config s --mode READWRITE --compatibility FULL", "FULL", 0},
		{karapace, "config s --mode READONLY", "Karapace lacks it", command.ExitFailed},
		{"{}", "config s --reset", "HTTP 405", command.ExitFailed},
		{karapace, "check s - --type avro", "--version latest", command.ExitFailed},
	} {
		paths := http.NewServeMux()
		for pattern, body := range map[string]string{
			"/_health": c.health, "GET /mode/s": `{"mode":"READWRITE"}`, "/config/s": `{"compatibilityLevel":"FULL"}`,
			"/subjects/s/versions": "[1]",
		} {
			paths.HandleFunc(pattern, func(w http.ResponseWriter, _ *http.Request) { fmt.Fprint(w, body) })
		}
		output, code := runAgainst(t.Context(), paths.ServeHTTP, c.args)
		if code != c.code || !strings.Contains(output, c.output) {
			t.Errorf("%s: exit code %d: %s", c.args, code, output)
		}
	}
}
