package schema

import (
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	otheravro "github.com/twmb/avro"

	otherjson "github.com/santhosh-tekuri/jsonschema/v6"
)

func optIn(t *testing.T, variable, what string) string {
	t.Helper()
	if os.Getenv(variable) == "" {
		t.Skipf("set %s to %s", variable, what)
	}
	return os.Getenv(variable)
}

func TestAvroAgreesWithJava(t *testing.T) {
	const pairs = 10_000
	jars := optIn(t, "TEST_AVRO_JARS", "a directory with Apache Avro and its dependencies, as make schema-conformance does")
	var lines []string
	for seed := uint64(0); len(lines) < pairs; seed++ {
		if reader, writer := avroPair(seed); reader != writer {
			lines = append(lines, reader+"\t"+writer)
		}
	}
	java := exec.CommandContext(t.Context(), "java", "-cp", filepath.Join(jars, "*"), "testdata/AvroVerdicts.java")
	java.Stdin, java.Stderr = strings.NewReader(strings.Join(lines, "\n")), t.Output()
	output, err := java.Output()
	results := strings.Split(strings.TrimSpace(string(output)), "\n")
	if err != nil || len(results) != pairs {
		t.Fatalf("%d results: %v", len(results), err)
	}
	compatible := 0
	for i, line := range lines {
		readerText, writerText, _ := strings.Cut(line, "\t")
		reader := parse(t, Avro, readerText)
		messages := conflicts(t, reader, parse(t, Avro, writerText))
		// Java drops the dot before a name outside all namespaces, which changes the meaning of its text.
		text := strings.ReplaceAll(reader.Text(), `".`, `"`)
		if got := fmt.Sprint(len(messages) == 0, "\t", text); got != results[i] {
			t.Fatalf("reader %s\nwriter %s\ngot  %s\nwant %s\n%q", readerText, writerText, got, results[i], messages)
		}
		if len(messages) == 0 {
			compatible++
		}
	}
	if t.Logf("%d of %d pairs are compatible", compatible, pairs); compatible < pairs/5 || compatible > pairs*4/5 {
		t.Error("the pairs do not exercise both verdicts")
	}
}

// example is a case in Confluent's diff-*examples*.json.
type example struct {
	Description          string
	Compatible           bool
	Changes              []string
	Original             json.RawMessage                     `json:"original_schema"`
	Update               json.RawMessage                     `json:"update_schema"`
	OriginalDependencies []struct{ Name, Dependency string } `json:"original_dependencies"`
	UpdateDependencies   []struct{ Name, Dependency string } `json:"update_dependencies"`
}

func TestVerdictsAgreeWithConfluent(t *testing.T) {
	checkout := optIn(t, "TEST_CONFLUENT_SOURCE", "a checkout of github.com/confluentinc/schema-registry at v8.1.0")
	trailingComma := regexp.MustCompile(`,(\s*[}\]])`)
	for kind, module := range map[Type]string{Protobuf: "protobuf-provider", JSON: "json-schema-provider"} {
		dir := filepath.Join(checkout, module, "src/test/resources")
		files, _ := filepath.Glob(filepath.Join(dir, "diff-*examples*.json"))
		if len(files) == 0 {
			t.Errorf("no examples in %s", dir)
		}
		for _, file := range files {
			var examples []example
			if err := json.Unmarshal([]byte(trailingComma.ReplaceAllString(readFile(t, file), "$1")), &examples); err != nil {
				t.Fatalf("%s: %v", file, err)
			}
			t.Logf("%s/%s: %d examples", module, filepath.Base(file), len(examples))
			for _, e := range examples {
				t.Run(e.Description, func(t *testing.T) { e.check(t, kind, dir) })
			}
		}
	}
}

func (e example) check(t *testing.T, kind Type, dir string) {
	load := func(source json.RawMessage, imports []struct{ Name, Dependency string }) *Schema {
		text := string(source)
		if json.Unmarshal(source, &text) == nil && strings.HasSuffix(text, ".proto") {
			text = readFile(t, filepath.Join(dir, text))
		}
		var dependencies []Dependency
		for _, d := range imports {
			if d.Dependency != "" { // otherwise, it is built in
				dependencies = append(dependencies, Dependency{Name: d.Name, Text: d.Dependency})
			}
		}
		return parse(t, kind, text, dependencies...)
	}
	messages := conflicts(t, load(e.Update, e.UpdateDependencies), load(e.Original, e.OriginalDependencies))
	if (len(messages) == 0) != e.Compatible {
		t.Errorf("got %q, want %q", messages, e.Changes)
	}
	for _, message := range messages {
		if _, rest, ok := strings.Cut(message, "{errorType:'"); ok {
			errorType, _, _ := strings.Cut(rest, "'")
			if !slices.ContainsFunc(e.Changes, func(change string) bool { return strings.HasPrefix(change, errorType+" ") }) {
				t.Errorf("got %s, want one of %q", message, e.Changes)
			}
		}
	}
}

func readFile(t *testing.T, name string) string {
	t.Helper()
	content, err := os.ReadFile(name)
	if err != nil {
		t.Fatal(err)
	}
	return string(content)
}

var drafts = map[string]string{
	"draft4": "http://json-schema.org/draft-04/schema#", "draft6": "http://json-schema.org/draft-06/schema#", "draft7": "http://json-schema.org/draft-07/schema#",
	"draft2019-09": "https://json-schema.org/draft/2019-09/schema", "draft2020-12": "https://json-schema.org/draft/2020-12/schema",
}

