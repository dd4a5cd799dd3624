package registry

import (
	"context"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/chronik-stream/chronik/internal/coordinator"
	registryv1 "github.com/chronik-stream/chronik/proto/registry/v1"
)

func TestAnOutageAdvisesNoSecondDeletionOfTheLatestVersion(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		server := newRig(t).server
		server.o.Call = func(context.Context, *registryv1.Request, Gate) (*registryv1.Response, error) {
			return nil, coordinator.ErrTimedOut
		}
		for request, repeatable := range map[string]bool{"DELETE latest": false, "DELETE -1": false, "DELETE 3": true, "GET latest": true} {
			method, version, _ := strings.Cut(request, " ")
			w := httptest.NewRecorder()
			server.ServeHTTP(w, httptest.NewRequestWithContext(t.Context(), method, "/subjects/s/versions/"+version, nil))
			if w.Code != http.StatusServiceUnavailable || strings.Contains(w.Body.String(), "Retry later") != repeatable {
				t.Errorf("%s: got status %d: %s", request, w.Code, w.Body)
			}
		}
	})
}
