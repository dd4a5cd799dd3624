package upgrade

import (
	"encoding/json"
	"fmt"
	"net/http"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/sr"

	"github.com/chronik-stream/chronik/internal/metadata"
	"github.com/chronik-stream/chronik/internal/platform/vfs"
	"github.com/chronik-stream/chronik/internal/record"
	"github.com/chronik-stream/chronik/internal/registry/loss"
)

const importedSchemaID = 5_000_001

// openWithImport starts the fixture with the counter that an import of importedSchemaID leaves in the earlier release.
func (s *services) openWithImport() fakeNode {
	const path = "/data/" + metadata.SchemaRegistryTopic + "-0/00000000000000000000.log"
	t, n := s.t, s.load()
	files := n.Nodes[0].Files()
	segment, err := vfs.ReadFile(files, path)
	must(t, err)
	last := record.Batch(segment)
	for last.Length() < len(last) {
		last = last[last.Length():]
	}
	b := record.NewBuilder()
	b.BaseOffset, b.LeaderEpoch = last.LastOffset()+1, last.LeaderEpoch()
	b.Add(last.MaxTimestamp(), []byte("counter/0/"), fmt.Appendf(nil, `{"lastId":%d}`, importedSchemaID))
	batch, err := b.Build()
	must(t, err)
	must(t, vfs.ReplaceFileDurable(files, path, append(segment, batch...)))
	must(t, files.Remove("/data/clean-shutdown"))
	n.start()
	if floor := n.idFloor(); floor < importedSchemaID {
		t.Fatalf("the registry has not loaded the import: its floor is %d", floor)
	}
	return n
}

// idFloor returns the ID above which the next schema gets its own. It writes nothing.
func (n fakeNode) idFloor() int {
	time.Sleep(5 * time.Second) // in fake time, until the node is idle
	req, err := http.NewRequestWithContext(n.t.Context(), http.MethodGet, n.Nodes[0].RegistryURL()+"/chronik/id-floor", nil)
	must(n.t, err)
	resp, err := n.HTTPClient("client").Do(req)
	must(n.t, err)
	defer resp.Body.Close()
	var body struct{ IDFloor int }
	must(n.t, json.NewDecoder(resp.Body).Decode(&body))
	return body.IDFloor
}

// loseSchemasTwice runs before the cluster upgrade. The second loss may include the IDs that have followed the first.
func (s *services) loseSchemasTwice() {
	t, n := s.t, s.openWithImport()
	previous := importedSchemaID
	for i := range 2 {
		n.Kill()
		must(t, loss.Mark(n.Nodes[0].Files(), "/data"))
		n.start()
		floor := n.idFloor()
		if floor/metadata.SchemaIDRange <= previous/metadata.SchemaIDRange {
			t.Fatalf("after loss %d, IDs continue above %d, in the range of %d", i+1, floor, previous)
		}
		previous = floor
	}
	if id := register(t, n.registry(), "new", sr.Schema{Schema: `"long"`}); id <= previous {
		t.Errorf("a new schema gets the ID %d, want one above %d", id, previous)
	}
}

// deleteRegistry deletes the only log that has the imported ID, without a write by this version.
func (s *services) deleteRegistry() {
	t, n := s.t, s.openWithImport()
	upgradeFeatures(t.Context(), t, kadm.NewClient(n.connect()))
	listening := n.Nodes[0].Properties
	restart := func(properties map[string]string) {
		n.Kill()
		n.Nodes[0].Properties = properties
		n.start()
	}
	restart(nil)
	_, err := kadm.NewClient(n.connect()).DeleteTopic(t.Context(), metadata.SchemaRegistryTopic)
	must(t, err)
	restart(listening)
	if id := register(t, n.registry(), "new", sr.Schema{Schema: `"long"`}); id <= importedSchemaID {
		t.Errorf("a new schema gets the ID %d, want one above %d", id, importedSchemaID)
	}
}
