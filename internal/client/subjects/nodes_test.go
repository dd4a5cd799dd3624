package subjects

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/sr"
)

// testNode counts its requests. A nil handler makes it refuse connections.
type testNode struct {
	url      string
	requests atomic.Int32
}

func startNode(t *testing.T, handler http.HandlerFunc) *testNode {
	n := new(testNode)
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		n.requests.Add(1)
		handler(w, r)
	}))
	n.url = server.URL
	t.Cleanup(server.Close)
	if handler == nil {
		server.Close()
	}
	return n
}

func status(code int) http.HandlerFunc {
	return func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(code) }
}

func newClient(t *testing.T, urls ...string) *Client {
	c, err := New(strings.Join(urls, ", "), Access{})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(c.Close)
	return c
}

func TestFailover(t *testing.T) {
	drop := func(http.ResponseWriter, *http.Request) { panic(http.ErrAbortHandler) }
	truncate := func(w http.ResponseWriter, _ *http.Request) { w.Header().Set("Content-Length", "10") }
	for _, c := range []struct {
		name, method string
		first        http.HandlerFunc
		failsOver    bool
	}{
		{"down", http.MethodGet, nil, true},
		{"down", http.MethodDelete, nil, true},
		{"unavailable", http.MethodPost, status(http.StatusServiceUnavailable), true},
		{"unavailable", http.MethodDelete, status(http.StatusServiceUnavailable), false},
		{"dropping", http.MethodPut, drop, true},
		{"dropping", http.MethodDelete, drop, false},
		{"truncating", http.MethodGet, truncate, true},
		{"rejecting", http.MethodGet, status(http.StatusNotFound), false},
	} {
		second := startNode(t, status(http.StatusOK))
		first := startNode(t, c.first)
		client := newClient(t, first.url, second.url)
		err := client.do(t.Context(), c.method, "/", nil, nil)
		if (err == nil) != c.failsOver || (second.requests.Load() == 1) != c.failsOver {
			t.Errorf("%s with a node %s: %v after %d requests to the second node", c.method, c.name, err, second.requests.Load())
		}
		before := first.requests.Load()
		if c.failsOver && (client.do(t.Context(), c.method, "/", nil, nil) != nil || first.requests.Load() != before) {
			t.Errorf("%s with a node %s: the client does not stay with the second node", c.method, c.name)
		}
	}
}

func TestRetries(t *testing.T) {
	ok, noRoute := status(http.StatusOK), http.NotFound
	drop := func(http.ResponseWriter, *http.Request) { panic(http.ErrAbortHandler) }
	corrupt := func(w http.ResponseWriter, _ *http.Request) {
		w.WriteHeader(http.StatusInternalServerError)
		fmt.Fprint(w, `{"error_code":50001}`)
	}
	leaderless := func(w http.ResponseWriter, _ *http.Request) {
		http.Error(w, `{"error_code":50301}`, http.StatusServiceUnavailable)
	}
	for name, c := range map[string]struct {
		patience time.Duration
		handlers []http.HandlerFunc // for the requests in order, of which the last one ends the test
		succeeds bool
	}{
		"rate limit":    {time.Hour, []http.HandlerFunc{ok, status(http.StatusTooManyRequests), ok}, true},
		"lost response": {time.Hour, []http.HandlerFunc{ok, drop, ok}, true},
		"first request": {time.Hour, []http.HandlerFunc{status(http.StatusBadGateway)}, false},
		"early limit":   {time.Hour, []http.HandlerFunc{status(http.StatusTooManyRequests), ok, ok}, true},
		"early outage":  {time.Hour, []http.HandlerFunc{leaderless, ok, ok}, true},
		"lasting error": {time.Hour, []http.HandlerFunc{ok, corrupt}, false},
		"lost route":    {time.Hour, []http.HandlerFunc{ok, noRoute, noRoute, ok, ok}, true},
		"missing path":  {time.Hour, []http.HandlerFunc{ok, noRoute, ok, noRoute, ok, noRoute}, false},
		"wrong URL":     {time.Hour, []http.HandlerFunc{noRoute}, false},
		"no patience":   {0, []http.HandlerFunc{ok, status(http.StatusBadGateway)}, false},
	} {
		var requests atomic.Int32
		client := newClient(t, startNode(t, func(w http.ResponseWriter, r *http.Request) {
			append(c.handlers, ok)[requests.Add(1)-1](w, r)
		}).url)
		client.RetryFor(c.patience)
		err := client.do(t.Context(), http.MethodDelete, "/", nil, nil)
		if err == nil {
			err = client.do(t.Context(), http.MethodDelete, "/", nil, nil)
		}
		if (err == nil) != c.succeeds || int(requests.Load()) != len(c.handlers) {
			t.Errorf("%s: %v after %d requests", name, err, requests.Load())
		}
	}
}

func TestARepeatableDeletionUsesTheNextNode(t *testing.T) {
	client := newClient(t, startNode(t, status(http.StatusServiceUnavailable)).url, startNode(t, status(http.StatusOK)).url)
	client.RetryFor(time.Minute)
	err := client.DeleteConfig(t.Context(), "a")
	if err != nil {
		t.Error(err)
	}
}

