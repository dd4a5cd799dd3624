package schemas

import (
	"fmt"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/chronik-stream/chronik/internal/registry/state"
)

func TestATopicThatHasLostRecordsYieldsItsOtherSchemas(t *testing.T) {
	check := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	cluster, err := kfake.NewCluster(kfake.NumBrokers(1), kfake.SeedTopics(1, state.Topic))
	check(err)
	defer cluster.Close()
	cl, err := kgo.NewClient(kgo.SeedBrokers(cluster.ListenAddrs()...), kgo.DefaultProduceTopic(state.Topic))
	check(err)
	defer cl.Close()
	check(cl.ProduceSync(t.Context(), // without the counter, schema 7 and the version of schema 3
		kgo.KeyStringRecord("schema/1/", `{"guid":"095d71cf-1255-6b9d-5e33-0ad575b3df5d","schemaType":"AVRO","schema":"\"string\""}`),
		kgo.KeyStringRecord("version/1/a", `{"id":1,"copied":true,"sorted":true}`),
		kgo.KeyStringRecord("version/2/a", `{"id":7,"deleted":true}`),
		kgo.KeyStringRecord("schema/3/", `{"guid":"00000000-0000-0000-0000-000000000003","schemaType":"AVRO","schema":"\"int\""}`),
	).FirstErr())

	source, err := readBuiltIn(t.Context(), cl)
	check(err)
	if versions := source.Subjects["a"].Versions; len(versions) != 1 || versions[0].Text != `"string"` || !versions[0].Sorted {
		t.Errorf("got the versions %v; want only the first, with its mark as sorted", versions)
	}
	if versions := source.Subjects["chronik-recovered-3"].Versions; len(versions) != 1 || versions[0].ID != 3 {
		t.Errorf("got the versions %v for the schema that has lost its version; want one with ID 3", versions)
	}
	if !strings.Contains(fmt.Sprint(source.Lost), "soft-delete it again") {
		t.Errorf("the losses %v omit the soft deletion", source.Lost)
	}
	if source.MaxID != 7 || !strings.Contains(fmt.Sprint(source.Lost), `version 2 of "a" (ID 7)`) {
		t.Errorf("got the highest ID %d and the losses %v; want ID 7 in both", source.MaxID, source.Lost)
	}
}
