package kerberos

import (
	"bytes"
	"os"
	"slices"
	"testing"
)

func TestCorruptTicketCache(t *testing.T) {
	f, o := newFixture(t, newEntry(broker, 1, aes256)), clientOptions(t)
	f.writeCache(o.TicketCache, f.attempt(alice))
	content, err := os.ReadFile(o.TicketCache)
	check(t, err)
	owner, entries, isWhole := parseCache(content)
	if !isWhole || !owner.equal(alice) || len(entries) != 1 {
		t.Fatalf("got %s with %d entries; whole: %t", owner, len(entries), isWhole)
	}
	for size := range content {
		if _, entries, _ := parseCache(content[:size]); len(entries) > 0 {
			t.Errorf("the first %d bytes pass for an entry", size)
		}
	}

	// The ticket follows its length, and the numbers of addresses and of authorization data.
	ticketAt := len(content) - 4 - len(entries[0].sealed)
	for _, at := range []int{ticketAt - 12, ticketAt - 8, ticketAt - 4} {
		flipped := bytes.Clone(content)
		flipped[at] ^= 0x40
		check(t, os.WriteFile(o.TicketCache, flipped, 0o600))
		_, err := NewClient(o)
		wantError(t, err, "corrupt or not a ticket cache")
	}
}

func TestUnusableEntriesDoNotHideATicket(t *testing.T) {
	f, o := newFixture(t, newEntry(broker, 1, aes256)), clientOptions(t)
	check(t, os.WriteFile(o.ConfigFiles, []byte("[libdefaults]\ndns_lookup_kdc = false\ndns_lookup_realm = false\npermitted_enctypes = aes256-cts"), 0o600))
	cacheWith := func(a *attempt) []byte {
		f.writeCache(o.TicketCache, a)
		content, err := os.ReadFile(o.TicketCache)
		check(t, err)
		return content
	}
	connect := func(content []byte) error {
		check(t, os.WriteFile(o.TicketCache, content, 0o600))
		c, err := NewClient(o)
		check(t, err)
		return f.connect(c)
	}
	usable := cacheWith(f.attempt(alice))
	a := f.attempt(alice)
	a.ticket.Key = newKey(aes128)
	excluded := cacheWith(a)
	f.entry = newEntry(broker, 0, aes256) // in place of the session key of the other user
	userToUser := cacheWith(f.attempt(alice))
	_, entries, _ := parseCache(userToUser)
	userToUser[len(userToUser)-4-len(entries[0].sealed)-4-4-4-4-1] = 1 // before the flags, two counts and the ticket
	entryAt := 4 + 4 + 4 + 4 + len(alice.realm) + 4 + len(alice.components[0])

	check(t, connect(slices.Concat(usable, excluded[entryAt:])))
	check(t, connect(slices.Concat(usable, userToUser[entryAt:])))
	check(t, connect(slices.Concat(usable, usable[entryAt:len(usable)-1])))
	wantError(t, connect(excluded), "no unexpired ticket-granting ticket") // with one, the client would request another ticket
}

func TestCachedTicketFromAReferral(t *testing.T) {
	service := principal{broker.components, "OTHER.COM"}
	for _, tt := range []struct {
		requested, mapping string
		found              bool
	}{
		{"", "", true},
		{realm, "b1 = " + realm, true},
		{"", "b1 = " + realm, false},
		{service.realm, "", false},
	} {
		f, o := newFixture(t, newEntry(broker, 1, aes256)), clientOptions(t)
		check(t, os.WriteFile(o.ConfigFiles, []byte("[libdefaults]\ndns_lookup_kdc = false\n[domain_realm]\n"+tt.mapping), 0o600))
		a := f.attempt(alice)
		a.entry = newEntry(service, 1, aes256)
		f.writeCacheAs(o.TicketCache, a, principal{broker.components, tt.requested})
		c, err := NewClient(o)
		check(t, err)
		held, err := c.ticketFor("b1")
		if found := err == nil && held.service.equal(service); found != tt.found {
			t.Errorf("%+v: found: %t, error: %v", tt, found, err)
		}
	}
}
