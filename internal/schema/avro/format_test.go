package avro

import (
	"testing"

	"github.com/chronik-stream/chronik/internal/schema/input"
)

func TestAShadowedTypeOfADependencyKeepsItsDefinition(t *testing.T) {
	const (
		status = `{"type":"enum","name":"Status","namespace":"","symbols":["NEW"]}`
		text   = `{"type":"record","name":"Status","namespace":"shop","fields":[{"name":"s","type":` + status + `}]}`
	)
	s, err := Parse(text, []input.Dependency{{Name: "Lib", Text: `{"type":"record","name":"Lib","fields":[{"name":"s","type":` + status + `}]}`}})
	if err != nil {
		t.Fatal(err)
	}
	if s.Text() != text {
		t.Errorf("got %s, want %s", s.Text(), text)
	}
}
