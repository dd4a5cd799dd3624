package console

import (
	"cmp"
	"context"
	"html"
	"log/slog"
	"maps"
	"net/http"
	"net/http/httptest"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/chronik-stream/chronik/internal/client/serde"
)

// site is a console whose requests carry the cookies that it has set. test/console covers the pages with real nodes.
type site struct {
	*Server
	cookies []*http.Cookie
}

func newSite(t *testing.T, c Config) *site {
	t.Helper()
	cluster, err := kfake.NewCluster(kfake.NumBrokers(1), kfake.SeedTopics(1, "orders"))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(cluster.Close)
	c.Timeout, c.Decoder, c.Logger = time.Minute, &serde.Decoder{}, slog.New(slog.DiscardHandler)
	c.Connect = func(context.Context) (*kgo.Client, error) {
		return kgo.NewClient(kgo.SeedBrokers(cluster.ListenAddrs()...))
	}
	server, err := New(c)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(server.Close)
	s := &site{Server: server}
	s.cookies = s.send("GET", s.EntryPath()).Result().Cookies()
	return s
}

func (s *site) newRequest(method, target string, headers ...string) *http.Request {
	r := httptest.NewRequest(method, "http://localhost:8080"+strings.NewReplacer("{topic}", "orders", "{$}", "").Replace(target), nil)
	if method == "POST" {
		r.Header.Set("Origin", "http://localhost:8080")
	}
	for h := range slices.Chunk(headers, 2) {
		r.Header.Set(h[0], h[1])
	}
	r.Host = cmp.Or(r.Header.Get("Host"), r.Host)
	for _, c := range s.cookies {
		r.AddCookie(c)
	}
	return r
}

func (s *site) send(method, target string, headers ...string) *httptest.ResponseRecorder {
	w := httptest.NewRecorder()
	s.ServeHTTP(w, s.newRequest(method, target, headers...))
	return w
}

func (s *site) expect(t *testing.T, status int, method, target string, headers ...string) {
	t.Helper()
	w := s.send(method, target, headers...)
	if w.Code != status || !strings.HasPrefix(w.Header().Get("Content-Security-Policy"), "default-src 'none'") {
		t.Errorf("%s %s %q: status %d, want %d; headers %v", method, target, headers, w.Code, status, w.Header())
	}
}

func (s *site) expectEverywhere(t *testing.T, status int, headers ...string) {
	t.Helper()
	for _, target := range slices.AppendSeq([]string{"/topics/orders/search", "/topics/orders/export", "/topics/orders/download"}, maps.Keys(pages())) {
		s.expect(t, status, "GET", target, headers...)
	}
	for target := range actions() {
		s.expect(t, status, "POST", target, headers...)
	}
}

func TestOtherSitesAreRejected(t *testing.T) {
	s := newSite(t, Config{AllowedHosts: []string{"Console.test"}})
	for _, headers := range [][]string{
		{"Host", "other.test:8080", "Origin", "http://other.test:8080"},
		{"Host", "localhost.other.test:8080"},
		{"Origin", "http://other.test"},
		{"Origin", "http://localhost:3000"},
		{"Origin", "null"},
		{"Sec-Fetch-Site", "same-site", "Sec-Fetch-Dest", "image"},
	} {
		s.expectEverywhere(t, http.StatusForbidden, headers...)
		s.expect(t, http.StatusForbidden, "POST", "/sign-out", headers...)
	}
	s.expect(t, http.StatusForbidden, "POST", "/topics?name=new", "Origin", "")
	s.expect(t, http.StatusOK, "POST", "/topics?name=new", "Origin", "https://console.test")
	s.expect(t, http.StatusOK, "GET", "/topics", "Host", "console.test:8080")
	s.expect(t, http.StatusOK, "GET", "/topics", "Host", "[::1]:8080")
	s.expect(t, http.StatusOK, "GET", "/topics", "Sec-Fetch-Site", "cross-site", "Sec-Fetch-Dest", "document")
	s.expect(t, http.StatusOK, "GET", "/healthz", "Host", "other.test")
}

func TestASessionIsRequired(t *testing.T) {
	for _, mode := range []Access{ByToken, ByPassword} {
		s := newSite(t, Config{Access: mode})
		s.cookies = nil
		s.expectEverywhere(t, http.StatusUnauthorized)
		s.expect(t, http.StatusUnauthorized, "GET", "/?token=")
		s.expect(t, http.StatusUnauthorized, "GET", "/?token="+s.token[1:])
		if mode == ByPassword {
			s.expect(t, http.StatusUnauthorized, "GET", "/?token="+s.token)
		}
	}
}

