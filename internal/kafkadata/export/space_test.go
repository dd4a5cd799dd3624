package export

import (
	"errors"
	"path"
	"strings"
	"testing"

	"github.com/chronik-stream/chronik/internal/kafkadata"
	"github.com/chronik-stream/chronik/internal/kafkadata/kraft"
	"github.com/chronik-stream/chronik/internal/platform/vfs"
	"github.com/chronik-stream/chronik/internal/platform/vfs/vfstest"
	"github.com/chronik-stream/chronik/internal/storage"
)

// roomyDisk has space that its sizes do not show.
type roomyDisk struct {
	*vfstest.Mem
	preallocated int64 // beyond the end of raft.db
	privileged   bool  // its free space is reserved for this user
}

func (d roomyDisk) ReadDir(name string) ([]vfs.FileInfo, error) {
	entries, err := d.Mem.ReadDir(name)
	for i := range entries {
		if entries[i].Name == "raft.db" {
			entries[i].Allocated += d.preallocated
		}
	}
	return entries, err
}

func (d roomyDisk) Usage(name string) (total, free uint64, err error) {
	total, free, err = d.Mem.Usage(name)
	if d.privileged {
		free = 0
	}
	return total, free, err
}

func TestAConversionThatWouldFillTheDiskIsBlocked(t *testing.T) {
	const size, block, shareSegment = 128 << 10, 1024, "__share_group_state-0/00000000000000000000.log"
	for name, c := range map[string]struct {
		file                              string
		logs                              int32
		free                              uint64
		inodes, metadata                  int
		disk                              roomyDisk
		stale, repeated, skipped, blocked bool
	}{
		"within the reserve":   {file: "reserve", logs: 40},
		"beyond the reserve":   {file: "reserve", logs: 60, blocked: true},
		"stale followers":      {file: "reserve", logs: 60, stale: true},
		"repeated":             {file: "reserve", logs: 60, repeated: true},
		"overridden":           {file: "reserve", logs: 60, skipped: true},
		"originals":            {file: "kafka.original/0.log", logs: 40},
		"foreign file":         {file: "foreign", logs: 40, blocked: true},
		"preallocated":         {file: "__raft_metadata-0/raft.db", logs: 80, free: size / 4, disk: roomyDisk{preallocated: size}},
		"no room to begin":     {file: "__raft_metadata-0/raft.db", blocked: true},
		"reserved for root":    {file: "foreign", logs: 40, free: 2 * size, disk: roomyDisk{privileged: true}},
		"share state":          {file: shareSegment, free: size, blocked: true},
		"room for share state": {file: shareSegment, free: 2 * size},
		"large metadata":       {file: "reserve", logs: 40, metadata: 30000, blocked: true},
		"few inodes":           {file: "reserve", logs: 40, free: 1 << 30, inodes: 200, blocked: true},
		"enough inodes":        {file: "reserve", logs: 40, free: 1 << 30, inodes: 320},
		"dynamic inodes":       {file: "reserve", logs: 40, free: size, inodes: 200},
	} {
		c.disk.Mem = vfstest.NewMem()
		n := &Node{fs: c.disk, dirs: kafkadata.Dirs{Data: "/data", Metadata: "/data"}, SkipSpaceCheck: c.skipped}
		if !c.repeated {
			n.Metadata = &Metadata{}
		}
		write := func(file string, bytes uint64) {
			err := errors.Join(c.disk.MkdirAll(path.Dir(n.path(file))), vfs.ReplaceFile(c.disk, n.path(file), make([]byte, bytes)))
			if err != nil {
				t.Fatal(err)
			}
		}
		write(metaName, block)
		write(c.file, size)
		n.Logs = []storage.ClosedLog{{ID: storage.LogID{Topic: "__share_group_state"}}}
		for index := range c.logs {
			id := storage.LogID{Topic: "orders", Partition: index}
			n.Logs = append(n.Logs, storage.ClosedLog{ID: id, End: 1, NoProducers: true})
			write(id.String()+"/00000000000000000000.log", 1)
			if c.stale {
				n.Stale = append(n.Stale, id.String())
			}
		}
		const large = 1 << 40
		c.disk.SetCapacity(large, 0)
		_, free, err := c.disk.Mem.Usage("/data")
		if err != nil {
			t.Fatal(err)
		}
		c.disk.SetCapacity(large-free+c.free, c.inodes)
		image := kraft.NewImage()
		image.Configs[kraft.Resource{Name: "orders"}] = map[string]string{"long": strings.Repeat("x", c.metadata)}
		findings, err := n.Check(&Snapshot{Image: image})
		if err != nil || (Blocked(findings) != nil) != c.blocked {
			t.Errorf("%s: findings %v, error %v", name, findings, err)
		}
		left, err := vfs.Exists(c.disk, n.path("reserve.tmp"))
		if left || err != nil {
			t.Errorf("%s: the probe remains, error %v", name, err)
		}
	}
}

// On XFS, the conversion of 1,500 logs with one record each occupies 21.6 MiB, and fails with less than about 2 MiB left.
func TestTheEstimateCoversTheInodesAndDirectoriesOfXFS(t *testing.T) {
	disk := vfstest.NewMem()
	n := &Node{fs: disk, dirs: kafkadata.Dirs{Data: "/data"}}
	err := errors.Join(disk.MkdirAll("/data"), vfs.ReplaceFile(disk, n.path(metaName), make([]byte, 4096)))
	for index := range int32(1500) {
		id := storage.LogID{Topic: "orders", Partition: index}
		n.Logs = append(n.Logs, storage.ClosedLog{ID: id, End: 1, NoProducers: true})
		err = errors.Join(err, disk.MkdirAll(n.logPath(id)), vfs.ReplaceFile(disk, n.logPath(id)+"/00000000000000000000.log", []byte{0}))
	}
	var g growth
	err = errors.Join(err, n.addLogs(&g, "/data"))
	if xfs, other := g.peak(true)>>20, g.peak(false)>>20; err != nil || xfs < 24 || xfs > 26 || other > 12 {
		t.Errorf("%d MiB on XFS, and %d MiB elsewhere; error %v", xfs, other, err)
	}
}
