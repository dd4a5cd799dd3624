package stores

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"math/rand/v2"
	"os"
	"strings"
	"testing"

	"golang.org/x/sync/errgroup"

	"github.com/chronik-stream/chronik/internal/config"
	"github.com/chronik-stream/chronik/internal/objectstore"
	"github.com/chronik-stream/chronik/internal/platform/vfs"
)

func TestStores(t *testing.T) {
	t.Parallel()
	for _, name := range config.Items("directory," + os.Getenv("TEST_STORES")) {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			if servers[name] == nil {
				t.Fatal("TEST_STORES may list minio, seaweedfs and azurite")
			}
			s := suite{options: servers[name](t), createsBuckets: name == "seaweedfs"}
			s.Store = open(t, s.options)
			t.Run("ranges", s.ranges)
			t.Run("replace and delete", s.replaceAndDelete)
			t.Run("large object", s.largeObject)
			t.Run("list", s.list)
			t.Run("failed upload", s.failedUpload)
			t.Run("concurrent requests", s.concurrentRequests)
			t.Run("misconfiguration", s.misconfiguration)
			t.Run("binary", s.binary)
			t.Run("fork", s.fork)
			if path, ok := strings.CutPrefix(s.options.URL, "s3://"); ok { // GCS implements the API of S3
				s.options.URL, s.options.EncryptionKey = "gs://"+path, ""
				s.Store = open(t, s.options)
				t.Run("ranges as GCS", s.ranges)
			}
		})
	}
}

type suite struct {
	objectstore.Store
	options        objectstore.Options
	createsBuckets bool // an upload by the administrator creates a missing bucket
}

func open(t *testing.T, o objectstore.Options) objectstore.Store {
	t.Helper()
	s, err := objectstore.Open(o, vfs.OS{})
	must(t, err)
	t.Cleanup(func() { must(t, s.(io.Closer).Close()) })
	return s
}

func get(ctx context.Context, s objectstore.Store, key string, off, length int64) (string, error) {
	body, err := s.Get(ctx, key, off, length)
	if err != nil {
		return "", err
	}
	defer body.Close()
	content, err := io.ReadAll(body)
	return string(content), err
}

func sizes(ctx context.Context, s objectstore.Store, prefix string) (map[string]int64, error) {
	all := map[string]int64{}
	for info, err := range s.List(ctx, prefix) {
		if err != nil {
			return nil, err
		}
		all[info.Key] += info.Size
	}
	return all, nil
}

func random(size int) []byte {
	p := make([]byte, size)
	_, _ = rand.NewChaCha8([32]byte{}).Read(p)
	return p
}

func (s suite) ranges(t *testing.T) {
	const key = "-Ab_9/k=1/0.data"
	must(t, objectstore.PutBytes(t.Context(), s, key, []byte("0123456789")))
	for _, c := range []struct {
		off, length int64
		want        string
		err         error
	}{
		{0, objectstore.ToEnd, "0123456789", nil},
		{7, objectstore.ToEnd, "789", nil},
		{0, 1, "0", nil},
		{3, 0, "", nil},
		{3, 7, "3456789", nil},
		{3, 8, "3456789", objectstore.ErrTruncated},
		{10, 1, "", objectstore.ErrTruncated},
		{50, 5, "", objectstore.ErrTruncated},
	} {
		if got, err := get(t.Context(), s, key, c.off, c.length); got != c.want || !errors.Is(err, c.err) {
			t.Errorf("%+v: got %q, %v", c, got, err)
		}
	}
	if _, err := objectstore.ReadAll(t.Context(), s, key, 9); err == nil {
		t.Error("ReadAll exceeded its limit")
	}
}

func (s suite) replaceAndDelete(t *testing.T) {
	for _, content := range []string{"first version", "second", ""} {
		must(t, objectstore.PutBytes(t.Context(), s, "owner", []byte(content)))
		if got, err := get(t.Context(), s, "owner", 0, objectstore.ToEnd); got != content || err != nil {
			t.Errorf("got %q, %v; want %q", got, err, content)
		}
	}
	for range 2 {
		must(t, s.Delete(t.Context(), "owner"))
		if _, err := s.Get(t.Context(), "owner", 0, 1); !errors.Is(err, objectstore.ErrNotFound) {
			t.Errorf("got %v after the deletion", err)
		}
	}
}

func (s suite) largeObject(t *testing.T) {
	if testing.Short() {
		t.Skip("uploads 64 MiB")
	}
	content := random(64<<20 + 12345)
	must(t, objectstore.PutBytes(t.Context(), s, "large", content))
	got := make([]byte, len(content)-777)
	must(t, objectstore.ReadAt(t.Context(), s, "large", got, 777))
	if !bytes.Equal(got, content[777:]) {
		t.Error("the content has changed")
	}

	ctx, cancel := context.WithCancel(t.Context())
	body, err := s.Get(ctx, "large", 0, objectstore.ToEnd)
	cancel()
	must(t, err)
	defer body.Close()
	if _, err := io.Copy(io.Discard, body); !errors.Is(err, context.Canceled) {
		t.Errorf("a canceled download ended with %v", err)
	}
	must(t, s.Delete(t.Context(), "large"))
}

