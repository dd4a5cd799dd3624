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

	"github.com/chronik-stream/chronik/internal/client"
	"github.com/chronik-stream/chronik/internal/client/messages"
	"github.com/chronik-stream/chronik/internal/client/replay"
	"github.com/chronik-stream/chronik/internal/client/serde"
)

const (
	maxShownHeaders = 200
	// maxProducedBytes exceeds what topics usually accept, so that the topic's own limit decides.
	maxProducedBytes = 96 << 20
)

// fetchRecord reads the record that the parameters "partition" and "offset" name.
func (r *request) fetchRecord() (found messages.Record, _ error) {
	partition, errPartition := r.number("partition", 0, math.MaxInt32)
	offset, errOffset := r.number("offset", 0, math.MaxInt64-1)
	reader, errReader := messages.NewReader(r.ctx, r.kafka, r.topic, false)
	if err := cmp.Or(errPartition, errOffset, errReader); err != nil {
		return found, err
	}
	from, until := client.OffsetSpec{Kind: client.AtOffset, N: offset}, client.OffsetSpec{Kind: client.AtOffset, N: offset + 1}
	ranges, _, err := reader.Ranges(r.ctx, []int32{int32(partition)}, from, until)
	if len(ranges) == 0 {
		return found, cmp.Or[error](err, kerr.LeaderNotAvailable)
	}
	err = reader.Read(r.ctx, ranges[0], func(record messages.Record) error {
		found = record
		return nil
	})
	if err == nil && found.Record == nil {
		err = statusErrorf(http.StatusNotFound, "partition %d has no record at offset %d; retention or compaction may have removed it", partition, offset)
	}
	return found, err
}

type recordPage struct {
	messages.Record
	Parts        []recordPart
	ShownHeaders []kgo.RecordHeader
	Origin       string // the source topic of a dead letter
}

// recordPart is a key or a value.
type recordPart struct {
	serde.Payload
	Name  string
	Size  int
	Draft *draft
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
	decoder, err := r.decoder()
	if err != nil {
		return nil, err
	}
	d := decoder.Decode(r.ctx, found.Record)
	parts := []recordPart{{d.Key, "key", len(found.Key), newDraft(found.Key)}, {d.Value, "value", len(found.Value), newDraft(found.Value)}}
	origin, _ := replay.Origin(found.Headers)
	return recordPage{found, parts, head(d.Headers, maxShownHeaders), origin}, nil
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
	headers, errHeaders := r.headers()
	if err := cmp.Or(errPartition, errKey, errValue, errHeaders); err != nil {
		return outcome{}, err
	}
	record := &kgo.Record{Topic: r.topic, Partition: int32(partition), Value: value, Headers: headers}
	if len(key) > 0 {
		record.Key = key
	}
	if err := r.encode(record); err != nil {
		return outcome{}, err
	}
	return r.send(record)
}

func (r *request) headers() (headers []kgo.RecordHeader, _ error) {
	pairs, err := r.pairs("headers")
	for _, p := range pairs {
		headers = append(headers, kgo.RecordHeader{Key: p.name, Value: []byte(p.value)})
	}
	return headers, err
}

// payload returns the bytes of a key or value in the encoding that the form has selected.
func (r *request) payload(name string) (data []byte, err error) {
	value, encoding := r.form.Get(name), r.get(name+"-encoding")
	switch data = []byte(value); encoding {
	case "null":
		if r.get(name) != "" {
			return nil, client.Invalidf("the %s has text, but its format is null; clear the text, or select another format", name)
		}
		data = nil
	case "JSON":
		err = json.Unmarshal(data, new(json.RawMessage))
	case "hex":
		data, err = hex.DecodeString(strings.Join(strings.Fields(value), ""))
	case "base64":
		data, err = base64.StdEncoding.DecodeString(strings.TrimSpace(value))
	}
	if err != nil {
		return nil, client.Invalidf("the %s is not valid %s: %v", name, encoding, err)
	}
	return data, nil
}

// send produces a record, by its key if its partition is -1. It uses a separate client, whose closing abandons the
// record: a shared producer would keep retrying after the user has seen an error.
func (r *request) send(record *kgo.Record) (outcome, error) {
	topic, err := client.DescribeTopic(r.ctx, r.kafka, record.Topic)
	if err != nil {
		return outcome{}, err
	}
	if n := len(topic.Partitions); int(record.Partition) >= n {
		return outcome{}, client.Invalidf("topic %s has no partition %d; it has %s", record.Topic, record.Partition, client.Plural(n, "partition"))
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
