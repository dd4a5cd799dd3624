package kerberos

import (
	"bytes"
	"log/slog"
	"sync/atomic"

	"github.com/oiweiwei/gokrb5.fork/v9/keytab"

	"github.com/chronik-stream/chronik/internal/platform/vfs"
)

// keyring holds the keys of a service. It reads the keytab for every ticket, because the KDC uses a new key
// immediately, and a periodic reload would reject clients in the meantime.
type keyring struct {
	fs        vfs.FS
	path      string
	service   principal
	permitted enctypes
	log       *slog.Logger

	loaded atomic.Pointer[loadedKeys]
	broken atomic.Bool // the last reload has failed
}

type loadedKeys struct {
	file []byte
	keys []keytab.Entry // as keysOf returns them
}

// reload applies the keytab if it has changed.
func (k *keyring) reload() error {
	previous := k.loaded.Load()
	file, err := readKeytab(k.fs, k.path)
	if err != nil || previous != nil && bytes.Equal(file, previous.file) {
		return err
	}
	entries, err := parseKeytab(k.path, file)
	if err != nil {
		return err
	}
	keys, err := keysOf(k.service, k.path, entries, k.permitted)
	if err != nil {
		return err
	}
	if k.loaded.CompareAndSwap(previous, &loadedKeys{file, keys}) && previous != nil {
		k.log.Info("reloaded keytab", "path", k.path, "key_version", keys[0].KVNO)
	}
	return nil
}

// current returns the keys in the keytab. While the file is unusable, it returns the previous keys.
func (k *keyring) current() []keytab.Entry {
	err := k.reload()
	wasBroken := k.broken.Swap(err != nil)
	if err != nil && !wasBroken {
		k.log.Error("cannot reload keytab; keeping the current keys", "error", err)
	}
	return k.loaded.Load().keys
}
