package s3

import (
	"errors"
	"fmt"
	"io"
	"net/http"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/chronik-stream/chronik/internal/objectstore"
)

func keys(t *testing.T, s objectstore.Store) (all string, _ error) {
	for info, err := range s.List(t.Context(), "") {
		if err != nil {
			return all, err
		}
		all += info.Key
	}
	return all, nil
}

// requestAll returns the errors of one request of each type. They are concurrent, because the client pauses after some.
func requestAll(t *testing.T, s objectstore.Store) map[string]error {
	var put, get, list, remove error
	var requests sync.WaitGroup
	requests.Go(func() { put = objectstore.PutBytes(t.Context(), s, "a", []byte("x")) })
	requests.Go(func() { _, get = objectstore.ReadAll(t.Context(), s, "a", 100) })
	requests.Go(func() { _, list = keys(t, s) })
	requests.Go(func() { remove = s.Delete(t.Context(), "a") })
	requests.Wait()
	return map[string]error{"put": put, "get": get, "list": list, "delete": remove}
}

func TestAGatewayIsNotMistakenForTheStore(t *testing.T) {
	for _, c := range []struct {
		status int
		body   string
		static bool // a file server adds ETag and Last-Modified
	}{
		{status: 404, body: "no route"},
		{status: 404},
		{status: 200},
		{status: 200, body: "<status>up</status>"},
		{status: 200, body: "<html><body>Welcome</body></html>", static: true},
	} {
		s := open(t, staticKey, "", func(w http.ResponseWriter, _ *http.Request) {
			if c.static {
				w.Header().Set("Last-Modified", http.TimeFormat)
			} else {
				w.Header().Del("ETag")
			}
			w.WriteHeader(c.status)
			io.WriteString(w, c.body)
		})
		for name, err := range requestAll(t, s) {
			if _, transient := errors.AsType[*objectstore.TransientError](err); !transient || !strings.Contains(err.Error(), "gateway") {
				t.Errorf("%s with %+v: got %v", name, c, err)
			}
		}
	}
}

func TestTransientErrors(t *testing.T) {
	for _, c := range []struct {
		status    int
		code      string
		transient string // the requests that may be repeated
		pause     time.Duration
	}{
		{503, "SlowDown", "put get list delete", 7 * time.Second},
		{429, "TooManyRequests", "put get list delete", 7 * time.Second},
		{400, "RequestTimeout", "put get list delete", 7 * time.Second},
		{404, "NoSuchKey", "put list", 7 * time.Second},
		{403, "AccessDenied", "put", 0},
		{403, "SignatureDoesNotMatch", "", 0},
		{404, "NoSuchBucket", "", 0},
	} {
		s := open(t, staticKey, "", func(w http.ResponseWriter, _ *http.Request) {
			w.Header().Set("Retry-After", "7")
			w.WriteHeader(c.status)
			fmt.Fprintf(w, "<Error><Code>%s</Code><Message>unexpected EOF</Message></Error>", c.code)
		})
		for name, err := range requestAll(t, s) {
			retry, transient := errors.AsType[*objectstore.TransientError](err)
			missing := c.code == "NoSuchKey" && !transient
			if err == nil || transient != strings.Contains(c.transient, name) || transient && retry.RetryAfter != c.pause ||
				errors.Is(err, objectstore.ErrNotFound) != missing {
				t.Errorf("%s with %s: got %#v", name, c.code, err)
			}
		}
	}
}

func TestAListingContinuesAfterItsLastKey(t *testing.T) {
	for _, supported := range []bool{true, false} {
		s := open(t, staticKey, "", func(w http.ResponseWriter, r *http.Request) {
			switch {
			case supported && r.FormValue("start-after") == "a":
				io.WriteString(w, "<ListBucketResult><Contents><Key>b</Key></Contents></ListBucketResult>")
			case r.FormValue("continuation-token") != "":
				io.WriteString(w, "<ListBucketResult><Contents><Key>b</K")
			default:
				io.WriteString(w, `<ListBucketResult><IsTruncated>true</IsTruncated><NextContinuationToken>n</NextContinuationToken>
					<Contents><Key>a</Key></Contents></ListBucketResult>`)
			}
		})
		got, err := keys(t, objectstore.WithRetries(s, time.Minute))
		if supported && (got != "ab" || err != nil) || !supported && (got != "a" || err == nil) {
			t.Errorf("start-after is supported: %t; listed %q, %v", supported, got, err)
		}
	}
}

func TestADownloadContinuesAfterAResponseBreaksOff(t *testing.T) {
	var requests atomic.Int32
	s := open(t, staticKey, "", func(w http.ResponseWriter, r *http.Request) {
		if requests.Add(1) > 1 {
			http.ServeContent(w, r, "", time.Now(), strings.NewReader("0123456789"))
			return
		}
		// The response is valid HTTP, so only its range shows that it is short.
		w.Header().Set("Last-Modified", http.TimeFormat)
		w.Header().Set("Content-Range", "bytes 2-7/10")
		w.WriteHeader(http.StatusPartialContent)
		io.WriteString(w, "234")
	})
	got := make([]byte, 6)
	err := objectstore.ReadAt(t.Context(), objectstore.WithRetries(s, time.Minute), "a", got, 2)
	if err != nil || string(got) != "234567" || requests.Load() != 2 {
		t.Errorf("read %q, %v with %d requests", got, err, requests.Load())
	}
}
