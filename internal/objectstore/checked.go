package objectstore

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"iter"
	"strings"
)

// checked implements the parts of the Store contract that are the same for all drivers. It validates and prefixes
// keys, detects short reads, and turns errors into messages that name the object and contain no secret.
type checked struct {
	driver   Store
	closer   io.Closer // may be nil
	location string
	prefix   string // empty, or ends with a slash
	secrets  []string
}

func (c *checked) Put(ctx context.Context, key string, src io.ReaderAt, size int64) error {
	if err := CheckKey(key); err != nil {
		return c.wrap("put", key, err)
	}
	source := newLoan(src, size)
	defer source.revoke()
	return c.wrap("put", key, c.driver.Put(ctx, c.prefix+key, source, size))
}

func (c *checked) Get(ctx context.Context, key string, off, length int64) (io.ReadCloser, error) {
	switch err := CheckKey(key); {
	case err != nil:
		return nil, c.wrap("get", key, err)
	case off < 0 || length < ToEnd || length > 0 && off+length < 0:
		return nil, c.wrap("get", key, fmt.Errorf("invalid range of %d bytes at position %d", length, off))
	case length == 0: // HTTP cannot express an empty range
		return io.NopCloser(strings.NewReader("")), nil
	}
	body, err := c.driver.Get(ctx, c.prefix+key, off, length)
	if err != nil {
		return nil, c.wrap("get", key, err)
	}
	return &checkedBody{ReadCloser: body, store: c, key: key, left: length}, nil
}

func (c *checked) List(ctx context.Context, prefix string) iter.Seq2[Info, error] {
	return func(yield func(Info, error) bool) {
		if folder, ok := strings.CutSuffix(prefix, "/"); prefix != "" && (!ok || CheckKey(folder) != nil) {
			yield(Info{}, c.wrap("list", prefix, errors.New("the prefix must be a valid name followed by a slash")))
			return
		}
		for info, err := range c.driver.List(ctx, c.prefix+prefix) {
			if err != nil {
				yield(Info{}, c.wrap("list", prefix, err))
				return
			}
			// Other programs create folder markers and objects that no key can address.
			key, ok := strings.CutPrefix(info.Key, c.prefix)
			if ok && CheckKey(key) == nil && !yield(Info{Key: key, Size: info.Size}, nil) {
				return
			}
		}
	}
}

func (c *checked) Delete(ctx context.Context, key string) error {
	err := CheckKey(key)
	if err == nil {
		err = c.driver.Delete(ctx, c.prefix+key)
	}
	if errors.Is(err, ErrNotFound) {
		return nil
	}
	return c.wrap("delete", key, err)
}

// Close releases the driver's idle connections.
func (c *checked) Close() error {
	if c.closer != nil {
		return c.closer.Close()
	}
	return nil
}

// maxCause bounds the text of a cause, which may quote a whole response.
const maxCause = 1000

func (c *checked) wrap(op, key string, err error) error {
	if err == nil {
		return nil
	}
	cause := strings.Join(strings.Fields(Redact(err.Error(), c.secrets...)), " ")
	if len(cause) > maxCause {
		cause = cause[:maxCause] + "..."
	}
	return &requestError{strings.ToValidUTF8(fmt.Sprintf("%s %s/%s: %s", op, c.location, key, cause), "?"), err}
}

// requestError has no Unwrap method, because the text of its cause may contain a secret.
type requestError struct {
	text  string
	cause error
}

func (e *requestError) Error() string        { return e.text }
func (e *requestError) Is(target error) bool { return errors.Is(e.cause, target) }

type checkedBody struct {
	io.ReadCloser
	store *checked
	key   string
	left  int64 // or ToEnd
}

func (b *checkedBody) Read(p []byte) (int, error) {
	if b.left == 0 {
		return 0, io.EOF
	}
	if b.left != ToEnd {
		p = p[:min(int64(len(p)), b.left)]
	}
	n, err := b.ReadCloser.Read(p)
	if b.left != ToEnd {
		b.left -= int64(n)
	}
	if err == io.EOF {
		if b.left <= 0 {
			return n, io.EOF
		}
		err = fmt.Errorf("%w: the last %d requested bytes are missing", ErrTruncated, b.left)
	}
	return n, b.store.wrap("get", b.key, err)
}

// A loan gives a driver access to the source of a Put until the Put returns. An abandoned request can outlive the
// call, and would otherwise upload a buffer that the caller has reused.
type loan struct {
	src  chan io.ReaderAt // holds the source between reads; closed by revoke
	size int64
}

func newLoan(src io.ReaderAt, size int64) loan {
	l := loan{make(chan io.ReaderAt, 1), size}
	l.src <- src
	return l
}

func (l loan) ReadAt(p []byte, off int64) (int, error) {
	src, ok := <-l.src
	if !ok {
		return 0, fs.ErrClosed
	}
	defer func() { l.src <- src }()
	n, err := src.ReadAt(p, off)
	if end := off + int64(n); err == io.EOF && end < l.size {
		err = fmt.Errorf("the source ends after %d of %d bytes", end, l.size)
	}
	return n, err
}

func (l loan) revoke() {
	<-l.src
	close(l.src)
}
