package schemas

import (
	"cmp"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"testing"

	"github.com/chronik-stream/chronik/test/harness/proctest/python"
)

// format is a trip schema, and the city schema that it references.
type format struct {
	Type        string `json:"type"`
	Trip        string `json:"trip"`
	City        string `json:"city"`
	CityName    string `json:"cityName"`
	CitySubject string `json:"citySubject"`
}

func newFormat(kind, extension, cityName string) format {
	read := func(name string) string { return string(must(os.ReadFile(filepath.Join("testdata", name+extension)))) }
	return format{kind, read("trip"), read("city"), cityName, "city" + extension}
}

var (
	avroFormat = newFormat("AVRO", ".avsc", "geo.City")
	formats    = []format{avroFormat, newFormat("PROTOBUF", ".proto", "city.proto"), newFormat("JSON", ".json", "https://example.com/city.json")}
)

type trip struct {
	Seats int32 `json:"seats" avro:"seats"`
	City  city  `json:"city" avro:"city"`
}

type city struct {
	Name string `json:"name" avro:"name"`
}

// request asks a program to serialize Value, or to deserialize Data, with a new client and hence with empty caches.
type request struct {
	format
	URL      string `json:"url"`
	Topic    string `json:"topic"`
	Register bool   `json:"register"` // auto.register.schemas
	Value    *trip  `json:"value,omitempty"`
	Data     []byte `json:"data,omitempty"`
}

type response struct {
	Value trip
	Data  []byte
}

// program is the serializer and deserializer of one library.
type program struct {
	name string
	do   func(request) (response, error)
}

func startPrograms(t *testing.T) []program {
	return []program{{"python", startPython(t)}, {"go", confluentGo}, {"kafkajs", startKafkaJS(t)}}
}

// converse starts a process that reads requests and writes responses, as lines of JSON. A failure has the member "error".
func converse[Request, Response any](t *testing.T, cmd *exec.Cmd) func(Request) (Response, error) {
	requests, responses := json.NewEncoder(must(cmd.StdinPipe())), json.NewDecoder(must(cmd.StdoutPipe()))
	cmd.Stderr = t.Output()
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		_ = cmd.Process.Kill()
		_ = cmd.Wait()
	})
	return func(r Request) (got Response, err error) {
		var line json.RawMessage
		var failure struct{ Error string }
		err = cmp.Or(requests.Encode(r), responses.Decode(&line), json.Unmarshal(line, &got), json.Unmarshal(line, &failure))
		if failure.Error != "" {
			err = errors.New(failure.Error)
		}
		return got, err
	}
}

// installOnce runs install in a directory that is specific to the content of a file, unless it has succeeded before.
func installOnce(t *testing.T, file string, install func(dir string)) string {
	dir := installDir(fmt.Sprintf("%s-%.4x", filepath.Dir(file), sha256.Sum256(must(os.ReadFile(file)))))
	done := filepath.Join(dir, "installed")
	if _, err := os.Stat(done); err != nil {
		install(dir)
		if err := os.WriteFile(done, nil, 0o644); err != nil {
			t.Fatal(err)
		}
	}
	return dir
}

func startPython(t *testing.T) func(request) (response, error) {
	cmd := must(python.Command(t.Context(), "python/requirements.txt", "python/serializer.py"))
	return converse[request, response](t, cmd)
}

// kafkaJS returns a command that runs beside the script and its packages.
func kafkaJS(t *testing.T, name string, args ...string) *exec.Cmd {
	dir := installOnce(t, "kafkajs/package-lock.json", func(dir string) {
		if err := cmp.Or(os.RemoveAll(dir), os.CopyFS(dir, os.DirFS("kafkajs"))); err != nil {
			t.Fatal(err)
		}
		run(t, exec.Command("npm", "ci", "--no-audit", "--no-fund", "--ignore-scripts", "--prefix", dir))
	})
	if err := os.WriteFile(filepath.Join(dir, "serializer.js"), must(os.ReadFile("kafkajs/serializer.js")), 0o644); err != nil {
		t.Fatal(err)
	}
	cmd := exec.CommandContext(t.Context(), name, args...)
	cmd.Dir = dir
	return cmd
}

func startKafkaJS(t *testing.T) func(request) (response, error) {
	return converse[request, response](t, kafkaJS(t, "node", "serializer.js"))
}

// test/interop/clients checks the types of the Python program.
func TestKafkaJSTypes(t *testing.T) {
	run(t, kafkaJS(t, "node_modules/.bin/tsc", "--noEmit", "--allowJs", "--checkJs", "--strict", "--noUnusedLocals", "--skipLibCheck",
		"--module", "node16", "--lib", "es2022", "serializer.js"))
}
