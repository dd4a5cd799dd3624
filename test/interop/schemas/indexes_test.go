package schemas

import (
	"bytes"
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/bufbuild/protocompile"
	"github.com/bufbuild/protocompile/ast"
	"github.com/bufbuild/protocompile/parser"
	"github.com/bufbuild/protocompile/reporter"
	"github.com/confluentinc/confluent-kafka-go/v2/schemaregistry"
	"github.com/confluentinc/confluent-kafka-go/v2/schemaregistry/serde"
	"github.com/confluentinc/confluent-kafka-go/v2/schemaregistry/serde/protobuf"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/sr"
	"google.golang.org/protobuf/encoding/protojson"
	"google.golang.org/protobuf/reflect/protoreflect"
	"google.golang.org/protobuf/types/dynamicpb"

	"github.com/chronik-stream/chronik/test/harness/proctest/python"
)

// indexRequest asks a program to serialize the records of a file, or else to name the messages that it reads Data as.
type indexRequest struct {
	*protoFile
	URL       string   `json:"url"`
	Topic     string   `json:"topic"`
	Register  bool     `json:"register"`  // auto.register.schemas
	Normalize bool     `json:"normalize"` // normalize.schemas
	Data      [][]byte `json:"data,omitempty"`
}

type indexResponse struct {
	Data     [][]byte
	Messages []string
}

type indexProgram struct {
	name string
	do   func(indexRequest) (indexResponse, error)
}

// batch is what a program has written for one file.
type batch struct {
	indexRequest
	writer indexProgram
}

func TestGeneratedProtobufRecordsKeepTheirType(t *testing.T) {
	const fileCount = 4
	source, destination, dir := startCluster(t, 1), startCluster(t, 1), t.TempDir()
	writers := []indexProgram{
		{"python", converse[indexRequest, indexResponse](t, must(python.Command(t.Context(), "python/requirements.txt", "python/indexes.py")))},
		{"go", confluentGoIndexes},
	}
	if other := os.Getenv("TEST_PROTOBUF_PROGRAM"); other != "" {
		writers = append(writers, indexProgram{"other", converse[indexRequest, indexResponse](t, exec.Command(other))})
	}
	readers := append(slices.Clone(writers), indexProgram{"declared", countDeclaredMessages})
	source.schema(t, "config", "--compatibility", "NONE") // all files share each subject
	var files []*protoFile
	for seed := range uint64(fileCount) {
		files = append(files, generateFile(t, dir, seed))
	}

	var all []batch
	for _, writer := range writers {
		for _, r := range []indexRequest{{Topic: "looked-up"}, {Topic: "registered", Register: true}, {Topic: "normalized", Register: true, Normalize: true}} {
			r.Topic, r.URL = writer.name+"-"+r.Topic, source.urls[0]
			batches := source.writeFiles(t, writer, r, files)
			source.expectConsumable(t, batches)
			all = append(all, batches...)
		}
	}
	all = append(all, source.produceEachMessage(t, "python-registered", files[fileCount-1]))
	run(t, destination.command(t, "schema", "copy", "--from", source.urls[0], "--to", destination.urls[0]))

	for _, b := range all {
		for _, c := range []*cluster{source, destination} {
			for _, reader := range readers {
				b.expectMessages(t, reader, c.urls[0])
			}
		}
		if b.writer.do != nil {
			b.expectSameFrames(t, destination.urls[0])
		}
	}
	for batches := range slices.Chunk(all[:len(all)-1], fileCount) {
		destination.expectConsumable(t, batches)
	}
}

func (c *cluster) schema(t *testing.T, args ...string) {
	t.Helper()
	run(t, c.command(t, slices.Concat([]string{"schema"}, args, []string{"--schema-registry", c.urls[0]})...))
}

func (c *cluster) writeFiles(t *testing.T, writer indexProgram, r indexRequest, files []*protoFile) (batches []batch) {
	t.Helper()
	for _, r.protoFile = range files {
		// Go's serializer sends all fields before the nested messages, so only the file itself tells the registry their order.
		if r.Register && writer.name == "go" {
			if _, err := writer.do(r); !strings.Contains(fmt.Sprint(err), "register the .proto file first") {
				t.Errorf("%s, %s: got %v before the file was registered", r.Topic, r.Name, err)
			}
		}
		if !r.Register || writer.name == "go" {
			c.registerFile(t, r)
		}
		got, err := writer.do(r)
		if err != nil {
			t.Fatalf("%s, %s: %v", r.Topic, r.Name, err)
		}
		b := batch{r, writer}
		b.Data = got.Data
		batches = append(batches, b)
	}
	return batches
}

func (c *cluster) registerFile(t *testing.T, r indexRequest) {
	client := must(sr.NewClient(sr.URLs(c.urls...)))
	read := func(name string) sr.Schema {
		return sr.Schema{Type: sr.TypeProtobuf, Schema: string(must(os.ReadFile(filepath.Join(r.Dir, name))))}
	}
	used, file := must(client.CreateSchema(t.Context(), r.Import, read(r.Import))), read(r.Name)
	file.References = []sr.SchemaReference{{Name: r.Import, Subject: used.Subject, Version: used.Version}}
	must(client.CreateSchema(t.Context(), r.Topic+"-value", file))
}

