package kafkatools

import (
	"bufio"
	"cmp"
	"fmt"
	"io"
	"strings"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/chronik-stream/chronik/internal/cli/command"
	"github.com/chronik-stream/chronik/internal/cli/records"
	"github.com/chronik-stream/chronik/internal/platform/text"
)

// maxLine bounds the memory for an input without line ends. It is the default of socket.request.max.bytes.
const maxLine = 100 << 20

// producer is kafka-console-producer with its options.
type producer struct {
	*tool
	topic, codec, acks                 string
	clientProperties, readerProperties []string
}

func producerCommand(base *tool) *cobra.Command {
	t := &producer{tool: base}
	flags := t.cmd.Flags()
	flags.StringVar(&t.topic, "topic", "", "the topic's `name` (required)")
	flags.StringVar(&t.codec, "compression-codec", "", "`codec`: none, gzip, snappy, lz4 or zstd")
	flags.Lookup("compression-codec").NoOptDefVal = "gzip"
	flags.StringVar(&t.acks, "request-required-acks", "", "`acks` to wait for: all (the default), 1 or 0")
	flags.Bool("sync", false, "no effect: records are always written in order, and the first error ends the tool")
	flags.StringArrayVar(&t.clientProperties, "command-property", nil, "acks, compression.type or a security property as `key=value`; repeatable")
	flags.StringArrayVar(&t.readerProperties, "reader-property", nil, "input format as `key=value`, such as parse.key=true; repeatable")
	t.alias(map[string]string{
		"broker-list": "bootstrap-server", "producer.config": "command-config", "producer-property": "command-property", "property": "reader-property",
	})
	t.cmd.RunE = func(*cobra.Command, []string) error { return t.produce() }
	return t.cmd
}

func (t *producer) produce() error {
	if t.topic == "" {
		return command.Usagef("%s needs --topic NAME", t.cmd.Name())
	}
	codec, acks := "none", "all"
	if err := t.readClientProperties(t.clientProperties, map[string]*string{"compression.type": &codec, "acks": &acks}); err != nil {
		return err
	}
	codec, acks = cmp.Or(t.codec, codec), cmp.Or(t.acks, acks)
	format := newLineFormat()
	if err := cmp.Or(
		checkChoice("the compression codec", codec, "none", "gzip", "snappy", "lz4", "zstd"),
		checkChoice("acks", acks, "all", "-1", "1", "0"),
		t.assign(t.readerProperties, format.fields()),
	); err != nil {
		return err
	}
	if err := t.awaitCluster(); err != nil {
		return err
	}
	return records.Write(t.cmd, t.Client, t.topic, codec, acks, t.reader(format))
}

// reader returns the function that reads the next record from standard input.
func (t *producer) reader(format *lineFormat) func() (*kgo.Record, error) {
	lines := bufio.NewScanner(text.LineFeeds(text.NewReader(t.In)))
	lines.Buffer(nil, maxLine)
	number, prompt := 0, t.AtTerminal()
	return func() (*kgo.Record, error) {
		number++
		if prompt {
			fmt.Fprint(t.Out, ">")
		}
		if !lines.Scan() {
			if err := lines.Err(); err != nil {
				return nil, fmt.Errorf("cannot read line %d: %w", number, err)
			}
			return nil, io.EOF
		}
		record, err := format.parse(lines.Text())
		if err != nil {
			return nil, fmt.Errorf("line %d: %w; fix the line, or set --reader-property ignore.error=true", number, err)
		}
		return record, nil
	}
}

// lineFormat is the input format of Kafka's LineMessageReader: [headers delimiter][key separator]value.
type lineFormat struct {
	parseKey, parseHeaders, ignoreError                     bool
	keySeparator, nullMarker                                string
	headersDelimiter, headersSeparator, headersKeySeparator string
}

func newLineFormat() *lineFormat {
	return &lineFormat{
		keySeparator: "\t", headersDelimiter: "\t", headersSeparator: ",", headersKeySeparator: ":",
		nullMarker: "\n", // matches no part of a line
	}
}

func (f *lineFormat) fields() map[string]any {
	return map[string]any{
		"parse.key": &f.parseKey, "parse.headers": &f.parseHeaders, "ignore.error": &f.ignoreError,
		"key.separator": &f.keySeparator, "null.marker": &f.nullMarker, "headers.delimiter": &f.headersDelimiter,
		"headers.separator": &f.headersSeparator, "headers.key.separator": &f.headersKeySeparator,
	}
}

func (f *lineFormat) parse(line string) (r *kgo.Record, err error) {
	r = &kgo.Record{}
	if f.parseHeaders {
		var headers []byte
		if headers, line, err = f.cut(line, f.headersDelimiter); err != nil {
			return nil, err
		}
		if r.Headers, err = f.headers(headers); err != nil {
			return nil, err
		}
	}
	if f.parseKey {
		if r.Key, line, err = f.cut(line, f.keySeparator); err != nil {
			return nil, err
		}
	}
	r.Value = f.nullable(line)
	return r, nil
}

func (f *lineFormat) headers(list []byte) (headers []kgo.RecordHeader, err error) {
	if list == nil {
		return nil, nil
	}
	for pair := range strings.SplitSeq(string(list), f.headersSeparator) {
		switch key, value, ok := strings.Cut(pair, f.headersKeySeparator); {
		case ok:
			headers = append(headers, kgo.RecordHeader{Key: key, Value: f.nullable(value)})
		case f.ignoreError:
			headers = append(headers, kgo.RecordHeader{Key: key})
		default:
			return nil, fmt.Errorf("a header lacks the separator %q", f.headersKeySeparator)
		}
	}
	return headers, nil
}

// cut removes the field before a separator from a line.
func (f *lineFormat) cut(line, separator string) (field []byte, rest string, err error) {
	if before, after, ok := strings.Cut(line, separator); ok {
		return f.nullable(before), after, nil
	}
	if f.ignoreError {
		return nil, line, nil
	}
	return nil, "", fmt.Errorf("the separator %q is missing", separator)
}

func (f *lineFormat) nullable(field string) []byte {
	if field == f.nullMarker {
		return nil
	}
	return []byte(field)
}
