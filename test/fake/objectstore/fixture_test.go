package objectstore

import (
	"archive/zip"
	"bytes"
	"flag"
	"io/fs"
	"os"
	"strconv"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/chronik-stream/chronik/internal/backup/archive"
	"github.com/chronik-stream/chronik/internal/backup/point"
	"github.com/chronik-stream/chronik/internal/objectstore"
	"github.com/chronik-stream/chronik/internal/testutil/testcluster"
)

// Once a release has written a format, its fixture must not change. Add another one for a new format.
var update = flag.Bool("update", false, "regenerate the stored restore points")

const fixture = "testdata/format-1.zip"

// TestAStoredPointRestores restores the store of loseCluster as an earlier build wrote it, a month later. That is past
// the retention of its records and committed offsets.
func TestAStoredPointRestores(t *testing.T) {
	testcluster.SkipShort(t)
	t.Parallel()
	// The watchdog of testcluster.Bubble would wake up in each second of the month.
	synctest.Test(t, func(t *testing.T) {
		if *update {
			writeFixture(t, loseCluster(t).store)
			return
		}
		time.Sleep(30 * 24 * time.Hour)
		lost := &lostCluster{store: readFixture(t), history: []string{"history0", "history1", "history2"}}
		for i := range 10 * orderPartitions {
			offset := i / orderPartitions
			lost.acked = append(lost.acked, &kgo.Record{Partition: int32(i % orderPartitions), Offset: int64(offset), Value: []byte(strconv.Itoa(offset))})
		}
		clusters, err := archive.Clusters(t.Context(), lost.store)
		testcluster.Must(t, err)
		a := archive.New(lost.store, clusters[0])
		points, err := a.Points(t.Context())
		testcluster.Must(t, err)
		index, err := a.Load(t.Context(), points[len(points)-1])
		testcluster.Must(t, err)
		lost.image, err = index.Image()
		testcluster.Must(t, err)
		lost.checkRestore(t, setup{store: newStore("own"), from: lost.store})
	})
}

func writeFixture(t *testing.T, s *store) {
	var packed bytes.Buffer
	w := zip.NewWriter(&packed)
	for _, key := range s.keys(t, "") {
		content, err := objectstore.ReadAll(t.Context(), s, key, point.MaxSize)
		testcluster.Must(t, err)
		f, err := w.Create(key)
		testcluster.Must(t, err)
		_, err = f.Write(content)
		testcluster.Must(t, err)
	}
	testcluster.Must(t, w.Close())
	testcluster.Must(t, os.WriteFile(fixture, packed.Bytes(), 0o644))
}

func readFixture(t *testing.T) *store {
	r, err := zip.OpenReader(fixture)
	testcluster.Must(t, err)
	defer r.Close()
	s := newStore("backups")
	for _, f := range r.File {
		content, err := fs.ReadFile(r, f.Name)
		testcluster.Must(t, err)
		testcluster.Must(t, objectstore.PutBytes(t.Context(), s, f.Name, content))
	}
	return s
}
