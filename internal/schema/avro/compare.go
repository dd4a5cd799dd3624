package avro

import (
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/chronik-stream/chronik/internal/schema/input"
)

// Compare records why s cannot read the data of writer. The verdict is that of Java's SchemaCompatibility, which ignores
// logical types and namespaces, and applies only the reader's aliases.
func (s *Schema) Compare(writer *Schema, in *input.Comparison) {
	c := comparer{Comparison: in, memo: input.Memo[*Type]{KeepAssumed: true}}
	if c.reads(s.root, writer.root) && c.ambiguous != "" {
		c.ambiguousField(c.ambiguous)
	}
}

type comparer struct {
	*input.Comparison
	memo input.Memo[*Type]
	// ambiguous is a field that matches several fields of a writer. Java fails the whole check for it, even in a branch of a
	// union that does not apply.
	ambiguous string
	place     string // the innermost field of the reader, with its record
}

// conflict records a conflict with the name of its field, because Confluent's paths have only indexes.
func (c *comparer) conflict(kind, problem, detail string) bool {
	if c.place != "" && c.Recording() {
		problem += fmt.Sprintf(", in field %.300s", c.place)
	}
	return c.Conflict(kind, problem, detail)
}

func (c *comparer) reads(reader, writer *Type) bool {
	if !c.Spend(1) {
		return false
	}
	if reader.Kind.primitive() && writer.Kind != Union || writer.Kind.primitive() {
		return c.resolve(reader, writer) // cannot recurse
	}
	return c.memo.Check(c.Comparison, reader, writer, func() bool { return c.resolve(reader, writer) })
}

func (c *comparer) readsAt(segment string, reader, writer *Type) bool {
	return c.At(segment, func() bool { return c.reads(reader, writer) })
}

func (c *comparer) resolve(reader, writer *Type) bool {
	switch {
	case writer.Kind == Union:
		ok := true
		for i, branch := range writer.Branches {
			ok = c.readsAt(strconv.Itoa(i), reader, branch) && ok
		}
		return ok
	case reader.Kind == Union:
		return c.branches(reader, writer)
	case reader.Kind != writer.Kind:
		return promotes(writer.Kind, reader.Kind) || c.Recording() && c.conflict("TYPE_MISMATCH", "has a type that cannot read the type of {writer}",
			fmt.Sprintf("reader type: %s not compatible with writer type: %s", strings.ToUpper(reader.Kind.String()), strings.ToUpper(writer.Kind.String())))
	case reader.Kind == Array:
		return c.readsAt("items", reader.Element, writer.Element)
	case reader.Kind == Map:
		return c.readsAt("values", reader.Element, writer.Element)
	case reader.Kind.primitive():
		return true
	}
	named := c.At("name", func() bool { return c.names(reader, writer) })
	switch reader.Kind {
	case Record:
		return c.At("fields", func() bool { return c.fields(reader, writer) }) && named
	case Enum:
		return c.At("symbols", func() bool { return c.symbols(reader, writer) }) && named
	}
	return (reader.Size == writer.Size || c.At("size", func() bool {
		return c.conflict("FIXED_SIZE_MISMATCH", "has a fixed type of another size than {writer}", fmt.Sprintf("expected: %d, found: %d", writer.Size, reader.Size))
	})) && named
}

// branches reports whether a branch of the reader's union can read a type. If none can, it also records why the branch with
// the same name cannot.
func (c *comparer) branches(reader, writer *Type) bool {
	if c.Try(func() bool {
		return slices.ContainsFunc(reader.Branches, func(branch *Type) bool { return c.reads(branch, writer) })
	}) {
		return true
	}
	c.conflict("MISSING_UNION_BRANCH", "has a union in which no branch can read a type of {writer}", writer.FullName())
	c.Explain(func() {
		if i := slices.IndexFunc(reader.Branches, func(branch *Type) bool { return branch.FullName() == writer.FullName() }); i >= 0 {
			c.reads(reader.Branches[i], writer)
		}
	})
	return false
}

func promotes(from, to Kind) bool {
	return from >= Int && from < to && to <= Double || from == String && to == Bytes || from == Bytes && to == String
}

func (c *comparer) names(reader, writer *Type) bool {
	namespace, name := splitName(reader.Name)
	writerNamespace, writerName := splitName(writer.Name)
	// Java spells an alias outside all namespaces with a leading dot if its type has a namespace, so it matches no name.
	aliasesApply := namespace == "" || writerNamespace != ""
	return name == writerName || aliasesApply && c.Spend(len(reader.aliases)) && slices.Contains(reader.aliases, writer.Name) ||
		c.Recording() && c.conflict("NAME_MISMATCH", "names a type differently than {writer}, without an alias", "expected: "+writer.Name)
}

func (c *comparer) symbols(reader, writer *Type) bool {
	if reader.defaultSymbol != nil || !c.Spend(len(writer.Symbols)) {
		return true
	}
	var missing []string
	for _, symbol := range writer.Symbols {
		if _, ok := reader.index[symbol]; !ok {
			missing = append(missing, symbol)
		}
	}
	return len(missing) == 0 ||
		c.conflict("MISSING_ENUM_SYMBOLS", "has an enum without a default that lacks symbols of {writer}", "["+strings.Join(missing, ", ")+"]")
}

func (c *comparer) fields(reader, writer *Type) bool {
	ok, outer := true, c.place
	defer func() { c.place = outer }()
	for i := range reader.Fields {
		field := &reader.Fields[i]
		if !c.Spend(1 + len(field.aliases)) {
			return false
		}
		if c.Recording() {
			c.place = reader.Name + "." + field.Name
		}
		ok = c.At(strconv.Itoa(i), func() bool { return c.field(field, writer) }) && ok
	}
	return ok
}

func (c *comparer) field(field *Field, writer *Type) bool {
	at, found := writer.index[field.Name]
	for _, alias := range field.aliases {
		if i, ok := writer.index[alias]; ok && found {
			c.ambiguous = field.Name
			return c.ambiguousField(field.Name)
		} else if ok {
			at, found = i, true
		}
	}
	if found {
		return c.readsAt("type", field.Type, writer.Fields[at].Type)
	}
	return field.Default != nil ||
		c.conflict("READER_FIELD_MISSING_DEFAULT_VALUE", "has a field without a default value that {writer} lacks", field.Name)
}

func (c *comparer) ambiguousField(name string) bool {
	return c.conflict("AMBIGUOUS_FIELD_ALIAS", "has a field whose name and aliases match several fields of {writer}", name)
}
