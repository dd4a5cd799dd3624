package restore

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync"
	"testing"

	"github.com/chronik-stream/chronik/internal/backup/point"
	"github.com/chronik-stream/chronik/internal/metadata"
	"github.com/chronik-stream/chronik/internal/schema"
)

// oneSchema is a Registry in which every key names the same schema.
type oneSchema struct {
	Registry
	schema *Schema
}

func (r oneSchema) LookUp(schema.Key) (*Schema, error) { return r.schema, nil }

func (oneSchema) GUID(id int32) (schema.GUID, bool) {
	return schema.GUID{byte(id >> 8), byte(id)}, true
}

func TestACopiedSchemaMaySpellALiteralInAnotherWay(t *testing.T) {
	file := func(literal string) string {
		return "message M {\n  optional T f = 1 [default = " + literal + "];\n}\n"
	}
	for _, shape := range []func(text string) *Schema{
		func(text string) *Schema { return &Schema{Type: schema.Protobuf, Text: text} },
		func(text string) *Schema {
			return &Schema{Type: schema.Protobuf, Dependencies: []schema.Dependency{{Name: "m.proto", Text: text}}}
		},
	} {
		for _, test := range []struct {
			point, cluster string
			want           error
		}{
			{"1e+30", "1e30", nil},
			{`"\u00A0"`, "\"\u00a0\"", nil},
			{"0", "-0.0", nil},
			{"1e+30", "1e31", errOtherSchema},
			{`"1e+30"`, `"1e30"`, errOtherSchema},
		} {
			check := &schemaCheck{
				ours:   func(context.Context, schema.Key) (*Schema, error) { return shape(file(test.cluster)), nil },
				theirs: pointRegistry{Registry: oneSchema{schema: shape(file(test.point))}},
			}
			if err := check.compare(t.Context(), schema.Key{ID: 1}); !errors.Is(err, test.want) {
				t.Errorf("%s and %s: %v, want %v", test.point, test.cluster, err, test.want)
			}
		}
	}
}

// newLargeCheck has a point with many schemas.
func newLargeCheck(ours Schemas) *schemaCheck {
	check := &schemaCheck{ours: ours, theirs: pointRegistry{oneSchema{schema: &Schema{}}, map[int32]bool{}}}
	for id := range int32(10 * concurrentLookups) {
		check.theirs.assigned[id+1] = true
	}
	return check
}

var largeTopic = []*point.Log{{Tier: metadata.TierPointer{Bytes: maxSearchBytes + 1}}}

func TestASmallTopicNeedsNoLookupOfOtherSchemas(t *testing.T) {
	check := newLargeCheck(func(_ context.Context, key schema.Key) (*Schema, error) {
		t.Errorf("no record uses schema %s", key)
		return &Schema{}, nil
	})
	if err := check.compareLogs(t.Context(), nil); err != nil {
		t.Error(err)
	}
}

func TestLookupsForALargeTopicAreConcurrent(t *testing.T) {
	var started sync.WaitGroup
	started.Add(concurrentLookups)
	check := newLargeCheck(func(_ context.Context, key schema.Key) (*Schema, error) {
		if key.ID <= concurrentLookups {
			started.Done()
			started.Wait()
		}
		if key.ID >= 300 {
			return &Schema{Text: "other"}, nil
		}
		return &Schema{}, nil
	})
	if err := check.compareLogs(t.Context(), largeTopic); !errors.Is(err, errOtherSchema) || !strings.Contains(err.Error(), "ID 300 ") {
		t.Errorf("got %v, want the first difference", err)
	}
}

func TestAnUnfinishedCheckIsNoMismatch(t *testing.T) {
	expired, cancel := context.WithTimeout(t.Context(), 0)
	defer cancel()
	for advice, ctx := range map[string]context.Context{"a longer --timeout": expired, "when the schema registry is available": t.Context()} {
		check := newLargeCheck(func(context.Context, schema.Key) (*Schema, error) { return nil, context.DeadlineExceeded })
		_, err := check.verdict(ctx, check.compareLogs(ctx, largeTopic))
		if e, ok := errors.AsType[*metadata.Error](err); !ok || e.Code != metadata.CodeRequestTimedOut || !strings.HasSuffix(e.Error(), advice) {
			t.Errorf("got %v, want a timeout with the advice %q", err, advice)
		}
	}
}

func TestASchemaThatThePointsOwnClusterLacksCausesAWarning(t *testing.T) {
	for lacking, want := range map[int32]string{0: "", 7: "such as schema 7,"} {
		check := newLargeCheck(func(_ context.Context, key schema.Key) (*Schema, error) {
			if key.ID != 0 && key.ID == lacking {
				return nil, nil
			}
			return &Schema{}, nil
		})
		check.own = true
		warnings, err := check.verdict(t.Context(), check.compareLogs(t.Context(), largeTopic))
		if got := strings.Join(warnings, "; "); err != nil || !strings.Contains(got, want) || want == "" && got != "" {
			t.Errorf("without schema %d, got %q and %v, want the warning %q", lacking, got, err, want)
		}
	}
}

func TestGUIDsAreComparedForALargeTopic(t *testing.T) {
	for otherGUID, want := range map[schema.GUID]string{{}: "schema 00070000-0000-0000-0000-000000000000 is unknown", {1, 1}: "names another schema"} {
		check := newLargeCheck(func(_ context.Context, key schema.Key) (*Schema, error) {
			switch {
			case key.GUID == schema.GUID{0, 7}:
				return nil, nil
			case key.ID == 0 && key.GUID == otherGUID:
				return &Schema{Text: "other"}, nil
			}
			return &Schema{}, nil
		})
		warnings, err := check.verdict(t.Context(), check.compareLogs(t.Context(), largeTopic))
		if !strings.Contains(fmt.Sprint(warnings, err), want) || (err == nil) != (otherGUID == schema.GUID{}) {
			t.Errorf("got %q and %v, want %q", warnings, err, want)
		}
	}
}
