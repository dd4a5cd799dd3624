package objectstore

import (
	"context"
	"errors"
	"io"
	"io/fs"
)

// A Versioned body identifies the content of its object, so that a download never combines two contents.
type Versioned interface {
	Version() string
}

var errReplaced = errors.New("the object was replaced during the download")

// download is the body of a Get. If a response breaks off, it requests the rest.
type download struct {
	store       Store
	ctx         context.Context
	key         string
	off, length int64
	retries     backoff

	received int64
	version  string
	attempt  *attempt
	body     io.ReadCloser // nil after a failure
	err      error         // of the last attempt
}

// connect requests the rest of the range, as often as necessary.
func (d *download) connect() error {
	for {
		if d.err != nil {
			if err := d.retries.wait(d.ctx, d.err); err != nil {
				return err
			}
		}
		d.attempt = startAttempt(d.ctx, d.retries.timeout)
		err := d.request()
		if err == nil {
			d.attempt.suspend()
			return nil
		}
		d.disconnect(err)
	}
}

// request repeats the last received byte, because a store rejects a range that starts at the end of the object.
func (d *download) request() error {
	skipped, length := max(d.received-1, 0), d.length
	if length != ToEnd {
		length -= skipped
	}
	body, err := d.store.Get(d.attempt.ctx, d.key, d.off+skipped, length)
	if err != nil {
		return err
	}
	d.body = body
	d.attempt.resume()
	if v, ok := body.(Versioned); ok {
		if d.received > 0 && v.Version() != d.version {
			return errReplaced
		}
		d.version = v.Version()
	}
	_, err = io.CopyN(io.Discard, body, d.received-skipped)
	if err == io.EOF {
		return errReplaced
	}
	return err
}

// disconnect finishes the current attempt.
func (d *download) disconnect(cause error) {
	if d.body != nil {
		d.body.Close()
		d.body = nil
	}
	d.err = d.attempt.finish(cause)
}

// Read implements io.Reader.
func (d *download) Read(p []byte) (int, error) {
	for {
		if d.body == nil {
			if err := d.connect(); err != nil {
				d.err = err // no longer transient, so later reads return it too
				return 0, err
			}
		}
		d.attempt.resume()
		n, err := d.body.Read(p)
		d.attempt.suspend()
		if n > 0 {
			d.received += int64(n)
			d.retries.reset()
		}
		if err == nil || err == io.EOF {
			return n, err
		}
		d.disconnect(err)
		if n > 0 {
			return n, nil
		}
	}
}

// Close implements io.Closer.
func (d *download) Close() error {
	d.disconnect(nil)
	d.err = fs.ErrClosed
	return nil
}
