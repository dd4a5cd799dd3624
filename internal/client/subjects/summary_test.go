package subjects

import (
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
)

func TestOneDeniedSubjectDoesNotHideTheOthers(t *testing.T) {
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if strings.Contains(r.URL.Path, "alias") {
			http.Error(w, `{"error_code":40301}`, http.StatusForbidden)
			return
		}
		fmt.Fprint(w, `{"version":1,"id":7}`)
	}))
	defer server.Close()
	c, err := New(server.URL, Access{})
	if err != nil {
		t.Fatal(err)
	}
	got, err := c.Newest(t.Context(), []string{"alias", "own"})
	if err != nil || got[0].Subject != "alias" || got[0].Deleted || got[1].ID != 7 {
		t.Errorf("got %+v, %v", got, err)
	}
}
