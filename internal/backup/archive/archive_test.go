package archive

import (
	"errors"
	"testing"

	"github.com/chronik-stream/chronik/internal/backup/point"
	"github.com/chronik-stream/chronik/internal/metadata"
	"github.com/chronik-stream/chronik/internal/objectstore"
	"github.com/chronik-stream/chronik/internal/objectstore/storetest"
)

func TestACopyReplacesALostIndexOrBase(t *testing.T) {
	p := metadata.BackupPoint{Cluster: "c", ID: 1, Nonce: 1}
	chain := point.Chain{Position: point.Position{End: 1}, Extents: []point.Extent{{Size: 2, FooterSize: 1, End: 1}}}
	x := &point.Index{Logs: []*point.Log{{End: 1, Chain: chain}}}
	base := point.NewBase(point.IndexOf(p), x)
	index, _, indexErr := x.Encode(base)
	encodedBase, baseErr := base.Encode()
	if err := errors.Join(indexErr, baseErr); err != nil {
		t.Fatal(err)
	}
	contents := map[point.Kind][]byte{point.KindIndex: index, point.KindBase: encodedBase}
	for lost := range contents {
		store := storetest.NewMem()
		put := func(kind point.Kind, content []byte) {
			if err := objectstore.PutBytes(t.Context(), store, base.Name.Key(p.Cluster, kind), content); err != nil {
				t.Fatal(err)
			}
		}
		wantFault := func(a *Archive) {
			t.Helper()
			_, err := a.Load(t.Context(), p)
			if bad, named := errors.AsType[*ObjectError](err); !named || bad.Key != base.Name.Key(p.Cluster, lost) {
				t.Errorf("without the %s, the error is %v", lost, err)
			}
		}
		for kind, content := range contents {
			put(kind, content)
			put(kind.Copy(), content)
		}
		put(lost, []byte("corrupt"))
		if got, err := New(store, p.Cluster).Load(t.Context(), p); err != nil || len(got.Logs[0].Extents(0)) != 1 {
			t.Errorf("without the %s, the index is %+v: %v", lost, got, err)
		}
		wantFault(New(store, p.Cluster).Strict())
		put(lost.Copy(), nil)
		wantFault(New(store, p.Cluster))
	}
}
