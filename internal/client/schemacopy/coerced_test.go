package schemacopy

import (
	"fmt"
	"strings"
	"testing"

	"github.com/chronik-stream/chronik/internal/client/subjects"
)

func TestACopyToConfluentWarnsOfDefaultsThatItNormalizesDifferently(t *testing.T) {
	for number, warns := range map[string]bool{"0": true, "0.0": false} {
		v := avroVersion("a", 1, `{"type":"record","name":"R","fields":[{"name":"f","type":"double","default":`+number+`}]}`)
		v.Number, v.Type = 1, "AVRO"
		from := newSnapshot()
		from.put(subject{name: "a", versions: []subjects.Entry{{Version: v}}})
		from.warnOfCoerced()
		if strings.Contains(fmt.Sprint(from.warnings), "normalizes") != warns {
			t.Errorf("the default %s has the warnings %q", number, from.warnings)
		}
	}
}