// expectConsumable writes batches to their topic, which validates them, and checks the output of consume.
func (c *cluster) expectConsumable(t *testing.T, batches []batch) {
	t.Helper()
	topic := batches[0].Topic
	run(t, c.command(t, "topic", "create", topic, "-p", "1", "-c", "confluent.value.schema.validation=true", "-c", "schema.payload.validation=true"))
	var records []*kgo.Record
	var want []protoRecord
	for _, b := range batches {
		want = append(want, b.Records...)
		for _, data := range b.Data {
			records = append(records, &kgo.Record{Topic: topic, Value: data})
		}
	}
	if err := c.client(t).ProduceSync(t.Context(), records...).FirstErr(); err != nil {
		t.Fatalf("%s: %v", topic, err)
	}
	output := run(t, c.command(t, "consume", topic, "-n", strconv.Itoa(len(want)), "--schema-registry", c.urls[0]))
	for i, line := range strings.Split(output, "\n") {
		if !strings.Contains(line, fmt.Sprintf("%q:7", want[i].field)) {
			t.Errorf("%s: consume prints %s as %s", topic, want[i].Message, line)
		}
	}
}

// produceEachMessage encodes the records of a file with the latest version of a topic's subject.
func (c *cluster) produceEachMessage(t *testing.T, topic string, file *protoFile) batch {
	b := batch{indexRequest: indexRequest{protoFile: file, Topic: topic}}
	for i, record := range file.Records {
		produced := fmt.Sprint("produced-", i)
		run(t, c.command(t, "topic", "create", produced, "-p", "1"))
		run(t, c.command(t, "produce", produced, string(record.Document), "--value-subject", topic+"-value", "--value-message", record.Message,
			"--schema-registry", c.urls[0]))
		b.Data = append(b.Data, c.firstValue(t, produced))
	}
	return b
}

func (b batch) expectMessages(t *testing.T, reader indexProgram, url string) {
	t.Helper()
	b.URL = url
	got, err := reader.do(b.indexRequest)
	if err != nil || !slices.EqualFunc(got.Messages, b.Records, func(name string, r protoRecord) bool { return name == r.Message }) {
		t.Errorf("%s reads %s of %s as %q, %v", reader.name, b.Name, b.Topic, got.Messages, err)
	}
}

// expectSameFrames checks that the writer finds its IDs without auto.register.schemas.
func (b batch) expectSameFrames(t *testing.T, url string) {
	t.Helper()
	r := b.indexRequest
	r.URL, r.Register, r.Data = url, false, nil
	got, err := b.writer.do(r)
	if err != nil || !slices.EqualFunc(got.Data, b.Data, func(a, b []byte) bool { return bytes.Equal(a[:5], b[:5]) }) {
		t.Errorf("without auto.register.schemas, %s of %s becomes %q, %v; want %q", b.Name, b.Topic, got.Data, err, b.Data)
	}
}

func confluentGoIndexes(r indexRequest) (got indexResponse, _ error) {
	client := must(schemaregistry.NewClient(schemaregistry.NewConfig(r.URL)))
	defer client.Close()
	compiler := protocompile.Compiler{Resolver: &protocompile.SourceResolver{ImportPaths: []string{r.Dir}}}
	file := must(compiler.Compile(context.Background(), r.Name))[0]
	config := protobuf.NewSerializerConfig()
	config.AutoRegisterSchemas, config.NormalizeSchemas = r.Register, r.Normalize
	serializer := must(protobuf.NewSerializer(client, serde.ValueSerde, config))
	deserializer := must(protobuf.NewDeserializer(client, serde.ValueSerde, protobuf.NewDeserializerConfig()))

	for i, record := range r.Records {
		message := dynamicpb.NewMessage(file.FindDescriptorByName(protoreflect.FullName(record.Message)).(protoreflect.MessageDescriptor))
		if r.Data != nil {
			deserializer.MessageFactory = func(_, name string) (any, error) {
				got.Messages = append(got.Messages, name)
				return message, nil
			}
			if _, err := deserializer.Deserialize(r.Topic, r.Data[i]); err != nil {
				return got, err
			}
			continue
		}
		if err := protojson.Unmarshal(record.Document, message); err != nil {
			return got, err
		}
		data, err := serializer.Serialize(r.Topic, message)
		if err != nil {
			return got, err
		}
		got.Data = append(got.Data, data)
	}
	return got, nil
}

// countDeclaredMessages resolves indexes as Confluent's Java deserializer does, which Maven Central does not have.
func countDeclaredMessages(r indexRequest) (got indexResponse, _ error) {
	var header sr.ConfluentHeader
	client := must(sr.NewClient(sr.URLs(r.URL)))
	for _, data := range r.Data {
		id, body, err := header.DecodeID(data)
		if err != nil {
			return got, err
		}
		indexes, _, err := header.DecodeIndex(body, 0)
		if err != nil {
			return got, err
		}
		tree := must(parser.Parse("", strings.NewReader(must(client.SchemaTextByID(context.Background(), id))), reporter.NewHandler(nil)))
		name, parent := strings.TrimSuffix(r.Name, ".proto"), ast.CompositeNode(tree)
		for _, index := range indexes {
			declared := slices.DeleteFunc(slices.Clone(parent.Children()), func(n ast.Node) bool {
				_, isMessage := n.(*ast.MessageNode)
				return !isMessage
			})
			if index >= len(declared) {
				return got, fmt.Errorf("schema %d declares no message at %v", id, indexes)
			}
			message := declared[index].(*ast.MessageNode)
			name, parent = name+"."+message.Name.Val, message
		}
		got.Messages = append(got.Messages, name)
	}
	return got, nil
}
