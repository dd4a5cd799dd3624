package records

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"regexp"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/chronik-stream/chronik/internal/cli/command"
	"github.com/chronik-stream/chronik/internal/client"
	"github.com/chronik-stream/chronik/internal/platform/text"
)

// producing has the flags of produce.
type producing struct {
	recordInput
	key       string
	hasKey    bool
	null      string
	tombstone bool
	inputs    []string
	headers   []string
	partition int32
	codec     string
	acks      string
	quiet     bool
	txn       transaction
	schemas   schemaEncoding
}

// partitionVerb matches the verb of a layout for the partition.
var partitionVerb = regexp.MustCompile(`(^|[^%])(%%)*%p`)

// placed reports whether the input tells the partition of each record.
func (p *producing) placed() bool { return p.partition < 0 && partitionVerb.MatchString(p.layout) }

// ProduceCommand makes the command that writes records.
func ProduceCommand(g *command.Globals) *cobra.Command {
	var p producing
	cmd := &cobra.Command{
		Use:   "produce TOPIC [VALUE...]",
		Short: "Write records to a topic from arguments, files or standard input",
		Long: "Writes one record for each argument after the topic. Without such arguments it writes one record for each input\n" +
			"line. It exits when the cluster has acknowledged all records, and prints their offsets.\n\n" +
			"Input lines are treated as text: a byte order mark and Windows carriage returns are removed, and UTF-16 with a\n" +
			"byte order mark is converted to UTF-8. -D '\\n' keeps carriage returns. For binary data, use --whole,\n" +
			"--encoding, or a layout with lengths (%V). In an input without line feeds, a carriage return ends a line.\n\n" +
			"A layout (-f) describes other input formats: %k key, %s value, %p partition (unless -p is set), %T timestamp, %H\n" +
			"number of headers (must precede the headers), %h{%k=%v } headers, %K and %V the lengths of key and value, %t\n" +
			"topic (ignored), and the escapes \\n \\t \\xNN.\n\n" +
			"With --value-subject or --key-subject, the input is JSON. It is encoded with the subject's Avro, Protobuf or\n" +
			"JSON schema, and gets the schema ID as a prefix. Null stays null.",
		Example: "  chronik-server produce orders hello world\n" +
			"  printf 'k1:one\\nk2:two\\n' | chronik-server produce orders -K :\n" +
			"  chronik-server produce orders -z zstd --input lines.txt\n" +
			"  chronik-server produce orders -k k1 --tombstone\n" +
			"  chronik-server produce orders --value-subject orders-value --input orders.jsonl\n" +
			"  chronik-server consume orders --read-committed --format json | chronik-server produce copy --json",
		Args: command.RangeArgs(1, 0, "a topic name"),
	}
	c := &connection{command.NewClient(g, cmd)}
	p.addFlags(cmd)
	cmd.ValidArgsFunction = c.CompleteArgs(command.TopicNames)
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		p.hasKey, p.encodesKeys = cmd.Flags().Changed("key"), p.schemas.key.Subject != ""
		if cmd.Flags().Changed("null") {
			if p.null == noText {
				p.null = ""
			}
			p.shape.null = &p.null
		}
		opts, err := p.options(c.Timeout)
		if err != nil {
			return err
		}
		transactional, err := p.txn.options(cmd, p.acks)
		if err != nil {
			return err
		}
		headers, err := parseHeaders(p.headers)
		if err != nil {
			return err
		}
		next, err := p.source(cmd, g.Env, args[1:])
		if err != nil {
			return err
		}
		if next, err = p.schemas.encoded(cmd, c.Client, p.completed(next, args[0], headers)); err != nil {
			return err
		}
		c.Needs = "--producer --topic " + args[0]
		s, batchLimit := &sender{c: c, opts: opts}, BatchLimit
		if p.txn.id != "" {
			c.Needs += " --transactional-id " + text.ShellWord(p.txn.id)
			s.txn, batchLimit = &p.txn, topicLimit
		}
		// The library asks for the limit when the first record is written.
		limit := kgo.ProducerBatchMaxBytesFn(func(string) int32 { return int32(cmp.Or(s.batch, batchBytes)) })
		return c.Run(cmd, true, func(ctx context.Context) error {
			if err := c.hasPartition(ctx, args[0], p.partition); err != nil {
				return err
			}
			s.batch = batchLimit(ctx, c.Client, args[0])
			if s.txn != nil {
				if err := s.txn.begin(ctx, c); err != nil {
					return err
				}
			}
			return c.produceAll(ctx, args[0], p.quiet, s, next)
		}, slices.Concat(opts, transactional, []kgo.Opt{limit})...)
	}
	return cmd
}

