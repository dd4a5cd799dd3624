package console

import (
	"cmp"
	"encoding/base64"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"math"
	"net/http"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/chronik-stream/chronik/internal/ops"
	"github.com/chronik-stream/chronik/internal/ops/messages"
	"github.com/chronik-stream/chronik/internal/ops/serde"
)

const (
	maxShownHeaders = 200
	// maxProducedBytes exceeds what topics usually accept, so that the topic's own limit decides.
	maxProducedBytes = 96 << 20
)

// fetchRecord reads the record that the parameters "partition" and "offset" name.
func (r *request) fetchRecord() (found *kgo.Record, _ error) {
	partition, errPartition := r.number("partition", 0, math.MaxInt32)
	offset, errOffset := r.number("offset", 0, math.MaxInt64-1)
	reader, errReader := messages.NewReader(r.ctx, r.kafka, r.topic, false)
	if err := cmp.Or(errPartition, errOffset, errReader); err != nil {
		return nil, err
	}
	from, until := ops.OffsetSpec{Kind: ops.AtOffset, N: offset}, ops.OffsetSpec{Kind: ops.AtOffset, N: offset + 1}
	ranges, _, err := reader.Ranges(r.ctx, []int32{int32(partition)}, from, until)
	if len(ranges) == 0 {
		return nil, cmp.Or[error](err, kerr.LeaderNotAvailable)
	}
	err = reader.Read(r.ctx, ranges[0], func(record *kgo.Record) error {
		found = record
		return nil
	})
	if err == nil && found == nil {
		err = statusErrorf(http.StatusNotFound, "partition %d has no record at offset %d; retention or compaction may have removed it", partition, offset)
	}
	return found, err
}

type recordPage struct {
	*kgo.Record
	Parts        []recordPart
	ShownHeaders []kgo.RecordHeader
}

// recordPart is a key or a value.
type recordPart struct {
	serde.Payload
	Name string
	Size int
}

// UnknownSchema returns the id of the schema that a registry could supply, or 0.
func (p recordPart) UnknownSchema() int {
	if id, ok := serde.SchemaID(p.Data); ok && p.Err == nil {
		return id
	}
	return 0
}

func (r *request) record() (any, error) {
	found, err := r.fetchRecord()
	if err != nil {
		return nil, err
	}
	decoder := r.server.config.Decoder
	parts := []recordPart{{decoder.Key(r.ctx, found), "key", len(found.Key)}, {decoder.Value(r.ctx, found), "value", len(found.Value)}}
	return recordPage{found, parts, head(found.Headers, maxShownHeaders)}, nil
}

func (r *request) download(w http.ResponseWriter) error {
	found, err := r.fetchRecord()
	if err != nil {
		return err
	}
	part, data := "value", found.Value
	if r.get("part") == "key" {
		part, data = "key", found.Key
	}
	attach(w, fmt.Sprintf("%s-%d-%d.%s", r.topic, found.Partition, found.Offset, part))
	_, _ = w.Write(data)
	return nil
}

func (r *request) produce() (outcome, error) {
	partition, errPartition := r.number("partition", 0, math.MaxInt32)
	key, errKey := r.payload("key")
	value, errValue := r.payload("value")
	headers, errHeaders := r.pairs("headers")
	if err := cmp.Or(errPartition, errKey, errValue, errHeaders); err != nil {
		return outcome{}, err
	}
	record := &kgo.Record{Topic: r.topic, Partition: int32(partition), Value: value}
	if len(key) > 0 {
		record.Key = key
	}
	for _, h := range headers {
		record.Headers = append(record.Headers, kgo.RecordHeader{Key: h.name, Value: []byte(h.value)})
	}
	return r.send(record)
}

// payload returns the bytes of a key or value in the encoding that the form has selected.
func (r *request) payload(name string) (data []byte, err error) {
	value, encoding := r.form.Get(name), r.get(name+"-encoding")
	switch data = []byte(value); encoding {
	case "null":
		data = nil
	case "JSON":
		err = json.Unmarshal(data, new(json.RawMessage))
	case "hex":
		data, err = hex.DecodeString(strings.Join(strings.Fields(value), ""))
	case "base64":
		data, err = base64.StdEncoding.DecodeString(strings.TrimSpace(value))
	}
	if err != nil {
		return nil, ops.Invalidf("the %s is not valid %s: %v", name, encoding, err)
	}
	return data, nil
}

func (r *request) resend() (outcome, error) {
	found, err := r.fetchRecord()
	if err != nil {
		return outcome{}, err
	}
	return r.send(&kgo.Record{Topic: r.get("to"), Partition: -1, Key: found.Key, Value: found.Value, Headers: found.Headers})
}

// send produces a record, by its key if its partition is -1. It uses a separate client, whose closing abandons the
// record: a shared producer would keep retrying after the user has seen an error.
func (r *request) send(record *kgo.Record) (outcome, error) {
	topic, err := ops.DescribeTopic(r.ctx, r.kafka, record.Topic)
	if err != nil {
		return outcome{}, err
	}
	if n := len(topic.Partitions); int(record.Partition) >= n {
		return outcome{}, ops.Invalidf("topic %s has no partition %d; it has %s", record.Topic, record.Partition, ops.Plural(n, "partition"))
	}
	opts := append(slices.Clone(r.kafka.Opts()), kgo.ProducerBatchMaxBytes(maxProducedBytes), kgo.WithContext(r.ctx))
	if record.Partition >= 0 {
		opts = append(opts, kgo.RecordPartitioner(kgo.ManualPartitioner()))
	}
	producer, err := kgo.NewClient(opts...)
	if err != nil {
		return outcome{}, err
	}
	defer producer.Close()
	acknowledged := make(chan error, 1)
	producer.Produce(r.ctx, record, func(_ *kgo.Record, err error) { acknowledged <- err })
	select {
	case err := <-acknowledged:
		return noticef("Wrote offset %d to partition %d of %s", record.Offset, record.Partition, record.Topic), err
	case <-r.ctx.Done():
		return outcome{}, errors.New("the cluster did not acknowledge the record in time; check the topic before you send it again")
	}
}
