package httpstore

import (
	"errors"
	"fmt"
	"io"
	"net/http"
	"strconv"
	"strings"
	"time"

	"github.com/chronik-stream/chronik/internal/objectstore"
)

// IsTransient reports whether a status means that the store or a gateway is overloaded or briefly unavailable.
func IsTransient(status int) bool {
	switch status {
	case http.StatusRequestTimeout, http.StatusTooManyRequests:
		return true
	case http.StatusNotImplemented, http.StatusHTTPVersionNotSupported, http.StatusInsufficientStorage:
		return false
	}
	return status >= http.StatusInternalServerError
}

// Transient marks the error of a response as transient, with the pause that the response requests.
func Transient(err error, header http.Header) error {
	transient, text := &objectstore.TransientError{Err: err}, header.Get("Retry-After")
	if seconds, err := strconv.ParseUint(text, 10, 32); err == nil {
		transient.RetryAfter = time.Duration(seconds) * time.Second
	} else if date, err := http.ParseTime(text); err == nil {
		transient.RetryAfter = time.Until(date)
	}
	return transient
}

// Foreign returns the error of a response that lacks the marks of the store's protocol. Such a response comes from
// a gateway or proxy, and means nothing about the object. A gateway without a route responds with 404, or with a
// default page.
func Foreign(status int, header http.Header) error {
	err := fmt.Errorf("the response (%d %s) is not from an object store; check the endpoint, and any gateway or proxy",
		status, http.StatusText(status))
	if IsTransient(status) || status == http.StatusNotFound || status < http.StatusMultipleChoices {
		return Transient(err, header)
	}
	return err
}

// DescribesObject reports whether the headers of a successful upload or download are those of a store.
func DescribesObject(header http.Header) bool {
	isPage := strings.HasPrefix(header.Get("Content-Type"), "text/html")
	return !isPage && (header.Get("ETag") != "" || header.Get("Last-Modified") != "")
}

// Body returns the content of a successful download that should start at off. It closes content if it fails.
func Body(content io.ReadCloser, header http.Header, off int64) (io.ReadCloser, error) {
	b := &body{ReadCloser: content, etag: header.Get("ETag")}
	var first, last int64
	if _, err := fmt.Sscanf(header.Get("Content-Range"), "bytes %d-%d", &first, &last); err == nil {
		b.announced = last - first + 1
	}
	if first != off {
		content.Close()
		// Some servers return an empty object, whatever the range.
		if b.announced == 0 && header.Get("Content-Length") == "0" {
			return nil, fmt.Errorf("%w: it is empty", objectstore.ErrTruncated)
		}
		return nil, errors.New("the server ignored the requested range; check that the store and any proxy support range requests")
	}
	return b, nil
}

// body distinguishes a response that breaks off from an object that is truncated.
type body struct {
	io.ReadCloser
	etag      string
	announced int64 // by Content-Range, less the bytes read
}

// Read implements io.Reader.
func (b *body) Read(p []byte) (int, error) {
	n, err := b.ReadCloser.Read(p)
	b.announced -= int64(n)
	if err == io.EOF && b.announced > 0 {
		err = io.ErrUnexpectedEOF
	}
	if err != nil && err != io.EOF {
		err = objectstore.Transient(err)
	}
	return n, err
}

// Version implements objectstore.Versioned.
func (b *body) Version() string { return b.etag }
