package node

import (
	"testing"

	"github.com/chronik-stream/chronik/internal/platform/memory"
)

func TestMemberMemory(t *testing.T) {
	for _, x := range []struct{ bytes, limit, want int64 }{
		{-1, 0, 256 << 20}, // no limit is known
		{-1, 16 << 30, 1 << 30},
		{-1, 64 << 20, 8 << 20},             // half of what clients may hold
		{1 << 30, 8 << 30, 512 << 20},       // also if the operator has set it
		{1000 << 20, 2000 << 20, 250 << 20}, // but for a limit
	} {
		if got := memberMemory(clientMemory(x.bytes, x.limit), x.limit); got != x.want {
			t.Errorf("queued.max.request.bytes=%d, memory.limit=%d: %d, want %d", x.bytes, x.limit, got, x.want)
		}
	}
}

func TestClientMemory(t *testing.T) {
	for _, x := range []struct{ bytes, limit, want int64 }{
		{-1, 0, 64 << 20},         // neither is set
		{-1, 1 << 30, 64 << 20},   // a quarter of the limit is more
		{-1, 128 << 20, 32 << 20}, // and less
		{200 << 20, 400 << 20, 100 << 20},
		{200 << 20, 0, 200 << 20},
		{-1, 16 << 20, 8 << 20}, // what a handful of clients needs
		{0, 0, 8 << 20},
	} {
		if got := clientMemory(x.bytes, x.limit).Limit(); got != x.want {
			t.Errorf("queued.max.request.bytes=%d, memory.limit=%d: %d, want %d", x.bytes, x.limit, got, x.want)
		}
	}
}

func TestTheTailCacheCountsInTheAccount(t *testing.T) {
	account := clientMemory(-1, 0)
	for account.TryTake(1<<20, 0, memory.Small) {
	}
	if tail := tailMemory(account); tail == 0 || account.Used()+tail != account.Limit() {
		t.Errorf("clients got %d bytes and the tail cache %d, of %d", account.Used(), tail, account.Limit())
	}
}

func TestDirectoriesShareTheMemoryForRecovery(t *testing.T) {
	for _, c := range []struct {
		dirs  int
		limit int64
		want  int
	}{{1, 64 << 20, 8}, {2, 64 << 20, 4}, {12, 128 << 20, 1}, {12, 1 << 30, 5}, {12, 8 << 30, 8}, {12, 0, 8}} {
		if got := recoveryThreads(8, c.dirs, c.limit); got != c.want {
			t.Errorf("%+v: got %d threads", c, got)
		}
	}
}
