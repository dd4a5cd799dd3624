package serde

import (
	"bytes"
	"fmt"
	"slices"

	"github.com/chronik-stream/chronik/internal/schema/avro"
	"github.com/chronik-stream/chronik/internal/schema/input"
)

// union writes the value of a union so that the encoder selects the same branch. It names the branch only if the plain
// value would select another branch, or several.
func (t *avroTranscoder) union(of *avro.Type, depth int) {
	encoded := t.long()
	if encoded < 0 || encoded >= int64(len(of.Branches)) {
		t.fail(fmt.Errorf("a union has no branch %d", encoded))
		return
	}
	index, start := int(encoded), len(t.out)
	branch := of.Branches[index]
	t.value(branch, depth)
	if t.err != nil {
		return
	}
	isAmongRecords := acceptsTypeMember(branch) && hasSeveralRecords(of)
	t.hasReadable = t.hasReadable || isAmongRecords
	switch plain := slices.Clip(t.out[start:]); {
	case t.named && acceptsTypeMember(branch): // the record has its name
	case t.named && isFloat(branch) && isWholeNumber(plain) && t.selects(of, index, append(plain, ".0"...)):
		t.raw(".0")
	case isAmongRecords && t.readable:
		t.insertType(start, branch.Name)
	case t.selects(of, index, plain):
	case acceptsTypeMember(branch):
		t.insertType(start, branch.Name)
	case isFloat(branch) && isWholeNumber(plain) && t.selects(of, index, append(plain, ".0"...)):
		t.raw(".0")
	case !t.unwrapped:
		t.hasWrapper = true
		wrapper := jsonWriter{out: []byte("{")}
		wrapper.key(branch.FullName())
		t.out = append(slices.Insert(t.out, start, wrapper.out...), '}')
	}
}

func hasSeveralRecords(union *avro.Type) bool {
	isRecord := func(t *avro.Type) bool { return t.Kind == avro.Record }
	return slices.ContainsFunc(union.Branches[slices.IndexFunc(union.Branches, isRecord)+1:], isRecord)
}

func isWholeNumber(value []byte) bool { return len(bytes.TrimLeft(value, "-0123456789")) == 0 }

// selects reports whether the encoder reads a JSON value as a branch. It reports false if that takes too much work.
func (t *avroTranscoder) selects(of *avro.Type, index int, value []byte) bool {
	if !isContested(of, index, value) {
		return true
	}
	t.steps -= len(value)
	if t.steps < 0 {
		return false
	}
	v, err := input.ParseJSON(value)
	if err != nil {
		return false
	}
	e := avroEncoder{steps: t.steps}
	selected := e.selectBranch(of, v, 0)
	t.steps = e.steps
	if selected.index < 0 && selected.err != errTooComplex && !isAmbiguous(selected.err) {
		return true // the value is invalid in every branch, so it cannot change its type
	}
	return selected.index == index && selected.content == v
}

// isContested reports whether the JSON of a branch may fit another branch, or look like a wrapper. It spares most values
// a trial encoding.
func isContested(of *avro.Type, index int, value []byte) bool {
	own, kind := of.Branches[index], kindOf(value)
	for i, other := range of.Branches {
		switch {
		case own.Kind == avro.Record && len(own.Fields) == 1 && own.Fields[0].Name == other.FullName():
			return true
		case own.Kind == avro.Map && startsWithMember(value, other.FullName()):
			return true
		case i == index || !admits(other, kind):
		case own.Kind != avro.Record || other.Kind != avro.Record || hasFieldsOf(other, own):
			return true
		}
	}
	return false
}

// hasFieldsOf reports whether a record accepts the names of all fields of another record.
func hasFieldsOf(record, other *avro.Type) bool {
	return !slices.ContainsFunc(other.Fields, func(f avro.Field) bool { return f.Name != typeMember && !record.HasField(f.Name) })
}

func startsWithMember(object []byte, name string) bool {
	start := jsonWriter{out: append(make([]byte, 0, 64), '{')}
	start.key(name)
	return bytes.HasPrefix(object, start.out)
}

func kindOf(value []byte) input.Kind {
	switch value[0] {
	case 'n':
		return input.Null
	case 't', 'f':
		return input.Bool
	case '"':
		return input.String
	case '[':
		return input.Array
	case '{':
		return input.Object
	}
	return input.Number
}
