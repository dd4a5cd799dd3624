package kerberos

import (
	"bytes"
	"errors"
	"io/fs"
	"log/slog"
	"sync/atomic"

	"github.com/oiweiwei/gokrb5.fork/v9/keytab"

	"github.com/chronik-stream/chronik/internal/platform/vfs"
)

// keyring holds the keys of a service. It reads the keytab for every ticket, because the KDC uses a new key
// immediately, and a periodic reload would reject clients in the meantime.
type keyring struct {
	fs      vfs.FS
	path    string
	service principal
	log     *slog.Logger

	turn   chan struct{} // held during a reload
	reads  atomic.Uint64 // how many reloads have started
	loaded atomic.Pointer[loadedKeys]
	broken atomic.Pointer[error] // why the last reload has failed
}

type loadedKeys struct {
	file    []byte
	keys    []keytab.Entry // as keysOf returns them
	missing error          // why there are no keys
}

// read returns the content of the keytab. An operator revokes keys by removing them, or by removing or replacing the
// file, so it returns an error only if the file is corrupt.
func (k *keyring) read(previous *loadedKeys) (*loadedKeys, error) {
	file, err := readKeytab(k.fs, k.path)
	if errors.Is(err, fs.ErrNotExist) { // Kubernetes may have swapped the link and removed its target during the read
		file, err = readKeytab(k.fs, k.path)
	}
	if err != nil {
		return &loadedKeys{missing: err}, nil
	}
	if previous != nil && previous.missing == nil && bytes.Equal(file, previous.file) {
		return previous, nil
	}
	entries, err := parseKeytab(k.path, file)
	switch {
	case errors.Is(err, errNoKeys):
		return &loadedKeys{missing: err}, nil
	case err != nil:
		return nil, err
	}
	keys, missing := keysOf(k.service, k.path, entries, allEnctypes())
	return &loadedKeys{file, keys, missing}, nil
}

// load reads the keytab for the first time.
func (k *keyring) load() error {
	first, err := k.read(nil)
	if err != nil {
		return err
	}
	k.loaded.Store(first)
	return first.missing
}

// current returns the keys in the keytab, or why it has none. While the file is corrupt, it returns the previous result.
// Concurrent callers share a read that starts after their calls, so that a large file is in memory only once.
func (k *keyring) current() ([]keytab.Entry, error) {
	before := k.reads.Load()
	k.turn <- struct{}{}
	defer func() { <-k.turn }()
	if k.reads.CompareAndSwap(before, before+1) {
		k.reload()
	}
	loaded := k.loaded.Load()
	return loaded.keys, loaded.missing
}

func (k *keyring) reload() {
	previous := k.loaded.Load()
	next, err := k.read(previous)
	if err != nil {
		if k.broken.Swap(&err) == nil {
			k.log.Error("cannot reload keytab; keeping the current keys", "error", err)
		}
		return
	}
	k.broken.Store(nil)
	k.loaded.Store(next)
	switch {
	case next == previous:
	case next.missing == nil:
		k.log.Info("reloaded keytab", "path", k.path, "key_version", next.keys[0].KVNO)
	case previous.missing == nil:
		k.log.Error("keytab has no key; rejecting all Kerberos clients", "error", next.missing)
	}
}
