package objectstore

import (
	"context"
	"errors"
	"fmt"
	"io"
	"iter"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/chronik-stream/chronik/internal/platform/clock"
	"github.com/chronik-stream/chronik/internal/platform/vfs/vfstest"
)

const stallTimeout = time.Minute

var (
	errBusy = Transient(errors.New("busy"))
	errHang = errors.New("the request hangs")
)

// link is a store behind a network. Each request, byte and listed object is a step, which may take time or fail.
type link struct {
	Store
	steps   int
	pause   time.Duration   // of each step
	fault   func(int) error // of the step with a number, which starts at 1
	version string
}

func newLink(t *testing.T, fault func(step int) error) (*link, Store) {
	l := &link{Store: NewDir(vfstest.NewMem(), "/"), fault: fault}
	must(t, PutBytes(t.Context(), l.Store, "digits", []byte("0123456789")))
	return l, WithRetries(l, stallTimeout)
}

func (l *link) step(ctx context.Context) error {
	l.steps++
	err := l.fault(l.steps)
	if err == errHang {
		<-ctx.Done()
		return ctx.Err()
	}
	if err != nil {
		return err
	}
	return clock.Sleep(ctx, l.pause)
}

func (l *link) Put(ctx context.Context, key string, src io.ReaderAt, size int64) error {
	content, err := io.ReadAll(linkBody{io.NopCloser(io.NewSectionReader(src, 0, size)), ctx, l, ""})
	if err != nil {
		return err
	}
	if err := PutBytes(ctx, l.Store, key, content); err != nil {
		return err
	}
	return l.step(ctx)
}

func (l *link) Get(ctx context.Context, key string, off, length int64) (io.ReadCloser, error) {
	if err := l.step(ctx); err != nil {
		return nil, err
	}
	body, err := l.Store.Get(ctx, key, off, length)
	return linkBody{body, ctx, l, l.version}, err
}

func (l *link) List(ctx context.Context, prefix string) iter.Seq2[Info, error] {
	return func(yield func(Info, error) bool) {
		for info, err := range l.Store.List(ctx, prefix) {
			err = errors.Join(err, l.step(ctx))
			if !yield(info, err) || err != nil {
				return
			}
		}
	}
}

func (l *link) Delete(ctx context.Context, key string) error {
	if err := l.step(ctx); err != nil {
		return err
	}
	return l.Store.Delete(ctx, key)
}

type linkBody struct {
	io.ReadCloser
	ctx     context.Context
	link    *link
	version string
}

func (b linkBody) Version() string { return b.version }

func (b linkBody) Read(p []byte) (int, error) {
	if err := b.link.step(b.ctx); err != nil {
		return 0, err
	}
	return b.ReadCloser.Read(p[:1])
}

// requests use each method, and check the result.
var requests = map[string]func(context.Context, Store) error{
	"put":    func(ctx context.Context, s Store) error { return PutBytes(ctx, s, "new", []byte("0123456789")) },
	"delete": func(ctx context.Context, s Store) error { return s.Delete(ctx, "digits") },
	"get":    func(ctx context.Context, s Store) error { return expect(ctx, s, 0, ToEnd, "0123456789") },
	"range":  func(ctx context.Context, s Store) error { return expect(ctx, s, 2, 7, "2345678") },
	"list": func(ctx context.Context, s Store) error {
		for _, err := range s.List(ctx, "") {
			return err
		}
		return errors.New("the listing is empty")
	},
}

func expect(ctx context.Context, s Store, off, length int64, want string) error {
	body, err := s.Get(ctx, "digits", off, length)
	if err != nil {
		return err
	}
	defer body.Close()
	got, err := io.ReadAll(body)
	if err == nil && string(got) != want {
		err = fmt.Errorf("read %q, want %q", got, want)
	}
	return err
}

// failAt returns the fault of a link that fails in one step.
func failAt(failing int, err error) func(int) error {
	return func(step int) error {
		if step == failing {
			return err
		}
		return nil
	}
}

func TestRequestsSurviveAFailureInAnyStep(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		for name, request := range requests {
			for step := range 13 {
				for _, fault := range []error{errBusy, errHang} {
					l, s := newLink(t, failAt(step, fault))
					l.pause = stallTimeout / 4 // so a whole transfer exceeds the timeout
					if err := request(t.Context(), s); err != nil {
						t.Errorf("%s with %q in step %d: %v", name, fault, step, err)
					}
				}
			}
		}
	})
}

