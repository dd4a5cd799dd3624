package kafkadata

import (
	"path/filepath"
	"testing"

	"github.com/chronik-stream/chronik/internal/kafkadata/kraft"
	"github.com/chronik-stream/chronik/internal/metadata"
	"github.com/chronik-stream/chronik/internal/record"
)

func TestTheRegistryTopicMustBeFromAnExport(t *testing.T) {
	for lastKey, accepted := range map[string]bool{"version/1/orders-value": true, `{"keytype":"NOOP","magic":0}`: false} {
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
		f.write("__schema_registry-0/"+offsetName(0, logSuffix), string(must(b.Build())))
		f.write("__schema_registry-0/partition.metadata", "version: 0\ntopic_id: "+id.String())

		if _, err := f.tryImport(); accepted {
			f.ok(err)
		} else {
			f.wantError(err, errForeignKey.Error())
		}
	}
}
