package kerberos

import (
	"encoding/binary"
	"time"

	"github.com/oiweiwei/gokrb5.fork/v9/types"
)

// This file parses MIT's format of ticket cache files. The library's parser allocates as many addresses as an entry
// claims to have, so one flipped bit would exhaust the memory of the process.

// cacheEntry is a ticket, or one of the settings that MIT Kerberos stores as expired tickets.
type cacheEntry struct {
	client  principal
	key     types.EncryptionKey
	expires time.Time
	sealed  []byte
	// requested is the service as the client has named it. After a referral, the ticket has another realm.
	requested principal
	// userToUser marks a ticket that the keytab of its service cannot decrypt.
	userToUser bool
}

// parseCache reads the format versions 1 to 4. Like MIT Kerberos, it returns the entries before an incomplete one, which
// another program may be appending, or may have left on a full disk.
func parseCache(content []byte) (owner principal, entries []cacheEntry, isWhole bool) {
	if len(content) < 2 || content[0] != 5 || content[1] < 1 || content[1] > 4 {
		return owner, nil, false
	}
	r := &cacheReader{rest: content[2:], version: content[1], order: binary.BigEndian}
	switch r.version {
	case 1, 2:
		r.order = binary.NativeEndian
	case 4:
		r.take(uint32(r.uint16())) // the header
	}
	owner = r.principal()
	for len(r.rest) > 0 {
		if e := r.entry(); !r.truncated {
			entries = append(entries, e)
		}
	}
	return owner, entries, !r.truncated
}

// cacheReader returns zeros after it has passed the end of the file.
type cacheReader struct {
	rest      []byte
	version   byte
	order     binary.ByteOrder
	truncated bool
}

func (r *cacheReader) take(n uint32) (taken []byte) {
	if uint64(n) > uint64(len(r.rest)) {
		r.rest, r.truncated = nil, true
		return make([]byte, 4) // enough for a number
	}
	taken, r.rest = r.rest[:n], r.rest[n:]
	return taken
}

func (r *cacheReader) uint16() uint16 { return r.order.Uint16(r.take(2)) }
func (r *cacheReader) uint32() uint32 { return r.order.Uint32(r.take(4)) }
func (r *cacheReader) data() []byte   { return r.take(r.uint32()) }

func (r *cacheReader) principal() (p principal) {
	count := r.uint32() // version 1 counts the realm too, and has no name type
	if r.version > 1 {
		count = r.uint32() + 1
	}
	p.realm = string(r.data())
	for ; count > 1 && !r.truncated; count-- {
		p.components = append(p.components, string(r.data()))
	}
	return p
}

func (r *cacheReader) entry() (e cacheEntry) {
	e.client = r.principal()
	e.requested = r.principal()
	if r.version == 3 { // it repeats the type
		r.uint16()
	}
	e.key.KeyType = int32(int16(r.uint16()))
	e.key.KeyValue = r.data()
	r.take(4 + 4) // the times of the authentication and of the start
	e.expires = time.Unix(int64(r.uint32()), 0)
	r.take(4) // the limit of renewals
	e.userToUser = r.take(1)[0] != 0
	r.take(4)         // the ticket's flags
	r.skipTypedList() // addresses
	r.skipTypedList() // authorization data
	e.sealed = r.data()
	r.data() // the second ticket
	return e
}

func (r *cacheReader) skipTypedList() {
	for count := r.uint32(); count > 0 && !r.truncated; count-- {
		r.uint16()
		r.data()
	}
}
