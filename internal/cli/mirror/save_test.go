package mirror

import (
	"errors"
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/chronik-stream/chronik/internal/client/messages"
)

func TestSavingNeverReplacesOtherRecords(t *testing.T) {
	dir := t.TempDir()
	broken := errors.New("the read has failed")
	for _, step := range []struct {
		values, want, problem string
		end                   error
	}{
		{values: "a", want: "a"},
		{values: "a \xff", want: "a \xff"},
		{values: "", want: "a \xff"},
		{values: "a", want: "a \xff", problem: "already exists with other records"},
		{values: "a b c", want: "a \xff", problem: "already exists with other records"},
		{values: "a \xff c", want: "a \xff", problem: broken.Error(), end: broken},
	} {
		saved, err := saveRecords(dir, "orders", 3, "lost", func(save func(*kgo.Record) error) (err error) {
			for value := range strings.FieldsSeq(step.values) {
				err = errors.Join(err, save(&kgo.Record{Value: []byte(value)}))
			}
			return errors.Join(err, step.end)
		})
		if (err == nil) != (step.problem == "") || err != nil && !strings.Contains(err.Error(), step.problem) {
			t.Errorf("saving %q: %v, want %q", step.values, err, step.problem)
		}
		files, err := os.ReadDir(filepath.Join(dir, "orders"))
		if err != nil || len(files) != 1 || files[0].Name() != "lost-3.jsonl" {
			t.Fatalf("after saving %q, the directory has %v, %v", step.values, files, err)
		}
		if got := savedValues(t, saved.Path); got != step.want {
			t.Errorf("after saving %q, the file has %q, want %q", step.values, got, step.want)
		}
	}
}

func savedValues(t *testing.T, path string) string {
	content, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	var values []string
	for reader := messages.NewJSONReader(strings.NewReader(string(content))); ; {
		r, err := reader.Next()
		if errors.Is(err, io.EOF) {
			return strings.Join(values, " ")
		}
		if err != nil {
			t.Fatal(err)
		}
		values = append(values, string(r.Value))
	}
}