// TestJSONSchemaTestSuite runs the required tests of all drafts, except those that need a metaschema.
func TestJSONSchemaTestSuite(t *testing.T) {
	checkout := optIn(t, "TEST_JSON_SCHEMA_SUITE", "a checkout of github.com/json-schema-org/JSON-Schema-Test-Suite")
	remotes := map[string]string{}
	if err := fs.WalkDir(os.DirFS(filepath.Join(checkout, "remotes")), ".", func(name string, entry fs.DirEntry, err error) error {
		if err == nil && !entry.IsDir() {
			remotes["http://localhost:1234/"+name] = readFile(t, filepath.Join(checkout, "remotes", name))
		}
		return err
	}); err != nil {
		t.Fatal(err)
	}
	metaschemaRef := regexp.MustCompile(`"\$ref":\s*"https?://json-schema.org/`) // validation ignores it
	ran, skipped := 0, 0
	for draft, metaschema := range drafts {
		files, _ := filepath.Glob(filepath.Join(checkout, "tests", draft, "*.json"))
		for _, file := range files {
			var groups []struct {
				Description string
				Schema      json.RawMessage
				Tests       []struct {
					Data  json.RawMessage
					Valid bool
				}
			}
			if err := json.Unmarshal([]byte(readFile(t, file)), &groups); err != nil {
				t.Fatal(err)
			}
			for _, g := range groups {
				s, err := parseWithRemotes(string(g.Schema), metaschema, remotes)
				if filepath.Base(file) == "vocabulary.json" || err == nil && metaschemaRef.Match(g.Schema) {
					skipped += len(g.Tests)
					continue
				} else if err != nil {
					t.Errorf("%s: %s: %v", file, g.Description, err)
					continue
				}
				if s.Irregular() {
					t.Errorf("%s: %s: the schema is irregular", file, g.Description)
				}
				for _, test := range g.Tests {
					if err := s.Validate(Frame{}, test.Data); (err == nil) != test.Valid {
						t.Errorf("%s: %s: %s: got %v", file, g.Description, test.Data, err)
					}
					ran++
				}
			}
		}
	}
	if t.Logf("%d tests, %d skipped", ran, skipped); ran == 0 {
		t.Error("no tests")
	}
}

// parseWithRemotes adds the remote schemas that a schema turns out to need.
func parseWithRemotes(text, metaschema string, remotes map[string]string) (*Schema, error) {
	if rest, ok := strings.CutPrefix(text, "{"); ok && strings.TrimSpace(rest) != "}" {
		text = `{"$schema":"` + metaschema + `",` + rest
	}
	var dependencies []Dependency
	for added := map[string]bool{}; ; {
		s, err := Parse(JSON, text, dependencies)
		missing := regexp.MustCompile(`\$ref "(?:http://localhost:1234|\.)?/?([^"#]+)`).FindStringSubmatch(fmt.Sprint(err))
		if missing == nil || added[missing[1]] {
			return s, err
		}
		added[missing[1]] = true
		for name, remote := range remotes {
			if strings.HasSuffix(name, "/"+missing[1]) {
				dependencies = append(dependencies, Dependency{Name: name, Text: remote})
			}
		}
	}
}

func TestJSONValidationAgreesWithAnotherValidator(t *testing.T) {
	verdicts := map[bool]int{}
	for seed := range uint64(1500) {
		g := jsonGenerator{rand.New(rand.NewPCG(seed, 2)), []string{"draft6", "draft7", "draft2019-09", "draft2020-12"}[seed%4]}
		tree := g.schema(2)
		tree["$schema"] = drafts[g.draft]
		text, compiler := marshal(tree), otherjson.NewCompiler()
		decoded, err := otherjson.UnmarshalJSON(strings.NewReader(text))
		if err := errors.Join(err, compiler.AddResource("test:schema", decoded)); err != nil {
			t.Fatal(err)
		}
		s, other := parse(t, JSON, text), compiler.MustCompile("test:schema")
		for range 20 {
			document := marshal(g.document(2))
			decoded, _ := otherjson.UnmarshalJSON(strings.NewReader(document))
			got, want := s.Validate(Frame{}, []byte(document)), other.Validate(decoded)
			verdicts[got == nil]++
			if (got == nil) != (want == nil) {
				t.Fatalf("schema %s\ndocument %s\ngot %v, want %v", text, document, got, want)
			}
		}
	}
	if min(verdicts[true], verdicts[false]) < 3000 {
		t.Errorf("the documents do not exercise both verdicts: %v", verdicts)
	}
}

func TestAvroValidationAcceptsAnotherEncoder(t *testing.T) {
	const text = `{"type":"record","name":"R","fields":[{"name":"s","type":"string"},{"name":"d","type":"double"},{"name":"f","type":"float"},
		{"name":"m","type":{"type":"map","values":{"type":"array","items":"long"}}},{"name":"b","type":"boolean"},
		{"name":"e","type":{"type":"enum","name":"E","symbols":["A","B"]}},{"name":"x","type":{"type":"fixed","name":"F","size":2}},
		{"name":"u","type":["null","bytes"]}]}`
	data, err := otheravro.MustParse(text).Encode(object{
		"s": "größe", "d": 1.5, "f": float32(2), "m": object{"k": []int64{1, -1 << 62}}, "b": true, "e": "B", "x": []byte("ab"), "u": []byte{0xff},
	})
	s := parse(t, Avro, text)
	if err := errors.Join(err, s.Validate(Frame{}, data)); err != nil {
		t.Fatal(err)
	}
	for n := range data {
		if s.Validate(Frame{}, data[:n]) == nil {
			t.Errorf("the first %d of %d bytes are valid", n, len(data))
		}
	}
}
