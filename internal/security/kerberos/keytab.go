package kerberos

import (
	"bytes"
	"cmp"
	"encoding/binary"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/oiweiwei/gokrb5.fork/v9/keytab"
	"golang.org/x/crypto/cryptobyte"

	"github.com/chronik-stream/chronik/internal/platform/vfs"
)

// maxFileSize limits keytabs and ticket caches.
const maxFileSize = 2 << 20

// filePath removes the prefix with which Java and MIT Kerberos may name a keytab or a ticket cache.
func filePath(name string) string {
	for _, prefix := range []string{"FILE:", "ANY:FILE:"} {
		if len(name) >= len(prefix) && strings.EqualFold(name[:len(prefix)], prefix) {
			return name[len(prefix):]
		}
	}
	return name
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
	var table keytab.Keytab
	content, isWhole := withoutGaps(content)
	if !isWhole || len(content) > len(keytabVersion) && decode(table.Unmarshal, content) != nil {
		return nil, fmt.Errorf("%s is corrupt or not a keytab; restore it, or export the keys to a new file", path)
	}
	if len(table.Entries) == 0 {
		return nil, fmt.Errorf("the keytab %s %w", path, errNoKeys)
	}
	return table.Entries, nil
}

const keytabVersion = "\x05\x02"

// withoutGaps returns a keytab with only the records that Java takes for entries. Java ignores the format version, and
// continues after zeros, where the library stops. A file that was overwritten with zeros therefore has no keys.
func withoutGaps(content []byte) (_ []byte, isWhole bool) {
	if bytes.HasPrefix(content, []byte("\x05\x01")) { // an old format in the machine's byte order
		return content, true
	}
	kept, records := []byte(keytabVersion), cryptobyte.String(content[min(len(content), len(keytabVersion)):])
	for !records.Empty() {
		var length uint32
		var record []byte
		if !records.ReadUint32(&length) {
			return nil, false
		}
		size := int(int32(length)) // negative for a removed entry
		if !records.ReadBytes(&record, max(size, -size)) {
			return nil, false
		}
		if size > 0 {
			kept = append(binary.BigEndian.AppendUint32(kept, length), record...)
		}
	}
	return kept, true
}

func ownerOf(e keytab.Entry) principal { return principal{e.Principal.Components, e.Principal.Realm} }

// keysOf returns the usable keys of a principal, the newest first. There is at least one.
func keysOf(p principal, path string, entries []keytab.Entry, permitted enctypes) ([]keytab.Entry, error) {
	keys := slices.DeleteFunc(withoutReplaced(p, entries), func(e keytab.Entry) bool { return !ownerOf(e).equal(p) })
	if len(keys) == 0 {
		other := ownerOf(entries[len(entries)-1])
		for _, e := range entries {
			if strings.EqualFold(ownerOf(e).String(), p.String()) { // Java would have used this key
				other = ownerOf(e)
			}
		}
		return nil, fmt.Errorf("the keytab %s has no key for %s, but has keys for %s; correct the principal or the keytab", path, p, other)
	}
	unusable := permitted.check("key", keys[0].Key.KeyType)
	keys = slices.DeleteFunc(keys, func(e keytab.Entry) bool { return !slices.Contains(permitted, e.Key.KeyType) })
	if len(keys) == 0 {
		return nil, fmt.Errorf("the keytab %s has no usable key for %s: %w", path, p, unusable)
	}
	slices.SortStableFunc(keys, func(a, b keytab.Entry) int { return cmp.Compare(b.KVNO, a.KVNO) })
	return keys, nil
}

// withoutReplaced keeps only a principal's last key of each version and type, as Java does, which ignores the case of
// names. A principal that is deleted and created again repeats its versions, and ktadd appends the new keys. Version 0
// stands for any version.
func withoutReplaced(p principal, entries []keytab.Entry) (kept []keytab.Entry) {
	for i, e := range entries {
		replaces := func(later keytab.Entry) bool {
			return later.KVNO == e.KVNO && later.Key.KeyType == e.Key.KeyType && !bytes.Equal(later.Key.KeyValue, e.Key.KeyValue) &&
				strings.EqualFold(ownerOf(later).String(), p.String())
		}
		if e.KVNO == 0 || !ownerOf(e).equal(p) || !slices.ContainsFunc(entries[i+1:], replaces) {
			kept = append(kept, e)
		}
	}
	return kept
}