func TestAttemptsAreLimited(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		for name, request := range requests {
			for _, c := range []struct {
				fault    error
				attempts int
				want     string
			}{
				{errBusy, maxAttempts, "8 attempts failed: busy"},
				{errHang, maxStalls, "did not respond within 1m0s"},
				{&TransientError{Err: errors.New("closed"), RetryAfter: time.Hour}, 2, "closed"},
				{ErrDenied, 1, ErrDenied.Error()},
			} {
				l, s := newLink(t, func(int) error { return c.fault })
				if err := request(t.Context(), s); !strings.Contains(fmt.Sprint(err), c.want) || l.steps != c.attempts {
					t.Errorf("%s: got %v after %d attempts, want %q after %d", name, err, l.steps, c.want, c.attempts)
				}
			}
		}
	})
}

func TestARetryWaitsAsLongAsTheStoreRequests(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const requested = 20 * time.Second
		reopens := time.Now().Add(requested)
		l, s := newLink(t, func(int) error {
			if time.Now().Before(reopens) {
				return &TransientError{Err: errors.New("throttled"), RetryAfter: requested}
			}
			return nil
		})
		if err := s.Delete(t.Context(), "digits"); err != nil || l.steps != 2 {
			t.Errorf("got %v after %d attempts", err, l.steps)
		}
	})
}

func TestADeadlineKeepsTheCauseOfTheRetries(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		_, s := newLink(t, func(int) error { return errBusy })
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		if err := s.Delete(ctx, "digits"); !errors.Is(err, context.DeadlineExceeded) || !strings.Contains(err.Error(), "busy") {
			t.Errorf("got %v", err)
		}
	})
}

func TestADownloadContinuesWhileItMakesProgress(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		// Each response delivers the repeated byte and one new byte.
		_, s := newLink(t, func(step int) error { return failAt(0, errBusy)(step % 4) })
		must(t, requests["get"](t.Context(), s))
	})
}

func TestASlowReaderDoesNotTimeOut(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l, s := newLink(t, failAt(0, nil))
		body, err := s.Get(t.Context(), "digits", 0, 2)
		must(t, err)
		defer body.Close()
		for range 2 {
			time.Sleep(2 * stallTimeout)
			_, err := body.Read(make([]byte, 1))
			must(t, err)
		}
		if l.steps != 3 {
			t.Errorf("the download took %d steps", l.steps)
		}
	})
}

func TestADownloadDoesNotCombineTwoVersions(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l, s := newLink(t, failAt(4, errBusy))
		body, err := s.Get(t.Context(), "digits", 0, ToEnd)
		must(t, err)
		defer body.Close()
		l.version = "second"
		if got, err := io.ReadAll(body); !errors.Is(err, errReplaced) {
			t.Errorf("got %q, %v", got, err)
		}
	})
}

func TestAListingThatCannotContinueRepeatsNoObject(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l, s := newLink(t, failAt(2, errBusy))
		must(t, PutBytes(t.Context(), l.Store, "second", nil))
		if err := listingError(t, s, ""); !errors.Is(err, errBusy) {
			t.Errorf("got %v", err)
		}
	})
}

// writeOnce loses the response to the first upload, and rejects all others.
type writeOnce struct {
	Store
	stored  string // by the first upload
	written bool
}

func (w *writeOnce) Put(ctx context.Context, key string, _ io.ReaderAt, _ int64) error {
	if w.written {
		return ErrDenied
	}
	w.written = true
	return errors.Join(PutBytes(ctx, w.Store, key, []byte(w.stored)), errBusy)
}

func TestARetryAcceptsOnlyItsOwnObjectInAWriteOnceBucket(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		for stored, want := range map[string]error{"abc": nil, "abd": ErrDenied, "ab": ErrDenied, "abcd": ErrDenied} {
			s := WithRetries(&writeOnce{Store: NewDir(vfstest.NewMem(), "/"), stored: stored}, stallTimeout)
			if err := PutBytes(t.Context(), s, "a", []byte("abc")); !errors.Is(err, want) {
				t.Errorf("with %q stored: got %v, want %v", stored, err, want)
			}
		}
	})
}

// unreadable is a source that fails with an error which a driver would mark as transient.
type unreadable struct{}

func (unreadable) ReadAt([]byte, int64) (int, error) { return 0, errBusy }

func TestAFailureOfTheSourceIsNotRetried(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l, s := newLink(t, failAt(0, nil))
		if err := s.Put(t.Context(), "a", unreadable{}, 1); !errors.Is(err, errBusy) || l.steps != 1 {
			t.Errorf("got %v after %d steps", err, l.steps)
		}
	})
}
