package telemetry

import (
	"fmt"
	"io"
	"net/http"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"
)

func TestOnlyTemporaryFailuresAreRetried(t *testing.T) {
	const disconnect = 0
	for status, sent := range map[int]float64{disconnect: 1, 429: 1, 502: 1, 503: 1, 504: 1, 400: 0, 401: 0, 408: 0, 500: 0} {
		synctest.Test(t, func(t *testing.T) {
			var attempts atomic.Int32
			f := forwardTo(t, "", func(w http.ResponseWriter, _ *http.Request) {
				switch {
				case attempts.Add(1) > 2:
				case status == disconnect:
					panic(http.ErrAbortHandler)
				default:
					w.WriteHeader(status)
				}
			})
			f.Export([]byte("metrics"))
			time.Sleep(retryTimeout)
			t.Log("status", status)
			f.expect(t, sent, 1-sent, 0)
		})
	}
}

func TestRetriesFollowRetryAfterAndEnd(t *testing.T) {
	for _, header := range []func() string{
		func() string { return "25" },
		func() string { return time.Now().Add(25 * time.Second).UTC().Format(http.TimeFormat) },
	} {
		synctest.Test(t, func(t *testing.T) {
			var attempts atomic.Int32
			f := forwardTo(t, "", func(w http.ResponseWriter, _ *http.Request) {
				attempts.Add(1)
				w.Header().Set("Retry-After", header())
				w.WriteHeader(http.StatusTooManyRequests)
			})
			f.Export([]byte("metrics"))
			time.Sleep(2 * retryTimeout)
			if f.expect(t, 0, 1, 0); attempts.Load() != 3 {
				t.Errorf("Retry-After %s: %d attempts, want 3", header(), attempts.Load())
			}
		})
	}
}

func TestResponsesYieldTheirReason(t *testing.T) {
	for _, c := range []struct {
		status                int
		mediaType, body, want string
	}{
		{200, protobufType, "", `0 "" <nil>`},
		{200, protobufType, "\x0a\x09\x08\x03\x12\x05limit", `3 "limit" <nil>`},
		{200, protobufType, "\x0a\x7f", `0 "" <nil>`},
		{400, protobufType, "\x08\x03\x12\x05delta", "Bad Request: delta"},
		{400, "text/plain; charset=utf-8", "delta\n", "Bad Request: delta"},
		{400, "text/html", "<html>", "Bad Request"},
	} {
		r := readResponse(&http.Response{StatusCode: c.status, Header: http.Header{"Content-Type": {c.mediaType}}, Body: io.NopCloser(strings.NewReader(c.body))})
		if got := fmt.Sprintf("%d %q %v", r.rejectedPoints, r.warning, r.err); !strings.HasSuffix(got, c.want) || r.retryable {
			t.Errorf("%d %q: got %s, retryable %t; want %s", c.status, c.body, got, r.retryable, c.want)
		}
	}
}