// flushHook calls a function whenever a handler flushes.
type flushHook struct {
	http.ResponseWriter
	hook func()
}

func (f flushHook) Flush() { f.hook() }

func TestSignOutEndsTheSessionAndItsStreams(t *testing.T) {
	s, w := newSite(t, Config{}), httptest.NewRecorder()
	s.ServeHTTP(flushHook{w, func() { s.send("POST", "/sign-out") }}, s.newRequest("GET", "/topics/orders/search?order=live"))
	if !strings.Contains(w.Body.String(), "Waiting for records") || len(s.scans) != 0 {
		t.Errorf("%d scans remain after %s", len(s.scans), w.Body)
	}
	s.expectEverywhere(t, http.StatusUnauthorized)
}

func TestReadOnlyRejectsEveryAction(t *testing.T) {
	s := newSite(t, Config{ReadOnly: true})
	for target := range actions() {
		s.expect(t, http.StatusForbidden, "POST", target+"?confirm=orders")
	}
	s.expect(t, http.StatusOK, "GET", "/topics/orders")
}

func TestTheServerChecksTheTypedName(t *testing.T) {
	s := newSite(t, Config{})
	for target := range actions() {
		if strings.HasSuffix(target, "/delete") || strings.HasSuffix(target, "/abort") {
			s.expect(t, http.StatusConflict, "POST", target+"?id=orders&name=orders&user=orders&confirm=order")
		}
	}
	s.expect(t, http.StatusOK, "POST", "/topics/orders/delete?confirm=orders")
}

func TestAPreviewDoesNotApplyToARecreatedTopic(t *testing.T) {
	s := newSite(t, Config{})
	const truncate = "/topics/orders/truncate?before=end"
	preview := func() (confirmed string) {
		_, plan, _ := strings.Cut(s.send("POST", truncate).Body.String(), `name="plan" value="`)
		plan, _, _ = strings.Cut(plan, `"`)
		return truncate + "&confirm=orders&plan=" + url.QueryEscape(html.UnescapeString(plan))
	}
	s.expect(t, http.StatusOK, "POST", "/topics/orders/produce?value=old")
	outdated := preview()
	s.expect(t, http.StatusOK, "POST", "/topics/orders/delete?confirm=orders")
	s.expect(t, http.StatusOK, "POST", "/topics?name=orders&partitions=1&replicas=1")
	s.expect(t, http.StatusOK, "POST", "/topics/orders/produce?value=new")
	s.expect(t, http.StatusBadRequest, "POST", outdated)
	s.expect(t, http.StatusOK, "POST", preview())
}

func TestBadInputIsExplained(t *testing.T) {
	s := newSite(t, Config{})
	for _, target := range []string{
		"/topics?name=a&partitions=0", "/topics?name=a&settings=retention", "/topics/orders/truncate", "/topics/orders/produce?partition=1",
		"/topics/orders/produce?value=z&value-encoding=hex", "/group/reset?id=g&to=shift", "/users?name=a", "/acls?user=a", "/quotas?value=1",
		"/topics/orders/produce?key=k&value=text&value-encoding=null",
	} {
		s.expect(t, http.StatusBadRequest, "POST", target)
	}
	for _, query := range []string{"from=soon", "partitions=7", "cursor=1", "in=nothing", "by=field&q==1"} {
		s.expect(t, http.StatusBadRequest, "GET", "/topics/orders/export?"+query)
	}
	s.expect(t, http.StatusNotFound, "GET", "/topics/orders/record?partition=0&offset=5")
	s.expect(t, http.StatusOK, "GET", "/topics?page=99999999999999999999&sort=-unknown")
}

func TestPagesCoverAList(t *testing.T) {
	rows := make([]int, 2*pageSize+1)
	for i := range rows {
		rows[i] = i
	}
	var seen []int
	for n := 1; n != 0; {
		l := paginate(&request{form: url.Values{"page": {strconv.Itoa(n)}}}, rows)
		seen, n = append(seen, l.Rows...), l.Next
	}
	if !slices.Equal(seen, rows) {
		t.Errorf("got %v", seen)
	}
}
