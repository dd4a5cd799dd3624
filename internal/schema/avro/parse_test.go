package avro

import (
	"testing"

	"github.com/chronik-stream/chronik/internal/schema/input"
)

func TestTwoDefinitionsOfAnEnumMayDifferOnlyInTheirDefault(t *testing.T) {
	holder := func(name, enum string) input.Dependency {
		return input.Dependency{Name: name, Text: `{"type":"record","name":"` + name + `","fields":[{"name":"c","type":{"type":"enum","name":"E",` + enum + `}}]}`}
	}
	for second, valid := range map[string]bool{`"symbols":["X","Y"],"default":"X"`: true, `"symbols":["Y","X"]`: false} {
		_, err := Parse(`["A","B"]`, []input.Dependency{holder("A", `"symbols":["X","Y"]`), holder("B", second)})
		if (err == nil) != valid {
			t.Errorf("%s: got %v", second, err)
		}
	}
}
