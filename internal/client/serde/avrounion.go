package serde

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/chronik-stream/chronik/internal/schema/avro"
	"github.com/chronik-stream/chronik/internal/schema/input"
)

// typeMember names the type of an object: an Avro record in a union, or a Protobuf message.
const typeMember = "@type"

// unionValue is a JSON value at a place that has a union.
type unionValue struct {
	union *avro.Type
	value *input.Value
}

// selection is the branch of a union for a value.
type selection struct {
	index   int          // -1 if no branch fits
	content *input.Value // the value without its wrapper
	err     error
}

// ambiguity reports a value that is valid, but fits several branches of a union.
type ambiguity struct {
	branches []*avro.Type
	violated error // if not nil, why the value does not fit a further branch, which it seems to name
}

func (a *ambiguity) Error() string {
	names := make([]string, len(a.branches))
	for i, branch := range a.branches {
		names[i] = branch.FullName()
	}
	remedy := fmt.Sprintf(`as in {%.200q: VALUE}`, names[0])
	if acceptsTypeMember(a.branches[0]) {
		remedy = fmt.Sprintf(`for example with the member %q: %.200q`, typeMember, names[0])
	}
	if a.violated != nil {
		return fmt.Sprintf("%v; if the value belongs to the branch %.200s instead, name that branch, %s", a.violated, names[0], remedy)
	}
	return fmt.Sprintf("the value is ambiguous, because it fits the branches %.400s of a union; name its branch, %s",
		strings.Join(names, " and "), remedy)
}

func isAmbiguous(err error) bool {
	_, ok := errors.AsType[*ambiguity](err)
	return ok
}

// acceptsTypeMember reports whether typeMember can name a type. A record may also have a field of that name.
func acceptsTypeMember(of *avro.Type) bool { return of.Kind == avro.Record && !of.HasField(typeMember) }

// union encodes a value with the branch that it selects. Selections are remembered, because trying each branch of nested
// unions would take exponential time.
func (e *avroEncoder) union(of *avro.Type, v *input.Value, depth int) error {
	place := unionValue{of, v}
	if known, ok := e.selections[place]; ok {
		if known.err != nil {
			return known.err
		}
		return e.branch(of, known.index, known.content, depth)
	}
	selected := e.selectBranch(of, v, depth)
	if v.Kind() == input.Object || v.Kind() == input.Array {
		if e.selections == nil {
			e.selections = map[unionValue]selection{}
		}
		e.selections[place] = selected
	}
	return selected.err
}

func (e *avroEncoder) branch(of *avro.Type, index int, v *input.Value, depth int) error {
	e.long(int64(index))
	return e.value(of.Branches[index], v, depth+1)
}

// selectBranch encodes a value with the branch that it names, or else with the only branch that it fits. A default uses the
// first branch that fits, as Avro specifies.
func (e *avroEncoder) selectBranch(of *avro.Type, v *input.Value, depth int) selection {
	problem := expected(of)
	// try keeps the encoding if the content fits.
	try := func(index int, content *input.Value) (selection, bool) {
		start := len(e.out)
		err := e.branch(of, index, content, depth)
		if err == nil || isAmbiguous(err) {
			return selection{index, content, err}, true
		}
		_, otherKind := err.(mismatch)
		if err == errTooComplex || !otherKind && problem == expected(of) || isViolation(err) && problem != errTooComplex {
			problem = err
		}
		e.out = e.out[:start]
		return selection{}, false
	}
	var violated error // of the named branch, whose invalid value must not become a map or another record
	hasTypeMember := false
	if index, content := namedBranch(of, v); index >= 0 && !e.inDefault {
		if selected, fits := try(index, content); fits {
			return selected
		}
		hasTypeMember = content == v
		if isViolation(problem) || hasTypeMember && slices.ContainsFunc(of.Branches, isMap) {
			violated = problem
		}
	}
	for _, lastChoice := range []bool{false, true} {
		var first selection
		var fitting []*avro.Type
		for i, branch := range of.Branches {
			if !admits(branch, v.Kind()) || e.isLastChoice(branch, v) != lastChoice || hasTypeMember && acceptsTypeMember(branch) {
				continue
			}
			if len(fitting) > 0 && (e.inDefault || isInteger(fitting[0]) && !isInteger(branch) && v.Kind() == input.Number) {
				continue // a whole number prefers an integer to a later floating-point or decimal branch
			}
			if selected, fits := try(i, v); fits {
				first, fitting = cmp.Or(first, selected), append(fitting, branch)
			}
		}
		switch {
		case problem == errTooComplex:
			return selection{index: -1, err: problem}
		case len(fitting) == 1 && violated == nil:
			return first
		case len(fitting) > 0:
			return selection{index: -1, err: &ambiguity{fitting, violated}}
		}
	}
	return selection{index: -1, err: problem}
}

