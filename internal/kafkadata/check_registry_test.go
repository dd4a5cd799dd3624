package kafkadata

import (
	"path/filepath"
	"strings"
	"testing"

	"github.com/chronik-stream/chronik/internal/kafkadata/kraft"
	"github.com/chronik-stream/chronik/internal/metadata"
	"github.com/chronik-stream/chronik/internal/record"
)

var registrySegment = "__schema_registry-0/" + offsetName(0, logSuffix)

// registryFixture has only the registry's topic, whose last record has a key.
func registryFixture(t *testing.T, lastKey string) *fixture {
	f, id := newFixture(t), kraft.UUID{8}
	b := record.NewBuilder()
	b.LeaderEpoch = 1
	for _, data := range []any{kraft.Topic{Name: metadata.SchemaRegistryTopic, TopicID: id}, kraft.Partition{TopicID: id, Replicas: []int32{1}}} {
		_, value, err := kraft.Record{Data: data}.Encode()
		f.ok(err)
		b.Add(firstTime, nil, value)
	}
	f.write(filepath.Join(metadataLogName, offsetName(0, logSuffix)), string(must(b.Build())))
	f.remove("orders-0")
	b.Reset()
	b.Add(firstTime, []byte("counter/0/"), nil)
	b.Add(firstTime, []byte(lastKey), nil)
	f.write(registrySegment, string(must(b.Build())))
	f.write("__schema_registry-0/partition.metadata", "version: 0\ntopic_id: "+id.String())
	return f
}

func TestTheRegistryTopicMustBeFromAnExport(t *testing.T) {
	for lastKey, accepted := range map[string]bool{"version/1/orders-value": true, `{"keytype":"NOOP","magic":0}`: false} {
		f := registryFixture(t, lastKey)
		if _, err := f.tryImport(); accepted {
			f.ok(err)
		} else {
			f.wantError(err, errForeignKey.Error())
		}
	}
}

func TestACorruptRegistryLogIsNoReasonToDeleteTheTopic(t *testing.T) {
	f := registryFixture(t, "version/1/orders-value")
	for _, suffix := range []string{indexSuffix, timeIndexSuffix} { // with them, the check of the log reads only headers
		f.write("__schema_registry-0/"+offsetName(0, suffix), "")
	}
	f.write("__schema_registry-0/leader-epoch-checkpoint", "0\n1\n1 0\n")
	f.corrupt(registrySegment, 70)
	_, err := f.tryImport()
	if f.wantError(err, recopyRemedy); strings.Contains(err.Error(), "delete it") {
		t.Errorf("the remedy discards the schemas: %v", err)
	}
}
