package subjects

import (
	"encoding/json"
	"fmt"
	"net/http"
	"strings"
	"testing"
)

func TestCharactersOfHTMLDoNotEnlargeARequest(t *testing.T) {
	text := strings.Repeat("<&>", 1000) + `\u003c \< \\u0026`
	c := newClient(t, startNode(t, func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path != "/moved" { // the client must be able to send the body again
			http.Redirect(w, r, "/moved", http.StatusTemporaryRedirect)
			return
		}
		var got Schema
		err := json.NewDecoder(r.Body).Decode(&got)
		if err != nil || got.Text != text || r.ContentLength > int64(2*len(text)) {
			t.Errorf("the request has %d bytes for a text of %d; equal %t, error %v", r.ContentLength, len(text), got.Text == text, err)
		}
		fmt.Fprint(w, `{"id":1}`)
	}).url)
	if err := c.Import(t.Context(), Entry{Version: Version{Subject: "s", ID: 1, Schema: Schema{Text: text}}}, 0); err != nil {
		t.Fatal(err)
	}
}
