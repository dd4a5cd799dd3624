package kerberos

import (
	"bytes"
	"os"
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
		if _, entries, isWhole := parseCache(content[:size]); isWhole && len(entries) > 0 {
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
