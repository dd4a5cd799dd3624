package kerberos

import (
	"strconv"
	"testing"
	"time"
)

func TestFloodOfAuthenticators(t *testing.T) {
	var r Replays
	now := time.Unix(1e9, 0)
	soon, late := now.Add(time.Minute), now.Add(10*time.Minute)
	r.add([]byte("first"), "alice", soon, now)
	for i := range maxReplayEntries + 1 {
		r.add([]byte(strconv.Itoa(i)), "flooder", late.Add(time.Duration(i)), now)
	}
	if len(r.seen) != maxReplayEntries || len(r.queue) != maxReplayEntries {
		t.Errorf("%d digests and %d entries", len(r.seen), len(r.queue))
	}
	if r.add([]byte("first"), "alice", soon, now) {
		t.Error("an evicted authenticator can be replayed")
	}
	if !r.add([]byte("second"), "alice", soon.Add(time.Microsecond), now) || !r.add([]byte("third"), "bob", soon, now) {
		t.Error("the flood locks out other clients")
	}

	now = now.Add(time.Hour)
	if !r.add([]byte("later"), "alice", now.Add(time.Minute), now) || len(r.seen) != 1 || r.forgotten != nil {
		t.Errorf("after an hour: %d digests, and limits for %d clients", len(r.seen), len(r.forgotten))
	}
}
