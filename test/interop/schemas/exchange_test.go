package schemas

import (
	"bytes"
	"encoding/json"
	"os"
	"slices"
	"strings"
	"testing"
)

// written is a record that a program has serialized.
type written struct {
	request
	writer program
	data   []byte
}

// writeAll has each program register its schemas and serialize a trip, in each format.
func writeAll(t *testing.T, programs []program, url string) (all []written) {
	t.Helper()
	for _, f := range formats {
		for i, p := range programs {
			r := request{format: f, URL: url, Topic: p.name + "-" + f.Type, Register: true, Value: &trip{int32(i + 1), city{"São Paulo"}}}
			got, err := p.do(r)
			if err != nil {
				t.Fatalf("%s: %v", r.Topic, err)
			}
			all = append(all, written{r, p, got.Data})
		}
	}
	return all
}

func (w written) expectReadable(t *testing.T, reader program, url string) {
	t.Helper()
	got, err := reader.do(request{format: w.format, URL: url, Topic: w.Topic, Data: w.data})
	if err != nil || got.Value != *w.Value {
		t.Errorf("%s reads %s (%q) as %v, %v", reader.name, w.Topic, w.data, got.Value, err)
	}
}

func TestSerializersReadEachOther(t *testing.T) {
	c, programs := startCluster(t, 3), startPrograms(t)
	for _, w := range writeAll(t, programs, c.urls[0]) {
		run(t, c.command(t, "topic", "create", w.Topic, "-p", "1", "-c", "confluent.value.schema.validation=true", "-c", "schema.payload.validation=true"))
		w.data = c.store(t, w.Topic, w.data)
		for i, reader := range programs {
			w.expectReadable(t, reader, c.urls[i])
		}

		document := string(must(json.Marshal(w.Value)))
		if got := run(t, c.command(t, "consume", w.Topic, "-n", "1", "--schema-registry", c.urls[1])); got != document {
			t.Errorf("consume prints %s as %q", w.Topic, got)
		}
		produced := w.Topic + "-produced"
		run(t, c.command(t, "topic", "create", produced, "-p", "1"))
		run(t, c.command(t, "produce", produced, document, "--value-subject", w.Topic+"-value", "--schema-registry", c.urls[2]))
		w.data = c.firstValue(t, produced)
		w.expectReadable(t, w.writer, c.urls[0])
	}
}

func TestCopy(t *testing.T) {
	destination, programs := startCluster(t, 1), startPrograms(t)
	from, to := os.Getenv("TEST_SOURCE_REGISTRY"), destination.urls[0]
	if from == "" {
		from = startCluster(t, 1).urls[0]
	}
	schema := func(url string, args ...string) string {
		return run(t, destination.command(t, slices.Concat([]string{"schema"}, args, []string{"--schema-registry", url})...))
	}
	// With a gap in the IDs, a destination that assigns its own would fail.
	schema(from, "register", "gap", "testdata/gap.avsc")
	schema(from, "delete", "gap", "--permanent", "--yes")
	records := writeAll(t, programs, from)
	deleted := records[0]
	schema(from, "delete", deleted.Topic+"-value")
	schema(from, "config", records[1].Topic+"-value", "--compatibility", "FULL")

	t.Log(run(t, destination.command(t, "schema", "copy", "--from", from, "--to", to)))
	if again := run(t, destination.command(t, "schema", "copy", "--from", from, "--to", to)); !strings.HasPrefix(again, "copied 0 versions") {
		t.Errorf("the second copy printed %s", again)
	}
	if got, want := schema(to, "list", "--deleted"), schema(from, "list", "--deleted"); got != want {
		t.Errorf("the destination has\n%s\nand the source\n%s", got, want)
	}
	for _, w := range records {
		for _, reader := range programs {
			w.expectReadable(t, reader, to)
		}
		w.URL, w.Register = to, false
		got, err := w.writer.do(w.request)
		if w.Topic == deleted.Topic {
			if err == nil {
				t.Errorf("%s finds its soft-deleted schema", w.Topic)
			}
		} else if err != nil || !bytes.Equal(got.Data[:5], w.data[:5]) {
			t.Errorf("without auto.register.schemas, %s writes %q, %v; want %q", w.Topic, got.Data, err, w.data)
		}
	}
}
