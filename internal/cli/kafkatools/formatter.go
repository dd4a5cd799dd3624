package kafkatools

import (
	"cmp"
	"fmt"
	"strconv"
	"strings"

	"github.com/twmb/franz-go/pkg/kgo"
)

// formatter is the output format of Kafka's DefaultMessageFormatter.
type formatter struct {
	timestamp, partition, offset, epoch, headers, key, value bool
	separator, lineSeparator, headersSeparator, null         string
	keyDeserializer, valueDeserializer                       string
}

func newFormatter() *formatter {
	return &formatter{value: true, separator: "\t", lineSeparator: "\n", headersSeparator: ",", null: "null"}
}

func (f *formatter) fields() map[string]any {
	return map[string]any{
		"print.timestamp": &f.timestamp, "print.partition": &f.partition, "print.offset": &f.offset, "print.epoch": &f.epoch,
		"print.headers": &f.headers, "print.key": &f.key, "print.value": &f.value,
		"key.separator": &f.separator, "line.separator": &f.lineSeparator, "headers.separator": &f.headersSeparator, "null.literal": &f.null,
		"key.deserializer": &f.keyDeserializer, "value.deserializer": &f.valueDeserializer,
	}
}

// integerSizes has the supported deserializers, each with the size of its integers, or 0 for text.
var integerSizes = map[string]int{
	"": 0,
	"org.apache.kafka.common.serialization.StringDeserializer":  0,
	"org.apache.kafka.common.serialization.ShortDeserializer":   2,
	"org.apache.kafka.common.serialization.IntegerDeserializer": 4,
	"org.apache.kafka.common.serialization.LongDeserializer":    8,
}

func (f *formatter) format(r *kgo.Record) (string, error) {
	var columns []string
	if f.timestamp {
		kind := "CreateTime"
		if r.Attrs.TimestampType() == 1 {
			kind = "LogAppendTime"
		}
		columns = append(columns, fmt.Sprintf("%s:%d", kind, r.Timestamp.UnixMilli()))
	}
	if f.partition {
		columns = append(columns, fmt.Sprint("Partition:", r.Partition))
	}
	if f.offset {
		columns = append(columns, fmt.Sprint("Offset:", r.Offset))
	}
	if f.epoch {
		columns = append(columns, fmt.Sprint("Epoch:", r.LeaderEpoch))
	}
	if f.headers {
		var pairs []string
		for _, h := range r.Headers {
			pairs = append(pairs, h.Key+":"+f.text(h.Value))
		}
		columns = append(columns, cmp.Or(strings.Join(pairs, f.headersSeparator), "NO_HEADERS"))
	}
	if f.key {
		key, err := f.deserialize(f.keyDeserializer, r.Key)
		if err != nil {
			return "", err
		}
		columns = append(columns, key)
	}
	if f.value {
		value, err := f.deserialize(f.valueDeserializer, r.Value)
		if err != nil {
			return "", err
		}
		columns = append(columns, value)
	}
	if columns == nil {
		return "", nil
	}
	return strings.Join(columns, f.separator) + f.lineSeparator, nil
}

func (f *formatter) text(data []byte) string {
	if data == nil {
		return f.null
	}
	return string(data)
}

func (f *formatter) deserialize(class string, data []byte) (string, error) {
	size := integerSizes[class]
	if size == 0 || data == nil {
		return f.text(data), nil
	}
	if len(data) != size {
		return "", fmt.Errorf("%s needs %d bytes, but got %d", class, size, len(data))
	}
	n := int64(int8(data[0])) // big-endian, with a sign
	for _, b := range data[1:] {
		n = n<<8 | int64(b)
	}
	return strconv.FormatInt(n, 10), nil
}
