package s3

import (
	"bytes"
	"encoding/xml"
	"fmt"
	"io"
	"net/http"
	"slices"

	"github.com/minio/minio-go/v7"

	"github.com/chronik-stream/chronik/internal/objectstore/httpstore"
)

// maxError bounds the part of a response that is searched for an error document or the start of a listing.
const maxError = 64 << 10

// transientCodes are the transient errors whose status does not identify them as such.
var transientCodes = []string{"RequestTimeout", "IncompleteBody", "OperationAborted", "SlowDown", "Throttling", "RequestLimitExceeded"}

// A rejection is a response that the screen has withheld from the client. Its text is fixed, because the client
// replaces errors that contain certain words.
type rejection struct{ cause error }

func (rejection) Error() string { return "the response was rejected" }

// screen is the client's transport. It withholds the responses that the client would misread: the client reports every
// 404 as NoSuchKey, accepts any XML as an empty listing, and drops Retry-After.
type screen struct {
	next     http.RoundTripper
	identity *identity
}

// RoundTrip implements http.RoundTripper.
func (s screen) RoundTrip(r *http.Request) (*http.Response, error) {
	response, err := s.next.RoundTrip(r)
	if err != nil {
		return nil, err
	}
	if err := s.check(r, response); err != nil {
		response.Body.Close()
		return nil, rejection{err}
	}
	return response, nil
}

func (s screen) check(r *http.Request, response *http.Response) error {
	var genuine bool
	switch status := response.StatusCode; {
	case status == http.StatusRequestedRangeNotSatisfiable:
		genuine = true
	case status >= http.StatusMultipleChoices:
		return s.checkError(r, response)
	case r.Method == http.MethodDelete:
		genuine = status == http.StatusNoContent
	case r.URL.Query().Has("list-type"):
		peek(response, func(body io.Reader) { genuine = rootElement(body) == "ListBucketResult" })
	default:
		genuine = httpstore.DescribesObject(response.Header)
	}
	if !genuine {
		return httpstore.Foreign(response.StatusCode, response.Header)
	}
	return nil
}

// checkError returns nil for an error of the store that is final.
func (s screen) checkError(r *http.Request, response *http.Response) error {
	var document minio.ErrorResponse
	var content []byte
	peek(response, func(body io.Reader) { content, _ = io.ReadAll(body) }) // a partial document is invalid
	if xml.Unmarshal(content, &document) != nil || document.Code == "" {
		err := httpstore.Foreign(response.StatusCode, response.Header)
		if response.StatusCode == http.StatusBadRequest { // such as a plain request to a TLS port
			err = fmt.Errorf("%w: %.200s", err, s.identity.redact(string(content)))
		}
		return err
	}
	// NoSuchKey describes the object only where the request needs one to exist.
	misplaced := document.Code == minio.NoSuchKey && (r.Method == http.MethodPut || r.URL.Query().Has("list-type"))
	if misplaced || httpstore.IsTransient(response.StatusCode) || slices.Contains(transientCodes, document.Code) {
		return httpstore.Transient(fmt.Errorf("the store responded with %d %s", response.StatusCode, s.identity.describe(document)), response.Header)
	}
	return nil
}

// peek lets read see the start of a response's body, without consuming it.
func peek(response *http.Response, read func(io.Reader)) {
	var seen bytes.Buffer
	read(io.TeeReader(io.LimitReader(response.Body, maxError), &seen))
	response.Body = struct {
		io.Reader
		io.Closer
	}{io.MultiReader(&seen, response.Body), response.Body}
}

// rootElement returns the name of the first XML element, or "".
func rootElement(document io.Reader) string {
	decoder := xml.NewDecoder(document)
	for {
		token, err := decoder.Token()
		if err != nil {
			return ""
		}
		if start, ok := token.(xml.StartElement); ok {
			return start.Name.Local
		}
	}
}
