package telemetry

import (
	"bytes"
	"slices"
	"strconv"
	"testing"

	"github.com/google/go-cmp/cmp"
)

// metricsData encodes one resource with an opaque scope. Concatenated results are valid MetricsData.
func metricsData(scope string, attributes map[string]string) []byte {
	return appendField(nil, 1, appendField(appendField(nil, 1, encodeAttributes(attributes)), 2, []byte(scope)))
}

// outline lists the attributes and then the scopes of each resource. test/interop/clients checks the field numbers against
// the generated OTLP types.
func outline(t *testing.T, request []byte) (resources [][]string) {
	t.Helper()
	fields := func(message []byte, visit func([]byte)) {
		if err := eachField(message, 1, func(b []byte) error { visit(b); return nil }); err != nil {
			t.Fatal(err)
		}
	}
	fields(request, func(message []byte) {
		var lines []string
		fields(message, func(resource []byte) {
			fields(resource, func(attribute []byte) {
				key, _ := stringField(attribute, 1)
				value, _ := stringField(attribute, 2)
				text, _ := stringField([]byte(value), 1)
				lines = append(lines, key+"="+text)
			})
		})
		_ = eachField(message, 2, func(scope []byte) error { lines = append(lines, string(scope)); return nil })
		resources = append(resources, lines)
	})
	return resources
}

func TestLabelsReplaceClientAttributes(t *testing.T) {
	data := slices.Concat(
		metricsData("a", map[string]string{"group_id": "g", "principal": "User:admin"}),
		appendField(nil, 1, appendField(nil, 2, []byte("without resource"))),
		metricsData("b", map[string]string{"group_id": "g"}),
	)
	request, err := addLabels(data, map[string]string{"principal": "User:\xff"})
	want := [][]string{{"group_id=g", "principal=User:\uFFFD", "a", "b"}, {"principal=User:\uFFFD", "without resource"}}
	if diff := cmp.Diff(want, outline(t, request)); diff != "" || err != nil {
		t.Errorf("error %v, resources (-want +got):\n%s", err, diff)
	}
}

func TestMalformedMetricsAreRejected(t *testing.T) {
	var many []byte
	for i := range maxResources + 1 {
		many = append(many, metricsData("", map[string]string{"n": strconv.Itoa(i)})...)
	}
	for name, data := range map[string][]byte{
		"truncated":          metricsData("scope", nil)[:6],
		"wrong wire type":    {1 << 3, 1},
		"field zero":         {2, 0},
		"nested groups":      bytes.Repeat([]byte{5<<3 | 3}, 1000),
		"corrupt attribute":  appendField(nil, 1, appendField(nil, 1, appendField(nil, 1, []byte{0xff}))),
		"too many resources": many,
	} {
		if _, err := addLabels(data, nil); err == nil {
			t.Errorf("%s: accepted", name)
		}
	}
}

// FuzzAddLabels checks that every resource gets the labels, that growth is bounded, and that labeling is idempotent.
func FuzzAddLabels(f *testing.F) {
	f.Add(metricsData("scope", map[string]string{"principal": "User:admin", "rack": "a"}))
	f.Add(bytes.Repeat(appendField(nil, 1, nil), 500))
	f.Add(appendField(nil, 1, appendField(nil, 3, []byte("schema"))))
	labels := map[string]string{"principal": "User:app"}
	f.Fuzz(func(t *testing.T, data []byte) {
		request, err := addLabels(data, labels)
		if err != nil {
			return
		}
		if len(request) > len(data)+maxResources*40 {
			t.Errorf("%d bytes grew to %d", len(data), len(request))
		}
		for _, r := range outline(t, request) {
			if !slices.Contains(r, "principal=User:app") {
				t.Errorf("resource without the label: %q", r)
			}
		}
		if again, err := addLabels(request, labels); err != nil || !bytes.Equal(again, request) {
			t.Errorf("labeling %x again returned %x, %v", request, again, err)
		}
	})
}
