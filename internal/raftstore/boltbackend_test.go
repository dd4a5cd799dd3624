package raftstore

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/hashicorp/raft"

	"github.com/chronik-stream/chronik/internal/platform/vfs"
)

// When a page of the bolt file is gone, the store ends with the reason, whichever call needs the page. The process goes on, so that it
// can close its other files.
func TestPageThatCannotBeRead(t *testing.T) {
	if raceEnabled {
		t.Skip("the race detector's shadow memory and faults in a mapping do not go together")
	}
	for name, use := range map[string]func(s *Stores) error{
		"an entry is read":  func(s *Stores) error { return s.Log.GetLog(250, new(raft.Log)) },
		"a value is read":   func(s *Stores) error { _, err := s.Stable.Get([]byte("another")); return err },
		"the end is read":   func(s *Stores) error { _, err := s.Log.LastIndex(); return err },
		"an entry is added": func(s *Stores) error { return s.Log.StoreLog(entry(301, 3)) },
		"entries go":        func(s *Stores) error { return s.Log.DeleteRange(1, 100) },
		"a vote is stored":  func(s *Stores) error { return s.Stable.Set([]byte(keyVoteCand), []byte("node:2/x")) },
	} {
		for left, size := range map[string]int64{"nothing is left": 0, "the metas are left": 2 * int64(os.Getpagesize())} {
			t.Run(name+" and "+left, func(t *testing.T) {
				dir := damageable(t, 300)
				failed := make(chan error, 1)
				s, err := OpenBolt(Options{FS: vfs.OS{}, Dir: dir, WriteDeadline: time.Minute, HardDeadline: time.Minute, OnFail: func(err error) { failed <- err }})
				if err != nil {
					t.Fatal(err)
				}
				path := filepath.Join(dir, boltFile)
				if err := os.Truncate(path, size); err != nil {
					t.Fatal(err)
				}
				want := "cannot read a page of " + path
				for range 2 {
					if err := use(s); err == nil || !strings.Contains(err.Error(), want) {
						t.Errorf("%v, want %q", err, want)
					}
				}
				if err := <-failed; !strings.Contains(err.Error(), want) {
					t.Errorf("the owner is told %q, want %q", err, want)
				}
				_ = s.Close()
			})
		}
	}
}
