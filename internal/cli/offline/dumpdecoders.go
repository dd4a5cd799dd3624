package offline

import (
	"github.com/chronik-stream/chronik/internal/metadata"
	"github.com/chronik-stream/chronik/internal/record"
)

// topicDecoder decodes the records of an internal topic. A flag selects it, or the name of a partition's directory.
type topicDecoder struct {
	flag, topic string
	decode      func(record.Record) item
}

var topicDecoders = []topicDecoder{
	{"offsets", metadata.OffsetsTopic, offsetsRecord},
	{"transactions", metadata.TransactionStateTopic, transactionRecord},
	{"share-state", metadata.ShareGroupStateTopic, shareStateRecord},
	{"schema-registry", metadata.SchemaRegistryTopic, registryRecord},
}

// undecodedKey describes a record whose key is invalid or, without an error, of an unknown type.
func undecodedKey(key []byte, err error) item {
	if err != nil {
		return item{kind: "unreadable", fields: append([]field{{"error", err.Error()}}, bytesFields("key", key)...)}
	}
	return item{kind: "other", fields: bytesFields("key", key)}
}
