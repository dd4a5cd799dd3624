package storage

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/chronik-stream/chronik/internal/platform/vfs/vfstest"
)

func TestASmallDiskDoesNotAttractLogs(t *testing.T) {
	set := NewDirectories(2, nil)
	for _, capacity := range []uint64{20 << 30, 500 << 30} {
		mem := vfstest.NewMem()
		mem.SetCapacity(capacity, 0)
		set.Add(memDirectory(t, mem, func(o *DirectoryOptions) { o.Set = set }))
	}
	small := 0
	for range 2000 {
		d, err := set.Place(LogID{}, func(*Directory) bool { return true })
		noError(t, err)
		if d == set.All()[0] {
			small++
		}
	}
	if small > 0 {
		t.Errorf("the disk with less room got %d of 2000 logs", small)
	}
}

func TestDirectoriesOnOneDiskShareItsRoom(t *testing.T) {
	mounts, set := vfstest.NewMounts(vfstest.NewMem()), NewDirectories(3, nil)
	for _, path := range []string{"/single", "/shared"} {
		mem := vfstest.NewMem()
		mem.SetCapacity(100<<30, 0)
		mounts.Mount(path, mem)
	}
	for _, path := range []string{"/single/a", "/shared/a", "/shared/b"} {
		noError(t, mounts.MkdirAll(path))
		set.Add(memDirectory(t, mounts, func(o *DirectoryOptions) { o.Set, o.Path = set, path }))
	}
	var got [3]int
	for i := range 60 {
		d, err := set.Place(LogID{Topic: fmt.Sprint("topic", i)}, func(*Directory) bool { return true })
		noError(t, err)
		got[slices.Index(set.All(), d)]++
		set.placement.measured = time.Now().Add(time.Hour) // the logs are not created, so a measurement would miss them
	}
	if want := [3]int{30, 15, 15}; got != want {
		t.Errorf("the directories got %v logs, want %v", got, want)
	}
}

func TestATopicSpreadsOverDisksWithSimilarRoom(t *testing.T) {
	set := NewDirectories(4, nil)
	for _, capacity := range []uint64{4000 << 30, 3000 << 30, 4040 << 30, 3950 << 30} {
		mem := vfstest.NewMem()
		mem.SetCapacity(capacity, 0)
		set.Add(memDirectory(t, mem, func(o *DirectoryOptions) { o.Set = set }))
	}
	for topic, want := range map[string][4]int{"wide": {8, 0, 8, 8}, "narrow": {0, 0, 1, 0}} {
		var got [4]int
		for i := range want[0] + want[2] + want[3] {
			d, err := set.Place(LogID{Topic: topic, Partition: int32(i)}, func(*Directory) bool { return true })
			noError(t, err)
			got[slices.Index(set.All(), d)]++
			set.placement.measured = time.Now().Add(time.Hour) // the logs are not created, so a measurement would miss them
		}
		if got != want {
			t.Errorf("the disks got %v partitions of topic %s, want %v", got, topic, want)
		}
	}
}

func TestATopicSpreadsOverDisksWithManySmallLogs(t *testing.T) {
	set, larger := NewDirectories(2, nil), 0
	for _, capacity := range []uint64{100 << 30, 104 << 30} {
		mem := vfstest.NewMem()
		mem.SetCapacity(capacity, 0)
		d := memDirectory(t, mem, func(o *DirectoryOptions) { o.Set = set })
		set.Add(d)
		for i := range 105 {
			createLog(t, d, fmt.Sprint("idle", capacity, "-", i), LogOptions{})
		}
	}
	for i := range int32(4) {
		d, err := set.Place(LogID{Topic: "orders", Partition: i}, func(*Directory) bool { return true })
		noError(t, err)
		larger += slices.Index(set.All(), d)
		set.placement.measured = time.Now().Add(time.Hour)
	}
	if larger != 2 {
		t.Errorf("the larger disk got %d of 4 partitions", larger)
	}
}
