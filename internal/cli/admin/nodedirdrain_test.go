package admin

import (
	"slices"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"

	adminv1 "github.com/chronik-stream/chronik/proto/admin/v1"
)

func TestDirWork(t *testing.T) {
	with := func(size int64, future bool) kadm.DescribedLogDir {
		return kadm.DescribedLogDir{Topics: kadm.DescribedLogDirTopics{"t": {0: {Topic: "t", Size: size, IsFuture: future}}}}
	}
	empty, offline := kadm.DescribedLogDir{}, kadm.DescribedLogDir{Err: kerr.KafkaStorageError}
	for _, c := range []struct {
		name           string
		drained, other kadm.DescribedLogDir
		isr            []int32
		partitions     int32
		bytes          int64
		reasons        int
	}{
		{"moving", with(100, false), with(30, true), []int32{1, 2}, 1, 70, 0},
		{"moving in", with(30, true), with(100, false), []int32{1, 2}, 0, 0, 0},
		{"moved", empty, with(100, false), []int32{2}, 0, 0, 0},
		{"the log is not open yet", empty, empty, []int32{2}, 1, 0, 0},
		{"the replica is in another, offline directory", empty, offline, []int32{2}, 0, 0, 0},
		{"offline", offline, empty, []int32{2}, 1, 0, 0},
		{"offline and copying", offline, with(30, false), []int32{2}, 1, 0, 0},
		{"offline and copied", offline, with(100, false), []int32{1, 2}, 0, 0, 0},
		{"both are offline", offline, offline, []int32{2}, 1, 0, 1},
	} {
		c.drained.Dir, c.other.Dir = "/a", "/b"
		replicas := []*adminv1.ListNeededLogsResponse_Replica{{Topic: "t", InSync: slices.Contains(c.isr, 1)}}
		work := dirWork(nodeDir{1, "/a"}, kadm.DescribedLogDirs{"/a": c.drained, "/b": c.other}, replicas, false)
		if work.GetPartitions() != c.partitions || work.GetBytes() != c.bytes || len(work.GetWaiting()) != c.reasons {
			t.Errorf("%s: got %v", c.name, work)
		}
	}
}

func TestTheDrainOfAForgottenDirectoryWaitsForTheCopies(t *testing.T) {
	dirs := kadm.DescribedLogDirs{"/b": {Dir: "/b", Topics: kadm.DescribedLogDirTopics{"t": {0: {Topic: "t"}}}}}
	for inSync, want := range map[bool]int32{false: 1, true: 0} {
		replicas := []*adminv1.ListNeededLogsResponse_Replica{{Topic: "t", InSync: inSync}}
		if got := dirWork(nodeDir{1, "/a"}, dirs, replicas, true).GetPartitions(); got != want {
			t.Errorf("in sync: %t; %d partitions remain, want %d", inSync, got, want)
		}
	}
}

func TestADrainNamesTheLogsThatFitNowhere(t *testing.T) {
	dir := kadm.DescribedLogDir{Topics: kadm.DescribedLogDirTopics{
		"small":    {0: {Topic: "small", Size: 200}},
		"large":    {0: {Topic: "large", Size: 201}},
		"leaving":  {0: {Topic: "leaving", Size: 500}},
		"arriving": {0: {Topic: "arriving", Size: 500, IsFuture: true}},
	}}
	target := kadm.DescribedLogDir{TotalBytes: 1000, UsableBytes: 300, Topics: kadm.DescribedLogDirTopics{"leaving": {0: {IsFuture: true}}}}
	if got := oversized(dir, []kadm.DescribedLogDir{target}); len(got) != 1 || got[0] != "large-0" {
		t.Errorf("got %v, want large-0", got)
	}
	if got := oversized(dir, []kadm.DescribedLogDir{target, {TotalBytes: -1, UsableBytes: -1}}); got != nil {
		t.Errorf("got %v with a disk of unknown size", got)
	}
}

func TestADrainAddsUpTheSizesOfItsLogs(t *testing.T) {
	dir := kadm.DescribedLogDir{Topics: kadm.DescribedLogDirTopics{"a": {0: {Topic: "a", Size: 110}}, "b": {0: {Topic: "b", Size: 150}}}}
	targets := []kadm.DescribedLogDir{{TotalBytes: 1000, UsableBytes: 300}}
	if got := oversized(dir, targets); len(got) != 1 || got[0] != "a-0" {
		t.Errorf("got %v, want a-0", got)
	}
}