func (p *producing) addFlags(cmd *cobra.Command) {
	flags := cmd.Flags()
	command.TextVar(flags, &p.key, "key", "k", "key", "key for records that have none")
	p.delimiter = `\n`
	command.TextVar(flags, &p.separator, "key-separator", "K", "text", "separator between key and value; a line without it has no key")
	command.TextVar(flags, &p.delimiter, "delimiter", "D", "text", "record delimiter in the input")
	command.TextVar(flags, &p.layout, "layout", "f", "layout", `input layout, such as "%k %s\n"`)
	flags.BoolVar(&p.json, "json", false, "read JSON records, as printed by consume --format json")
	flags.BoolVar(&p.whole, "whole", false, "write each input as a single record")
	flags.StringArrayVarP(&p.inputs, "input", "i", nil, "read this `file`; - is standard input; repeatable")
	nullVar(flags, &p.null, noText, "treat a key or value equal to this text as null; -Z alone matches empty text, and -Z=NULL the output of consume -Z")
	flags.BoolVar(&p.tombstone, "tombstone", false, "write one tombstone, which deletes the key from a compacted topic")
	command.ChoiceVar(flags, &p.encoding, "encoding", "", "input encoding of keys and values", encodings...)
	flags.StringArrayVarP(&p.headers, "header", "H", nil, "header for all records, as `key=value`; repeatable")
	flags.Int32VarP(&p.partition, "partition", "p", -1, "partition `number` for all records; -1 partitions by key, or spreads records without a key")
	command.ChoiceVar(flags, &p.codec, "compression", "z", "compression codec", "none", "gzip", "snappy", "lz4", "zstd")
	command.ChoiceVar(flags, &p.acks, "acks", "", "acknowledgments to wait for", "all", "1", "0")
	flags.BoolVarP(&p.quiet, "quiet", "q", false, "do not print the offsets")
	p.txn.addFlags(cmd)
	p.schemas.addFlags(cmd)
}

// completed gives the records of the input what the command line says of all.
func (p *producing) completed(next nextRecord, topic string, headers []kgo.RecordHeader) nextRecord {
	return func() (*kgo.Record, error) {
		r, err := next()
		if err != nil {
			return r, err
		}
		if r.Topic = topic; !p.placed() {
			r.Partition = p.partition
		}
		r.Headers = append(r.Headers, headers...)
		if p.hasKey && r.Key == nil {
			r.Key = []byte(p.key)
		}
		return r, nil
	}
}

// ProducerOptions returns the options of a client that writes with the given compression and acks, which are values of the flags.
//
// They bound the number of attempts for a record and not their time, because only then the client library returns the broker's reason.
// An attempt takes command.RetryPause, as long as the library waits for new metadata. If no broker answers, a Delivery ends the
// attempts. The library's own timeout cannot be used: it begins with the record's timestamp, which may be a year old.
func ProducerOptions(codec, acks string, timeout time.Duration) []kgo.Opt {
	codecs := map[string]kgo.CompressionCodec{
		"none": kgo.NoCompression(), "gzip": kgo.GzipCompression(), "snappy": kgo.SnappyCompression(), "lz4": kgo.Lz4Compression(), "zstd": kgo.ZstdCompression(),
	}
	retries := max(1, int(timeout/command.RetryPause))
	opts := []kgo.Opt{
		kgo.ProducerBatchCompression(codecs[codec]),
		kgo.AllowAutoTopicCreation(),
		kgo.RecordRetries(retries),
		kgo.RequestRetries(retries), // with this pause, the default would wait only a second for a coordinator
		kgo.RetryBackoffFn(func(int) time.Duration { return command.RetryPause }),
	}
	switch acks {
	case "1":
		return append(opts, kgo.RequiredAcks(kgo.LeaderAck()), kgo.DisableIdempotentWrite())
	case "0":
		return append(opts, kgo.RequiredAcks(kgo.NoAck()), kgo.DisableIdempotentWrite())
	}
	return append(opts, kgo.RequiredAcks(kgo.AllISRAcks()))
}

// hasPartition refuses a partition (-1: any) that a topic does not have. The topic may be one that is yet to be created.
func (c *connection) hasPartition(ctx context.Context, topic string, partition int32) error {
	if partition < 0 {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, c.Timeout)
	defer cancel()
	topics, err := c.Admin.ListTopicsWithInternal(ctx)
	if err != nil || !topics.Has(topic) {
		return err
	}
	return command.CheckPartitions(topics, []string{topic}, []int32{partition})
}

// options turns flags into those of the client, or says which is wrong.
func (p *producing) options(timeout time.Duration) ([]kgo.Opt, error) {
	opts := append(ProducerOptions(p.codec, p.acks, timeout), kgo.MaxBufferedBytes(requestBytes))
	if p.partition >= 0 || p.placed() {
		opts = append(opts, kgo.RecordPartitioner(kgo.ManualPartitioner()))
	} else if p.partition != -1 {
		return nil, command.Usagef("--partition %d: must be a partition number or -1", p.partition)
	}
	return opts, nil
}