func (s suite) list(t *testing.T) {
	objects := 20
	if s.options.AccessKeyID != "" {
		objects = 1010 // more than a page of S3
	}
	want := map[string]int64{}
	var uploads errgroup.Group
	uploads.SetLimit(8)
	for i := range objects {
		key, size := fmt.Sprintf("list/1/%d/%d", i%3, i), i%7+1
		want[key] = int64(size)
		uploads.Go(func() error { return objectstore.PutBytes(t.Context(), s, key, make([]byte, size)) })
	}
	must(t, uploads.Wait())
	must(t, objectstore.PutBytes(t.Context(), s, "list/10/sibling", []byte("x")))
	for prefix, want := range map[string]map[string]int64{"list/1/": want, "list/2/": nil} {
		if got, err := sizes(t.Context(), s, prefix); err != nil || !maps.Equal(got, want) {
			t.Errorf("%s has %d objects, want %d; error: %v", prefix, len(got), len(want), err)
		}
	}
	for range s.List(t.Context(), "list/") {
		break // panics if the store continues
	}
}

// changing is a source whose content differs each time that it is read, like data that is corrupted in transit.
type changing struct{ reads byte }

func (c *changing) ReadAt(p []byte, _ int64) (int, error) {
	c.reads++
	return copy(p, bytes.Repeat([]byte{c.reads}, len(p))), nil
}

func (s suite) failedUpload(t *testing.T) {
	must(t, objectstore.PutBytes(t.Context(), s, "kept", []byte("old")))
	sources := []io.ReaderAt{strings.NewReader("too short")}
	if s.options.Endpoint != "" {
		sources = append(sources, new(changing))
	}
	for _, src := range sources {
		if s.Put(t.Context(), "kept", src, 100) == nil {
			t.Errorf("%T was accepted", src)
		}
		if got, err := get(t.Context(), s, "kept", 0, objectstore.ToEnd); got != "old" {
			t.Errorf("%T left %q, %v", src, got, err)
		}
	}
	for _, key := range []string{"", "../outside", "/a", "a/", "a//b", `a\b`} {
		if objectstore.PutBytes(t.Context(), s, key, nil) == nil {
			t.Errorf("the key %q was accepted", key)
		}
	}
}

// In a directory and in MinIO, deletions remove the folders that concurrent uploads need.
func (s suite) concurrentRequests(t *testing.T) {
	var clients errgroup.Group
	for client := range 4 {
		clients.Go(func() (err error) {
			for i := 0; i < 20 && err == nil; i++ {
				key := fmt.Sprintf("busy/a/b/%d-%d", client, i)
				err = errors.Join(objectstore.PutBytes(t.Context(), s, key, []byte("x")),
					objectstore.ReadAt(t.Context(), s, key, make([]byte, 1), 0), s.Delete(t.Context(), key))
			}
			return err
		})
	}
	must(t, clients.Wait())
}

func (s suite) misconfiguration(t *testing.T) {
	for _, c := range []struct {
		name, want string
		applies    bool
		change     func(*objectstore.Options)
	}{
		{"bucket", objectstore.ErrNoBucket.Error(), true, func(o *objectstore.Options) { o.URL = strings.Replace(o.URL, bucket, "absent", 1) }},
		{"secret", objectstore.ErrDenied.Error(), s.options.SecretKey != "", func(o *objectstore.Options) { o.SecretKey = wrongSecret }},
		{"key ID", objectstore.ErrDenied.Error(), s.options.AccessKeyID != "", func(o *objectstore.Options) { o.AccessKeyID = "other" }},
		{"CA", "remote.storage.truststore.location", s.options.CAFile != "", func(o *objectstore.Options) { o.CAFile = "" }},
	} {
		if !c.applies {
			continue
		}
		o := s.options
		c.change(&o)
		wrong := open(t, o)
		_, getErr := get(t.Context(), wrong, "a/b", 0, 1)
		_, listErr := sizes(t.Context(), wrong, "a/")
		errs := []error{getErr, listErr, wrong.Delete(t.Context(), "a/b")}
		if c.name != "bucket" || !s.createsBuckets {
			errs = append(errs, objectstore.PutBytes(t.Context(), wrong, "a/b", []byte("x")))
		}
		for i, err := range errs {
			if text := fmt.Sprint(err); !strings.Contains(text, c.want) || showsSecret(text) {
				t.Errorf("wrong %s, request %d: got %v, want %q and no secret", c.name, i, err, c.want)
			}
		}
	}
}

func showsSecret(text string) bool {
	return strings.Contains(text, secret) || strings.Contains(text, wrongSecret)
}
