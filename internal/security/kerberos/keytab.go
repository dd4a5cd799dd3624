package kerberos

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/oiweiwei/gokrb5.fork/v9/keytab"

	"github.com/chronik-stream/chronik/internal/platform/vfs"
)

// maxFileSize limits keytabs and ticket caches.
const maxFileSize = 2 << 20

// filePath removes the prefix with which Java and MIT Kerberos may name a keytab or a ticket cache.
func filePath(name string) string {
	return strings.TrimPrefix(strings.TrimPrefix(name, "FILE:"), "file:")
}

func readKeytab(fsys vfs.FS, path string) ([]byte, error) {
	content, err := vfs.ReadNamed(fsys, filePath(path), maxFileSize)
	if err != nil {
		return nil, fmt.Errorf("cannot read the keytab: %w", err)
	}
	return content, nil
}

var errNoKeys = errors.New("has no keys; export them from the KDC")

// parseKeytab returns at least one entry. path is for errors.
func parseKeytab(path string, content []byte) ([]keytab.Entry, error) {
	const emptyKeytab = "\x05\x02" // only the format version
	var table keytab.Keytab
	if !strings.HasPrefix(emptyKeytab, string(content)) && decode(table.Unmarshal, content) != nil {
		return nil, fmt.Errorf("%s is corrupt or not a keytab; check it with 'klist -k'", path)
	}
	if len(table.Entries) == 0 {
		return nil, fmt.Errorf("the keytab %s %w", path, errNoKeys)
	}
	return table.Entries, nil
}

func ownerOf(e keytab.Entry) principal { return principal{e.Principal.Components, e.Principal.Realm} }

// keysOf returns the usable keys of a principal, the newest first. There is at least one.
func keysOf(p principal, path string, entries []keytab.Entry, permitted enctypes) ([]keytab.Entry, error) {
	keys := slices.DeleteFunc(slices.Clone(entries), func(e keytab.Entry) bool { return !ownerOf(e).equal(p) })
	if len(keys) == 0 {
		return nil, fmt.Errorf("the keytab %s has no key for %s, but has keys for %s; correct the principal or the keytab", path, p, ownerOf(entries[0]))
	}
	unusable := permitted.check("key", keys[0].Key.KeyType)
	keys = slices.DeleteFunc(keys, func(e keytab.Entry) bool { return !slices.Contains(permitted, e.Key.KeyType) })
	if len(keys) == 0 {
		return nil, fmt.Errorf("the keytab %s has no usable key for %s: %w", path, p, unusable)
	}
	keys = withoutReplaced(keys)
	slices.SortStableFunc(keys, func(a, b keytab.Entry) int { return cmp.Compare(b.KVNO, a.KVNO) })
	return keys, nil
}

// withoutReplaced keeps only the last key of each version and type, as Java does. A principal that is deleted and
// created again repeats its versions, and ktadd appends the new keys. Version 0 stands for any version.
func withoutReplaced(keys []keytab.Entry) (kept []keytab.Entry) {
	for i, key := range keys {
		replaces := func(later keytab.Entry) bool { return later.KVNO == key.KVNO && later.Key.KeyType == key.Key.KeyType }
		if key.KVNO == 0 || !slices.ContainsFunc(keys[i+1:], replaces) {
			kept = append(kept, key)
		}
	}
	return kept
}
