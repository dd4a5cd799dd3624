package objectstore

import (
	"fmt"
	"io"
	"net/url"
	"path/filepath"
	"strings"
	"sync"

	"github.com/chronik-stream/chronik/internal/platform/vfs"
)

// A Driver returns the store of a whole bucket, without contacting it. Open adds the prefix and retries, and checks
// keys, ranges and the length of reads. The driver reads certificates and tokens from fsys.
type Driver func(u URL, o Options, fsys vfs.FS) (Store, error)

var drivers sync.Map // scheme to Driver

// Register makes a driver available to Open.
func Register(scheme string, d Driver) { drivers.Store(scheme, d) }

// Open returns the store that the options select, without contacting it. The store is also an io.Closer.
func Open(o Options, fsys vfs.FS) (Store, error) {
	u, err := ParseURL(o.URL)
	if err != nil {
		return nil, fmt.Errorf("invalid store URL: %w", err)
	}
	if u.Scheme == SchemeFile {
		root := filepath.FromSlash(u.Path)
		if filepath.VolumeName(root) == "" {
			root = string(filepath.Separator) + root
		}
		c := newDir(fsys, root, o)
		c.driver = WithRetries(c.driver, o.Timeout)
		return c, nil
	}
	driver, ok := drivers.Load(u.Scheme)
	if !ok {
		return nil, fmt.Errorf("open %s: this program has no driver for %s://; use file://, or run chronik-server", u, u.Scheme)
	}
	c := &checked{location: u.String(), secrets: []string{o.SecretKey, o.Token}}
	if u.Path != "" {
		c.prefix = u.Path + "/"
	}
	bucket, err := driver.(Driver)(u, o, fsys)
	if err != nil {
		return nil, c.wrap("open", "", err)
	}
	c.driver = WithRetries(bucket, o.Timeout)
	c.closer, _ = bucket.(io.Closer)
	return c, nil
}

// Redact removes secrets from text, which comes from a server or an SDK.
func Redact(text string, secrets ...string) string {
	for _, secret := range secrets {
		if secret != "" {
			text = strings.NewReplacer(secret, "***", url.QueryEscape(secret), "***").Replace(text)
		}
	}
	return text
}
