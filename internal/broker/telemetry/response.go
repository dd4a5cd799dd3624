package telemetry

import (
	"fmt"
	"io"
	"mime"
	"net/http"
	"strconv"
	"strings"
	"time"

	"google.golang.org/protobuf/encoding/protowire"
)

const protobufType = "application/x-protobuf"

// Field numbers in a collector's responses.
const (
	fieldPartialSuccess = 1 // of ExportMetricsServiceResponse
	fieldRejectedPoints = 1 // of ExportMetricsPartialSuccess
	fieldMessage        = 2 // of ExportMetricsPartialSuccess and google.rpc.Status
)

// response is the result of one attempt to export.
type response struct {
	err        error
	retryable  bool
	retryAfter time.Duration // the least pause that the collector requests

	// A partial success must not be retried. It can also be a mere warning.
	rejectedPoints uint64
	warning        string
}

// readResponse interprets a response as OTLP/HTTP specifies. The status decides, so a malformed body is ignored.
func readResponse(resp *http.Response) (r response) {
	body, _ := io.ReadAll(io.LimitReader(resp.Body, maxResponseBytes))
	mediaType, _, _ := mime.ParseMediaType(resp.Header.Get("Content-Type"))
	if resp.StatusCode/100 == 2 {
		if mediaType == protobufType {
			partial, _ := stringField(body, fieldPartialSuccess)
			message, _ := stringField([]byte(partial), fieldMessage)
			r.rejectedPoints, r.warning = varintField([]byte(partial), fieldRejectedPoints), excerpt(message)
		}
		return r
	}
	var reason string
	switch mediaType {
	case protobufType:
		reason, _ = stringField(body, fieldMessage)
	case "text/plain", "application/json": // from a proxy, or from a receiver that departs from the specification
		reason = string(body)
	}
	if reason = excerpt(reason); reason != "" {
		reason = ": " + reason
	}
	r.err = fmt.Errorf("the collector returned HTTP status %d %s%s", resp.StatusCode, http.StatusText(resp.StatusCode), reason)
	switch resp.StatusCode {
	case http.StatusTooManyRequests, http.StatusBadGateway, http.StatusServiceUnavailable, http.StatusGatewayTimeout:
		r.retryable, r.retryAfter = true, parseRetryAfter(resp.Header.Get("Retry-After"))
	}
	return r
}

func excerpt(message string) string { return fmt.Sprintf("%.500s", strings.TrimSpace(message)) }

// parseRetryAfter reads seconds or a date, and returns 0 for anything else.
func parseRetryAfter(header string) time.Duration {
	if at, err := http.ParseTime(header); err == nil {
		return time.Until(at)
	}
	seconds, _ := strconv.ParseUint(header, 10, 31)
	return time.Duration(seconds) * time.Second
}

func varintField(message []byte, want protowire.Number) (value uint64) {
	for {
		number, kind, size := protowire.ConsumeField(message)
		if size < 0 {
			return value
		}
		if number == want && kind == protowire.VarintType {
			value, _ = protowire.ConsumeVarint(message[protowire.SizeTag(number):])
		}
		message = message[size:]
	}
}