func TestADrainEstimatesTheSizeOfOfflineReplicas(t *testing.T) {
	type replicas = []*adminv1.ListNeededLogsResponse_Replica
	all := kadm.DescribedAllLogDirs{
		1: { // the first has room for 250 bytes, and moves can add 200 to the second
			"/a": {Dir: "/a", TotalBytes: 1000, UsableBytes: 300, Topics: kadm.DescribedLogDirTopics{"here": {0: {Size: 7}}}},
			"/b": {Dir: "/b", TotalBytes: 1000, UsableBytes: 300},
		},
		2: {"/a": {Topics: kadm.DescribedLogDirTopics{
			"large": {0: {Size: 260}}, "here": {0: {Size: 200}}, "x": {0: {Size: 200}}, "y": {0: {Size: 200}}, "z": {0: {Size: 200}},
			"p": {0: {Size: 140}, 1: {Size: 140}, 2: {Size: 140}}, "q": {0: {Size: 210}, 1: {Size: 210}},
		}}},
		3: {"/a": {Topics: kadm.DescribedLogDirTopics{"large": {0: {Size: 100}}}}},
	}
	for name, c := range map[string]struct {
		replicas replicas
		fit      bool
	}{
		"one for each disk":       {replicas{{Topic: "x"}, {Topic: "y"}, {Topic: "here", InSync: true}}, true},
		"an unfinished copy":      {replicas{{Topic: "x"}, {Topic: "y"}, {Topic: "here"}}, false},
		"too many":                {replicas{{Topic: "x"}, {Topic: "y"}, {Topic: "z"}}, false},
		"only the sum fits":       {replicas{{Topic: "p"}, {Topic: "p", Partition: 1}, {Topic: "p", Partition: 2}}, false},
		"too large for a move":    {replicas{{Topic: "q"}, {Topic: "q", Partition: 1}}, false},
		"larger than each disk":   {replicas{{Topic: "large"}}, false},
		"on another offline disk": {replicas{{Topic: "x"}, {Topic: "large", AwaitedElsewhere: true}}, true},
	} {
		if names, size := oversizedCopies(all[1], all[1].Sorted(), c.replicas, all); (size == 0) != c.fit {
			t.Errorf("%s: no room for %v", name, names)
		}
	}
}

func TestACordonedReplacementCountsOnlyAsTheLastChoice(t *testing.T) {
	other, disk := kadm.DescribedLogDir{Dir: "/b", UsableBytes: 1}, &adminv1.ReplaceDiskResponse_Disk{FreeBytes: 10}
	dirs := kadm.DescribedLogDirs{"/a": {Dir: "/a", Err: kerr.KafkaStorageError, UsableBytes: -1}, "/b": other}
	for name, c := range map[string]struct {
		open   []kadm.DescribedLogDir
		closed bool
		free   int64
	}{
		"none":           {[]kadm.DescribedLogDir{other}, false, 11},
		"the new disk":   {[]kadm.DescribedLogDir{other}, true, 1},
		"the other disk": {nil, false, 10},
		"both":           {nil, true, 11},
	} {
		var free int64
		for _, d := range withNewDisk(dirs, c.open, disk, c.closed) {
			free += d.UsableBytes
		}
		if free != c.free {
			t.Errorf("%s cordoned: got %d free bytes, want %d", name, free, c.free)
		}
	}
}

func TestDirectoriesOnOneFileSystemShareTheirRoom(t *testing.T) {
	dirs := []kadm.DescribedLogDir{
		{Dir: "/a", UsableBytes: 300, Topics: kadm.DescribedLogDirTopics{"t": {0: {}}}},
		{Dir: "/b", UsableBytes: 300, Topics: kadm.DescribedLogDirTopics{"t": {1: {}}}},
		{Dir: "/c"},
		{Dir: "/unknown1"},
		{Dir: "/unknown2"},
	}
	got := byFileSystem(dirs, map[string]uint64{"/a": 1, "/b": 1, "/c": 2})
	if len(got) != 4 || got[0].UsableBytes != 300 || len(got[0].Topics["t"]) != 2 || len(dirs[0].Topics["t"]) != 1 {
		t.Errorf("got %v from %v, want only /a and /b merged", got, dirs)
	}
}

func TestNamesPath(t *testing.T) {
	for message, want := range map[string]bool{
		"cannot drain /data1, because":  true,
		"from /data10 to /data1":        true,
		"/data1/t-0/0.log is missing":   true,
		"cannot drain /data10, because": false,
		"from /mnt/data1 to /data1-new": false,
		"":                              false,
	} {
		if got := namesPath(message, "/data1"); got != want {
			t.Errorf("%q: got %t, want %t", message, got, want)
		}
	}
}