func parseHeaders(pairs []string) ([]kgo.RecordHeader, error) {
	var headers []kgo.RecordHeader
	for _, h := range pairs {
		key, value, ok := strings.Cut(h, "=")
		if !ok {
			return nil, command.Usagef("-H %s: expected key=value, such as -H source=shop", h)
		}
		headers = append(headers, kgo.RecordHeader{Key: key, Value: []byte(value)})
	}
	return headers, nil
}

// source returns the function that returns one record after the other, from the arguments or from the inputs.
func (p *producing) source(cmd *cobra.Command, env *command.Env, values []string) (nextRecord, error) {
	var forms []string // at most one of these
	for _, name := range []string{"layout", "json", "whole", "tombstone"} {
		if cmd.Flags().Changed(name) {
			forms = append(forms, "--"+name)
		}
	}
	lines := cmd.Flags().Changed("key-separator") || cmd.Flags().Changed("delimiter")
	encoded := cmd.Flags().Changed("null") || cmd.Flags().Changed("encoding")
	switch {
	case len(forms) > 1:
		return nil, command.Usagef("%s are mutually exclusive", strings.Join(forms, " and "))
	case len(forms) == 1 && lines:
		return nil, command.Usagef("-K and -D cannot be combined with %s", forms[0])
	case (p.layout != "" || p.json) && encoded:
		return nil, command.Usagef("%s cannot be combined with -Z or --encoding", forms[0])
	case len(values) > 0 && (len(forms) > 0 || lines || len(p.inputs) > 0):
		return nil, command.Usagef("values in arguments cannot be combined with flags that describe another input")
	case p.tombstone && !p.hasKey:
		return nil, command.Usagef("--tombstone needs a key; set it with -k")
	case p.tombstone && len(p.inputs) > 0:
		return nil, command.Usagef("--tombstone and --input are mutually exclusive")
	case p.tombstone:
		return each(1, func(int) (*kgo.Record, error) { return &kgo.Record{}, nil }), nil
	case len(values) > 0:
		return each(len(values), func(n int) (*kgo.Record, error) { return p.record(nil, []byte(values[n])) }), nil
	}
	var err error
	if p.separator, err = unescape("-K", p.separator); err != nil {
		return nil, err
	}
	if p.delimiter, err = unescape("-D", p.delimiter); err != nil {
		return nil, err
	}
	p.exact = cmd.Flags().Changed("delimiter")
	if p.delimiter == "" {
		return nil, command.Usagef("-D is empty; specify a delimiter, or use --whole to write each input as one record")
	}
	return p.readInputs(env, p.inputs)
}

// each yields n records.
func each(n int, record func(int) (*kgo.Record, error)) nextRecord {
	at := -1
	return func() (*kgo.Record, error) {
		at++
		if at >= n {
			return nil, io.EOF
		}
		return record(at)
	}
}

// lastLine ends its input with a line feed where the last line has none.
type lastLine struct {
	in   io.Reader
	last byte
	some bool
	done bool
}

func (l *lastLine) Read(p []byte) (int, error) {
	if l.done || len(p) == 0 {
		return 0, io.EOF
	}
	n, err := l.in.Read(p)
	if n > 0 {
		l.last, l.some = p[n-1], true
	}
	if errors.Is(err, io.EOF) && n < len(p) {
		l.done = true
		if l.some && l.last != '\n' {
			p[n] = '\n'
			return n + 1, io.EOF
		}
		return n, io.EOF
	}
	if errors.Is(err, io.EOF) {
		err = nil // no room for a line feed: the next read says so
	}
	return n, err
}

// produced is where the records of one partition went.
type produced struct {
	Partition int32 `json:"partition"`
	Records   int64 `json:"records"`
	First     int64 `json:"first"` // offsets; -1 where acks=0 leaves them unknown
	Last      int64 `json:"last"`
}

type production struct {
	Topic      string     `json:"topic"`
	Records    int64      `json:"records"`
	Partitions []produced `json:"partitions"`
}

