package fakes3_test

import (
	"errors"
	"io"
	"path/filepath"
	"slices"
	"testing"

	"github.com/chronik-stream/chronik/internal/objectstore"
	"github.com/chronik-stream/chronik/internal/objectstore/s3"
	"github.com/chronik-stream/chronik/internal/objectstore/storetest"
	"github.com/chronik-stream/chronik/internal/platform/vfs"
	"github.com/chronik-stream/chronik/test/harness/fakes3"
)

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func TestServesTheS3Driver(t *testing.T) {
	objectstore.Register(objectstore.SchemeS3, s3.Open)
	for name, bucket := range map[string]fakes3.Bucket{
		"directory": fakes3.Dir(filepath.Join(t.TempDir(), "new")),
		"store":     fakes3.Store(storetest.NewMem()),
	} {
		t.Run(name, func(t *testing.T) {
			server, err := fakes3.Start(bucket)
			check(t, err)
			defer server.Close()
			store, err := objectstore.Open(objectstore.Options{
				URL: fakes3.URL, Endpoint: server.Endpoint, Region: "us-east-1", AccessKeyID: "any", SecretKey: "not-verified",
			}, vfs.OS{})
			check(t, err)
			defer store.(io.Closer).Close()
			ctx := t.Context()
			expectListing := func(want ...objectstore.Info) {
				t.Helper()
				var got []objectstore.Info
				for object, err := range store.List(ctx, "a/") {
					check(t, err)
					got = append(got, object)
				}
				if !slices.Equal(got, want) {
					t.Errorf("listed %v, want %v", got, want)
				}
			}

			expectListing()
			check(t, objectstore.PutBytes(ctx, store, "a/digits", []byte("0123456789")))
			check(t, objectstore.PutBytes(ctx, store, "b/other", []byte("x")))
			expectListing(objectstore.Info{Key: "a/digits", Size: 10})
			part := make([]byte, 3)
			check(t, objectstore.ReadAt(ctx, store, "a/digits", part, 4))
			if string(part) != "456" {
				t.Errorf("read %q, want 456", part)
			}

			check(t, store.Delete(ctx, "a/digits"))
			check(t, store.Delete(ctx, "a/digits"))
			if err := objectstore.ReadAt(ctx, store, "a/digits", part, 0); !errors.Is(err, objectstore.ErrNotFound) {
				t.Errorf("reading a deleted object: %v", err)
			}
			if requests, uploaded := server.Requests.Load(), server.Uploaded.Load(); requests != 8 || uploaded != 11 {
				t.Errorf("counted %d requests and %d bytes, want 8 and 11", requests, uploaded)
			}
		})
	}
}