// isLastChoice reports whether a branch applies only to a value that fits no other.
func (e *avroEncoder) isLastChoice(branch *avro.Type, v *input.Value) bool {
	if e.inDefault {
		return isFloat(branch) && v.Kind() == input.String
	}
	return rounds(branch, v)
}

// namedBranch returns the branch that an object names, or -1. The object is a wrapper as in Avro's JSON encoding, or a
// record with typeMember.
func namedBranch(of *avro.Type, v *input.Value) (index int, content *input.Value) {
	if members := v.Members(); len(members) == 1 {
		index = slices.IndexFunc(of.Branches, func(branch *avro.Type) bool { return branch.FullName() == members[0].Name })
		if index >= 0 {
			return index, members[0].Value
		}
	}
	name := v.Get(typeMember).Text()
	for _, matches := range []func(*avro.Type, string) bool{hasName, hasAlias, hasUnqualifiedName} {
		index = slices.IndexFunc(of.Branches, func(branch *avro.Type) bool { return acceptsTypeMember(branch) && matches(branch, name) })
		if index >= 0 {
			break
		}
	}
	return index, v
}

func hasName(of *avro.Type, name string) bool { return of.Name == name }

func hasAlias(of *avro.Type, name string) bool { return slices.Contains(of.Aliases(), name) }

// hasUnqualifiedName selects a record only for its error, because the name can belong to another type in that namespace.
func hasUnqualifiedName(of *avro.Type, name string) bool {
	unqualified := func(full string) string { return full[strings.LastIndexByte(full, '.')+1:] }
	return unqualified(of.Name) == unqualified(name)
}

func isInteger(of *avro.Type) bool { return of.Kind == avro.Int || of.Kind == avro.Long }

func isMap(of *avro.Type) bool { return of.Kind == avro.Map }

func isFloat(of *avro.Type) bool { return of.Kind == avro.Float || of.Kind == avro.Double }

// admits reports whether a branch has values of a JSON kind.
func admits(branch *avro.Type, kind input.Kind) bool {
	switch branch.Kind {
	case avro.Null:
		return kind == input.Null
	case avro.Boolean:
		return kind == input.Bool
	case avro.Int, avro.Long:
		return kind == input.Number || kind == input.String && branch.Logical != ""
	case avro.Float, avro.Double:
		return kind == input.Number || kind == input.String
	case avro.Bytes, avro.Fixed:
		return kind == input.String || branch.Logical != "" && (kind == input.Number || kind == input.Object)
	case avro.Array:
		return kind == input.Array
	case avro.Map, avro.Record:
		return kind == input.Object
	}
	return kind == input.String
}

// rounds reports whether a floating-point branch loses digits of a number, which another branch may keep.
func rounds(branch *avro.Type, v *input.Value) bool {
	if v.Kind() != input.Number || !isFloat(branch) {
		return false
	}
	bits := floatBits(branch)
	stored, _ := strconv.ParseFloat(v.Literal(), bits) // infinite if it is out of range
	digits := strconv.FormatFloat(stored, 'f', -1, bits)
	if !strings.ContainsAny(v.Literal(), ".eE") {
		return digits != v.Literal()
	}
	printed, _ := strconv.ParseFloat(digits, 64)
	written, _ := strconv.ParseFloat(v.Literal(), 64)
	return printed != written
}
