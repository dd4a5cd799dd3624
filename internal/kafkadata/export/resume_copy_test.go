package export

import (
	"errors"
	"strings"
	"testing"

	"github.com/chronik-stream/chronik/internal/kafkadata"
	"github.com/chronik-stream/chronik/internal/kafkadata/kraft"
	"github.com/chronik-stream/chronik/internal/platform/vfs"
	"github.com/chronik-stream/chronik/internal/platform/vfs/vfstest"
	"github.com/chronik-stream/chronik/internal/storage"
	"github.com/chronik-stream/chronik/internal/storage/datadir"
)

func TestAnExportDoesNotResumeOnAnOlderCopyOfADirectory(t *testing.T) {
	disk, owner, id := vfstest.NewMem(), kraft.UUID{1}, kraft.UUID{2}
	for dir, sequence := range map[string]int64{"/current": 5, "/moved": 5, "/older": 4, "/converted": 5} {
		err := errors.Join(disk.MkdirAll(dir), datadir.SaveMeta(disk, dir, &datadir.Meta{DirectoryID: id, Owner: owner}),
			storage.WriteImported(disk, dir, nil), datadir.WriteCleanShutdown(disk, dir, 7),
			datadir.SaveExtent(disk, dir, id, datadir.Extent{Sequence: sequence}))
		if err != nil {
			t.Fatal(err)
		}
	}
	n := &Node{fs: disk, Directory: owner, BrokerEpoch: 7, dirs: kafkadata.Dirs{Data: "/data", Others: []string{"/current"}}}
	err := errors.Join(n.readOthers(), n.removeOwnFiles("/converted"))
	if err != nil {
		t.Fatal(err)
	}
	for dir, rejected := range map[string]bool{"/moved": false, "/converted": false, "/older": true} {
		n.dirs.Others = []string{dir}
		err := n.locateOthers()
		if (err != nil) != rejected || rejected && !strings.Contains(err.Error(), "another copy") {
			t.Errorf("%s: %v", dir, err)
		}
	}
}

func TestAnExportIsNotRepeatedOnADirectoryThatKafkaHasUsed(t *testing.T) {
	const marker = "/other/.kafka_cleanshutdown"
	for name, runKafka := range map[string]func(vfs.FS) error{
		"killed":  func(disk vfs.FS) error { return disk.Remove(marker) },
		"stopped": func(disk vfs.FS) error { return vfs.ReplaceFile(disk, marker, []byte(`{"version":0,"brokerEpoch":9}`)) },
	} {
		disk := vfstest.NewMem()
		n := &Node{
			fs: disk, BrokerEpoch: 7, Others: []Secondary{{ID: kraft.UUID{2}}},
			dirs: kafkadata.Dirs{Data: "/data", Others: []string{"/other"}},
		}
		err := errors.Join(disk.MkdirAll("/data"), disk.MkdirAll("/other"), n.writeCheckpoints("/other", nil), n.commit(),
			n.locateOthers(), runKafka(disk))
		if err != nil {
			t.Fatal(err)
		}
		err = n.locateOthers()
		if err == nil || !strings.Contains(err.Error(), "Kafka has run on /other") {
			t.Errorf("%s: %v", name, err)
		}
	}
}