// produceAll writes records until next says io.EOF, waits for all acknowledgements, and unless quiet says where they are.
func (c *connection) produceAll(ctx context.Context, topic string, quiet bool, s *sender, next func() (*kgo.Record, error)) error {
	reading, enough := context.WithCancel(ctx)
	defer enough()
	// Records that were read are written even if the user stops the command, unless an earlier one has failed: the topic must have the
	// order of the input.
	writing, drop := context.WithCancel(context.WithoutCancel(ctx))
	defer drop()
	d := NewDelivery(c.Client)
	var (
		mu     sync.Mutex
		parts  = map[int32]*produced{}
		failed error
		size   int // of the record that failed
		doubts int // records that no broker has answered for
	)
	acked := func(r *kgo.Record, err error) {
		d.Acked()
		mu.Lock()
		defer mu.Unlock()
		if err != nil {
			if !errors.As(err, new(*kerr.Error)) && !errors.Is(err, context.Canceled) { // that one was not sent
				doubts++
			}
			if failed == nil {
				failed, size = err, recordSize(r)
				enough()
				drop()
			}
			return
		}
		p := parts[r.Partition]
		if p == nil {
			p = &produced{Partition: r.Partition, First: r.Offset}
			parts[r.Partition] = p
		}
		p.Records++
		p.First, p.Last = min(p.First, r.Offset), max(p.Last, r.Offset)
	}
	s.sent, s.acked = d.Sent, acked
	defer s.close()
	ended := make(chan struct{})
	var watching sync.WaitGroup
	watching.Go(func() { d.Watch(ctx, ended, s.abandon) })
	inputErr := s.feed(reading, writing, next)
	err := c.Kafka.Flush(context.WithoutCancel(ctx))
	close(ended)
	watching.Wait()
	if err != nil {
		return err
	}
	mu.Lock()
	defer mu.Unlock()
	done := production{Topic: topic, Partitions: []produced{}}
	for _, p := range parts {
		done.Records += p.Records
		done.Partitions = append(done.Partitions, *p)
	}
	slices.SortFunc(done.Partitions, func(a, b produced) int { return int(a.Partition - b.Partition) })
	failure := cmp.Or(c.produceError(d, topic, failed, size), inputErr)
	if s.txn != nil {
		if err := s.txn.end(ctx, c, failure); err != nil {
			return err
		}
	}
	if !quiet && (done.Records > 0 || failed == nil && inputErr == nil) {
		if err := c.Print(done.result()); err != nil {
			return err
		}
	}
	if doubts > 0 {
		c.Notef("chronik-server: %s after the acknowledged ones may or may not have been written", client.Plural(doubts, "record"))
	}
	return failure
}

// produceError returns why not all records were written, or nil. failed is the error of a record of the given size.
func (c *connection) produceError(d *Delivery, topic string, failed error, size int) error {
	switch {
	case c.Context().Err() != nil:
		return errors.New("interrupted; the acknowledged records were written")
	case errors.Is(failed, kerr.UnknownTopicOrPartition):
		return command.NotFoundf("topic %q does not exist, and the cluster does not create it automatically; run 'chronik-server topic create %s'", topic, topic)
	}
	return d.Failure(c.Client, topic, failed, size)
}

// writeError says why records were refused, and how to mend it. size is that of one of them.
func writeError(c *command.Client, topic string, err error, size int) error {
	var ke *kerr.Error
	if errors.Is(err, kerr.MessageTooLarge) {
		if size > requestBytes-requestRest {
			return fmt.Errorf("cannot write to %s: a record of %d bytes exceeds the request limit of %d bytes; split it", topic, size, requestBytes)
		}
		return fmt.Errorf("cannot write to %s: a batch with a record of %d bytes exceeds the topic's size limit (%s); 'chronik-server config get max.message.bytes --topic %s' shows the limit, and 'chronik-server topic alter %s -c max.message.bytes=N' changes it",
			topic, size, kerr.MessageTooLarge.Message, topic, topic)
	}
	if errors.Is(err, kerr.PolicyViolation) {
		return fmt.Errorf("cannot write to %s: %s", topic, c.KafkaErrorText(err, "")+client.MirrorRemedy(err))
	}
	if errors.As(err, &ke) {
		return fmt.Errorf("cannot write to %s: %s%s", topic, c.KafkaErrorText(err, ""), client.Remedy(ke))
	}
	return fmt.Errorf("cannot write to %s: %w", topic, err)
}

func (p production) result() command.Result {
	r := command.Result{Value: p, Table: func(t *command.Table) {
		t.Line("wrote %s to %s", client.Plural(p.Records, "record"), p.Topic)
		for _, part := range p.Partitions {
			switch {
			case part.First < 0:
				t.Line("  partition %d: %s", part.Partition, client.Plural(part.Records, "record"))
			case part.First == part.Last:
				t.Line("  partition %d: offset %d", part.Partition, part.First)
			default:
				t.Line("  partition %d: offsets %d to %d", part.Partition, part.First, part.Last)
			}
		}
	}}
	for _, part := range p.Partitions {
		r.Names = append(r.Names, fmt.Sprintf("%s-%d", p.Topic, part.Partition))
	}
	return r
}