func TestANodeThatHangsLeavesTimeForTheOthers(t *testing.T) {
	hanging := startNode(t, func(_ http.ResponseWriter, r *http.Request) { <-r.Context().Done() })
	urls := []string{hanging.url}
	for healthy := startNode(t, status(http.StatusOK)); len(urls) < 600; { // the first node gets 100 ms of the minute
		urls = append(urls, healthy.url)
	}
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	if err := newClient(t, urls...).do(ctx, http.MethodGet, "/", nil, nil); err != nil {
		t.Error(err)
	}
}

func TestEachURLHasItsOwnCredentials(t *testing.T) {
	var got string
	second := startNode(t, func(_ http.ResponseWriter, r *http.Request) {
		user, password, _ := r.BasicAuth()
		got = user + ":" + password
	})
	first := startNode(t, nil)
	withUser := func(n *testNode, user string) string { return strings.Replace(n.url, "//", "//"+user+"@", 1) }
	err := newClient(t, withUser(first, "a:s3cret"), withUser(second, "b:x,y")).do(t.Context(), http.MethodGet, "/", nil, nil)
	if err != nil || got != "b:x,y" {
		t.Errorf("the second node got %q: %v", got, err)
	}
	err = newClient(t, withUser(first, "a:s3cret"), first.url).do(t.Context(), http.MethodGet, "/", nil, nil)
	if text := fmt.Sprint(err); strings.Count(text, "refused") != 2 || strings.Contains(text, "s3cret") {
		t.Errorf("with all nodes down: %v", err)
	}
}

func TestParseURLs(t *testing.T) {
	for list, want := range map[string]int{
		"http://a": 1, " http://a:1/ ,\nhttps://u:p,q@b:2/x, ": 2, "": 0, "http://a:1,b:2": 0, "http://a,b": 0, "http://a,http://": 0, "a:1,http://b": 0,
	} {
		if urls, err := ParseURLs(list); len(urls) != want || (err != nil) != (want == 0) {
			t.Errorf("%q: got %v, %v", list, urls, err)
		}
	}
}

func TestATLSAlertRemainsRecognizable(t *testing.T) {
	alert := &net.OpError{Op: "remote error", Err: errors.New("tls: certificate required")}
	client := newClient(t, "https://127.0.0.1:1")
	transport := client.nodes[0].api.OptValue(sr.HTTPClient).(*http.Client).Transport.(boundedTransport)
	transport.DialTLSContext = func(context.Context, string, string) (net.Conn, error) { return nil, alert }
	err := client.do(t.Context(), http.MethodGet, "/", nil, nil)
	if !errors.Is(err, alert) {
		t.Errorf("got %v, want %v", err, alert)
	}
}

func TestAGatewayWithoutARouteDoesNotHideAMode(t *testing.T) {
	for name, c := range map[string]struct {
		lacksRoute func(request int32, path string) bool
		want       string
		fails      bool
	}{
		"one request":      {func(n int32, _ string) bool { return n == 1 }, ReadOnly, false},
		"all requests":     {func(int32, string) bool { return true }, "", true},
		"unsupported path": {func(_ int32, path string) bool { return path == "/mode/s" }, "", false},
	} {
		var requests atomic.Int32
		client := newClient(t, startNode(t, func(w http.ResponseWriter, r *http.Request) {
			n := requests.Add(1)
			if c.lacksRoute(n, r.URL.Path) {
				http.NotFound(w, r)
				return
			}
			fmt.Fprint(w, `{"mode":"READONLY"}`)
		}).url)
		client.RetryFor(time.Minute)
		mode, err := client.Mode(t.Context(), "s", false)
		if mode != c.want || (err != nil) != c.fails {
			t.Errorf("%s: got %q, error %v", name, mode, err)
		}
	}
}

func TestOnlyARecurringDenialHidesAPath(t *testing.T) {
	for denials, wantFloor := range map[int32]int{1: 7, 1000: 0} {
		var requests atomic.Int32
		client := newClient(t, startNode(t, func(w http.ResponseWriter, r *http.Request) {
			if r.URL.Path != "/config" && requests.Add(1) <= denials {
				w.WriteHeader(http.StatusForbidden)
				return
			}
			fmt.Fprint(w, `{"idFloor":7}`)
		}).url)
		client.RetryFor(time.Minute)
		if floor, _, err := client.IDFloor(t.Context()); floor != wantFloor || err != nil {
			t.Errorf("%d denials: got %d, error %v", denials, floor, err)
		}
	}
}

func TestAGatewaysPageIsNoSuccessfulImport(t *testing.T) {
	gateway := startNode(t, func(w http.ResponseWriter, _ *http.Request) { fmt.Fprint(w, "<html>maintenance</html>") })
	err := newClient(t, gateway.url).Import(t.Context(), Entry{Version: Version{Subject: "s", ID: 1}}, 0)
	if err == nil {
		t.Error("the import has succeeded")
	}
}

