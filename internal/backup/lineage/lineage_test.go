package lineage

import (
	"bytes"
	"slices"
	"strings"
	"testing"

	"github.com/chronik-stream/chronik/internal/backup/point"
	"github.com/chronik-stream/chronik/internal/metadata"
	"github.com/chronik-stream/chronik/internal/objectstore"
	"github.com/chronik-stream/chronik/internal/objectstore/storetest"
	metadatav1 "github.com/chronik-stream/chronik/proto/metadata/v1"
)

func TestListFindsOrigins(t *testing.T) {
	store := storetest.NewMem()
	put := func(key string, content []byte, err error) {
		t.Helper()
		if err == nil {
			err = objectstore.PutBytes(t.Context(), store, key, content)
		}
		if err != nil {
			t.Fatal(err)
		}
	}
	name := func(cluster string, id int64) metadata.BackupPoint {
		put(point.ClusterKey(cluster), nil, nil)
		return metadata.BackupPoint{Cluster: cluster, ID: id, Time: id * 1000, Nonce: 1}
	}
	putRoot := func(p metadata.BackupPoint, w *point.Writer) {
		content, err := point.Root{BackupPoint: p, Writer: w}.Encode()
		put(point.RootKey(p), content, err)
	}
	putRoot(name("a", 1), &point.Writer{})
	putRoot(name("b", 2), &point.Writer{Origin: point.Origin{Cluster: "a", ID: 1, Time: 1000}})
	put(point.RootKey(name("b", 3)), []byte("corrupt"), nil)
	put(point.RootKey(name("d", 5)), []byte("corrupt"), nil)

	// Release 0.4.0 records the origin only in the metadata.
	old := name("c", 4)
	putRoot(old, nil)
	img, _ := metadata.Empty().Apply(1, []*metadata.Record{
		metadata.RestoreOriginRecord(&metadatav1.RestoreOrigin{Store: "s3://old", ClusterId: "b", PointId: 2, PointTimeMs: 2000}),
	})
	var snapshot bytes.Buffer
	if err := metadata.WriteSnapshot(&snapshot, img); err != nil {
		t.Fatal(err)
	}
	index, _, err := (&point.Index{Metadata: snapshot.Bytes()}).Encode(&point.Base{})
	put(point.IndexOf(old).Key("c", point.KindIndex), index, err)

	clusters, err := List(t.Context(), store)
	const want = "a (newest point at 1970-01-01T00:00:01Z), " +
		"b (newest point at 1970-01-01T00:00:03Z, restored from point 1 of a at 1970-01-01T00:00:01Z), " +
		"c (newest point at 1970-01-01T00:00:04Z, restored from point 2 of b at 1970-01-01T00:00:02Z), " +
		"d (newest point at 1970-01-01T00:00:05Z, unknown origin: object d/backup/points/"
	if got := Join(clusters); err != nil || !strings.HasPrefix(got, want) {
		t.Errorf("got %s, %v\nwant %s", got, err, want)
	}
}

func TestDescendants(t *testing.T) {
	cluster := func(id, origin string, newest int64) Cluster {
		return Cluster{ID: id, Origin: point.Origin{Cluster: origin}, Newest: metadata.BackupPoint{Time: newest}}
	}
	clusters := []Cluster{
		cluster("grandchild", "child", 9), cluster("child", "source", 5), cluster("source", "parent", 3),
		cluster("sibling", "parent", 10), cluster("unrelated", "", 10),
		{ID: "unknown", Unreadable: "corrupt"},
	}
	var got []string
	for _, c := range Descendants(clusters, "source") {
		got = append(got, c.ID)
	}
	if want := []string{"grandchild", "child", "unknown"}; !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}
