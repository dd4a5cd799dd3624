package objectstore

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"iter"
	"strings"
)

// ToEnd, as the length of a range, selects the rest of an object.
const ToEnd = -1

// The causes that callers can distinguish with errors.Is. ErrNotFound is the store's own statement about an object,
// and never the result of a gateway without a route or of a directory that is not mounted.
var (
	ErrNotFound  = errors.New("the object does not exist")
	ErrTruncated = errors.New("the object is truncated")
	ErrArchived  = errors.New("the object is archived")
	ErrDenied    = errors.New("the store denied access")
	ErrNoBucket  = errors.New("the bucket, container or directory does not exist")
	// ErrLocked is the ErrDenied of a retention lock or a legal hold.
	ErrLocked = fmt.Errorf("%w, because the object is locked", ErrDenied)
)

// Store is a set of objects. Its methods are safe for concurrent use, and return when their context is done.
//
// A Put or Delete that returns an error may have taken effect, or may take effect at any later time. So may an earlier
// attempt of one that succeeds.
type Store interface {
	// Put creates or replaces an object atomically and durably. It may read src more than once, but not after it returns.
	Put(ctx context.Context, key string, src io.ReaderAt, size int64) error
	// Get reads length bytes from off. If the object ends earlier, Get or the reader returns ErrTruncated.
	// The context also applies to the reader.
	Get(ctx context.Context, key string, off, length int64) (io.ReadCloser, error)
	// List yields all objects under a prefix, which is empty or ends with a slash, in no particular order.
	// An error is the last element.
	List(ctx context.Context, prefix string) iter.Seq2[Info, error]
	// Delete removes an object. A missing object is not an error.
	Delete(ctx context.Context, key string) error
}

// Info describes an object.
type Info struct {
	Key  string
	Size int64
}

// PutBytes stores p as an object.
func PutBytes(ctx context.Context, s Store, key string, p []byte) error {
	return s.Put(ctx, key, bytes.NewReader(p), int64(len(p)))
}

// ReadAt fills p from an object, with one request.
func ReadAt(ctx context.Context, s Store, key string, p []byte, off int64) error {
	body, err := s.Get(ctx, key, off, int64(len(p)))
	if err != nil {
		return err
	}
	defer body.Close()
	_, err = io.ReadFull(body, p)
	return err
}

// ReadAll returns a whole object, or an error if it has more than limit bytes.
func ReadAll(ctx context.Context, s Store, key string, limit int64) ([]byte, error) {
	body, err := s.Get(ctx, key, 0, ToEnd)
	if err != nil {
		return nil, err
	}
	defer body.Close()
	p, err := io.ReadAll(io.LimitReader(body, max(limit, limit+1)))
	if err != nil {
		return nil, err
	}
	if int64(len(p)) > limit {
		return nil, fmt.Errorf("get %s: the object is larger than %d bytes", key, limit)
	}
	return p, nil
}

// CheckKey returns an error unless key means the same in all stores and cannot escape from a directory.
func CheckKey(key string) error {
	for element := range strings.SplitSeq(key, "/") {
		if element == "" || element[0] == '.' || strings.ContainsFunc(element, forbiddenInKey) {
			return errInvalidKey
		}
	}
	return nil
}

var errInvalidKey = errors.New("invalid name: each part between slashes must consist of letters, digits and ._=- " +
	"and must not start with a dot")

func forbiddenInKey(r rune) bool {
	alphanumeric := 'a' <= r && r <= 'z' || 'A' <= r && r <= 'Z' || '0' <= r && r <= '9'
	return !alphanumeric && !strings.ContainsRune("._=-", r)
}
