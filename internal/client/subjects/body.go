package subjects

import (
	"io"
	"net/http"
	"strings"
)

// htmlEscapes skips escaped backslashes, which start no further escape.
var htmlEscapes = strings.NewReplacer(`\\`, `\\`, `\u003c`, "<", `\u003e`, ">", `\u0026`, "&")

// unescapeHTML removes the escapes that package sr always adds to a JSON body. Each has six bytes, so a valid schema could
// exceed the size of a request.
func unescapeHTML(r *http.Request) error {
	if r.Body == nil {
		return nil
	}
	escaped, err := io.ReadAll(r.Body)
	if err != nil {
		return err
	}
	body := htmlEscapes.Replace(string(escaped))
	r.ContentLength = int64(len(body))
	r.GetBody = func() (io.ReadCloser, error) { return io.NopCloser(strings.NewReader(body)), nil }
	r.Body, err = r.GetBody()
	return err
}
