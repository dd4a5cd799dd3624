package schemas

import (
	"fmt"
	"net/http"
	"strings"
	"testing"

	"github.com/chronik-stream/chronik/internal/cli/command"
)

func TestAnUnconfirmedDeletionOfTheLatestVersionNamesItsNumber(t *testing.T) {
	for status, unconfirmed := range map[int]bool{
		http.StatusServiceUnavailable: true, http.StatusGatewayTimeout: true, http.StatusUnprocessableEntity: false,
	} {
		paths := http.NewServeMux()
		paths.HandleFunc("GET /config/s", func(w http.ResponseWriter, _ *http.Request) { fmt.Fprint(w, `{"compatibilityLevel":"FULL"}`) })
		paths.HandleFunc("GET /subjects/s/versions/latest", func(w http.ResponseWriter, _ *http.Request) {
			fmt.Fprint(w, `{"subject":"s","version":3,"id":7,"schema":"\"int\""}`)
		})
		paths.HandleFunc("DELETE /subjects/s/versions/3", func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(status) })
		output, code := runAgainst(t.Context(), paths.ServeHTTP, "delete s --version latest")
		if code != command.ExitFailed || strings.Contains(output, "repeat it with --version 3") != unconfirmed {
			t.Errorf("status %d: exit code %d: %s", status, code, output)
		}
	}
}
