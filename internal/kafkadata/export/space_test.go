package export

import (
	"errors"
	"testing"

	"github.com/chronik-stream/chronik/internal/kafkadata"
	"github.com/chronik-stream/chronik/internal/kafkadata/kraft"
	"github.com/chronik-stream/chronik/internal/platform/vfs"
	"github.com/chronik-stream/chronik/internal/platform/vfs/vfstest"
	"github.com/chronik-stream/chronik/internal/storage"
)

func TestAConversionThatWouldFillTheDiskIsBlocked(t *testing.T) {
	const size = 64 << 10
	for _, c := range []struct {
		file              string
		logs              int32
		repeated, blocked bool
	}{
		{file: "reserve", logs: 7},
		{file: "reserve", logs: 9, blocked: true},
		{file: "reserve", logs: 9, repeated: true},
		{file: "kafka.original/0.log", logs: 7},
		{file: "kafka.original/0.index", logs: 7, blocked: true},
		{file: "foreign", logs: 7, blocked: true},
	} {
		disk := vfstest.NewMem()
		n := &Node{fs: disk, dirs: kafkadata.Dirs{Data: "/data", Metadata: "/data"}}
		if !c.repeated {
			n.Metadata = &Metadata{}
		}
		for index := range c.logs {
			n.Logs = append(n.Logs, storage.ClosedLog{ID: storage.LogID{Topic: "orders", Partition: index}, End: 1, NoProducers: true})
		}
		err := errors.Join(disk.MkdirAll("/data/kafka.original"), vfs.ReplaceFile(disk, n.path(c.file), make([]byte, size)))
		if err != nil {
			t.Fatal(err)
		}
		disk.SetCapacity(size, 0)
		findings, err := n.Check(&Snapshot{Image: kraft.NewImage()})
		if err != nil || (Blocked(findings) != nil) != c.blocked {
			t.Errorf("%+v: findings %v, error %v", c, findings, err)
		}
	}
}