func TestARequestThatTimesOutIsRepeatedOnANewConnection(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		client, err := New("http://127.0.0.1:1", Access{Timeout: time.Minute})
		if err != nil {
			t.Fatal(err)
		}
		defer client.Close()
		client.RetryFor(time.Minute)
		transport := client.nodes[0].api.OptValue(sr.HTTPClient).(*http.Client).Transport.(boundedTransport)
		transport.DialContext = func(context.Context, string, string) (net.Conn, error) {
			near, far := net.Pipe()
			go func() { // responds only once
				_, _ = http.ReadRequest(bufio.NewReader(far))
				time.Sleep(time.Second)
				fmt.Fprint(far, "HTTP/1.1 204 No Content\r\n\r\n")
				_, _ = io.Copy(io.Discard, far)
			}()
			return near, nil
		}
		get := func() {
			if err := client.do(t.Context(), http.MethodGet, "/", nil, nil); err != nil {
				t.Error(err)
			}
		}
		for range Parallelism {
			go get()
		}
		time.Sleep(2 * time.Second)
		get()
	})
}

func TestASubjectSurvivesKarapacesDecoding(t *testing.T) {
	if got := subjectPath("/subjects", "c++ a/b"); got != "/subjects/c%2B%2B%20a%2Fb" {
		t.Errorf("got %s", got)
	}
}

func respondingWith(t *testing.T, body string) *Client {
	t.Helper()
	return newClient(t, startNode(t, func(w http.ResponseWriter, _ *http.Request) { _, _ = io.WriteString(w, body) }).url)
}

func TestAGatewaysPageConfirmsNoChange(t *testing.T) {
	ctx := t.Context()
	for body, want := range map[string]bool{"<html>Request rejected</html>": false, "": true, "FULL": true} {
		c := respondingWith(t, body)
		for i, err := range []error{c.SetMode(ctx, "s", "", false), c.DeleteConfig(ctx, "s")} {
			if (err == nil) != want {
				t.Errorf("change %d with the response %q: %v", i, body, err)
			}
		}
	}
	errorOf := func(_ any, err error) error { return err }
	for _, body := range []string{"<html>Request rejected</html>", "Request rejected", "", "null", `{"status":"ok"}`} {
		c := respondingWith(t, body)
		_, _, errFloor := c.IDFloor(ctx)
		for i, err := range []error{
			c.SetMode(ctx, "s", ReadOnly, false), c.UpdateConfig(ctx, "s", Config{"compatibility": "FULL"}),
			errorOf(c.Register(ctx, "s", Schema{}, false)), errorOf(c.Check(ctx, "s", 0, Schema{}, false)),
			errorOf(c.Version(ctx, "s", 1, false)), errorOf(c.Mode(ctx, "s", false)), errorOf(c.MaxID(ctx, 1)),
			c.Import(ctx, Entry{}, 0), c.ImportRetired(ctx, 1, nil), errorOf(c.IsRetired(ctx, Version{})), errFloor,
			errorOf(c.ClusterID(ctx)),
		} {
			if !strings.Contains(fmt.Sprint(err), "unexpected response") {
				t.Errorf("request %d with the response %q: %v", i, body, err)
			}
		}
	}
}

func TestAGatewaysObjectIsNoSetting(t *testing.T) {
	ctx := t.Context()
	for body, want := range map[string]bool{`{"status":"ok"}`: false, `{}`: true, `{"alias":"a","newSetting":1}`: true} {
		c := respondingWith(t, body)
		_, configErr := c.Config(ctx, "s", false)
		_, ownErr := c.OwnConfig(ctx, "s")
		_, levelErr := c.StartupLevel(ctx)
		for i, err := range []error{configErr, ownErr, levelErr} {
			if (err == nil) != want {
				t.Errorf("request %d with the response %s: %v", i, body, err)
			}
		}
	}
}

func TestKarapaceIsRecognizedWithoutItsHealthCheck(t *testing.T) {
	for body, want := range map[string]bool{`{"master_available":false}`: true, `{"status":"ok"}`: false} {
		c := newClient(t, startNode(t, func(w http.ResponseWriter, r *http.Request) {
			if r.URL.Path != "/master_available" {
				w.WriteHeader(http.StatusServiceUnavailable)
			}
			fmt.Fprint(w, body)
		}).url)
		got, err := c.IsKarapace(t.Context())
		if got != want || (err == nil) != want {
			t.Errorf("%s: got %v, error %v", body, got, err)
		}
	}
}

func TestAFailedTokenRequestKeepsItsMessage(t *testing.T) {
	failure := errors.New("cannot get a token")
	c, err := New(startNode(t, status(http.StatusOK)).url, Access{Token: func(context.Context) (string, error) { return "", failure }})
	if err != nil {
		t.Fatal(err)
	}
	_, err = c.Subjects(t.Context(), false)
	if !errors.Is(err, failure) || err.Error() != failure.Error() {
		t.Errorf("got %v, want %v", err, failure)
	}
}
