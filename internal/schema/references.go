package schema

import (
	"crypto/sha256"
	"fmt"
	"slices"
	"strings"

	"github.com/chronik-stream/chronik/internal/schema/avro"
	"github.com/chronik-stream/chronik/internal/schema/input"
)

// Reference points to a registered version. Its name is an Avro type, a Protobuf import or the URL of a JSON $ref.
type Reference struct {
	Name    string `json:"name"`
	Subject string `json:"subject"`
	Version int    `json:"version"`
}

// Dependency is the text of a referenced schema, under the name of the reference.
type Dependency = input.Dependency

// Lookup returns the text and the references of a registered version.
type Lookup func(subject string, version int) (text string, references []Reference, err error)

// Resolve returns the schemas that references lead to, directly or indirectly, each after those that it uses. Among
// references with one name, the first wins. An error of lookup is returned as it is; other errors match ErrInvalid.
func Resolve(references []Reference, lookup Lookup) ([]Dependency, error) {
	r := newResolver(lookup)
	if err := r.visit(references); err != nil {
		return nil, err
	}
	return r.found, nil
}

// AvroConflict describes a name that references lead to in two versions with different encodings, or returns "". Java's
// client uses the first of them for the whole schema, and Python's the last.
func AvroConflict(references []Reference, lookup Lookup) (string, error) {
	r := newResolver(lookup)
	if err := r.visit(references); err != nil {
		return "", err
	}
	encodings := map[Reference][sha256.Size]byte{}
	for _, hidden := range r.hidden {
		used := r.seen[hidden.Name]
		for _, ref := range []Reference{used, hidden} {
			if _, known := encodings[ref]; known {
				continue
			}
			if err := checkTotals(len(encodings), 0); err != nil {
				return "", err
			}
			encoding, err := avroEncoding(ref, lookup)
			if err != nil {
				return "", err
			}
			encodings[ref] = sha256.Sum256(encoding)
		}
		if encodings[used] != encodings[hidden] {
			return fmt.Sprintf("the references lead to %.200s as version %d of subject %q and as version %d of subject %q, "+
				"whose encodings differ, and clients disagree on which applies",
				used.Name, used.Version, used.Subject, hidden.Version, hidden.Subject), nil
		}
	}
	return "", nil
}

func avroEncoding(ref Reference, lookup Lookup) ([]byte, error) {
	all, err := Resolve([]Reference{ref}, lookup)
	if err != nil {
		return nil, err
	}
	parsed, err := avro.ParseLax(all[len(all)-1].Text, all[:len(all)-1])
	if err != nil {
		return nil, err
	}
	return parsed.Encoding(), nil
}

type resolver struct {
	lookup Lookup
	seen   map[string]Reference
	open   map[Reference]bool // the versions that are being visited, without names
	found  []Dependency
	size   int
	hidden []Reference // those that an earlier one with their name has displaced
}

func newResolver(lookup Lookup) *resolver {
	return &resolver{lookup: lookup, seen: map[string]Reference{}, open: map[Reference]bool{}}
}

func (r *resolver) visit(references []Reference) error {
	for _, ref := range references {
		version := Reference{Subject: ref.Subject, Version: ref.Version}
		switch {
		case ref.Name == "" || ref.Subject == "":
			return fmt.Errorf("%w: a reference needs a name, a subject and a version", ErrInvalid)
		case r.open[version]:
			return fmt.Errorf("%w: version %d of subject %q refers to itself", ErrInvalid, ref.Version, ref.Subject)
		case r.seen[ref.Name] == ref:
			continue
		case r.seen[ref.Name] != Reference{}:
			r.hidden = append(r.hidden, ref)
			continue
		}
		r.seen[ref.Name] = ref
		text, nested, err := r.lookup(ref.Subject, ref.Version)
		if err != nil {
			return err
		}
		r.size += len(text)
		if err := checkTotals(len(r.seen), r.size); err != nil {
			return err
		}
		r.open[version] = true
		if err := r.visit(nested); err != nil {
			return err
		}
		delete(r.open, version)
		r.found = append(r.found, Dependency{Name: ref.Name, Text: text})
	}
	return nil
}

func checkSize(text string, dependencies []Dependency) error {
	size := len(text)
	if size > MaxSize {
		return fmt.Errorf("%w: %w", ErrInvalid, input.Exceeded("the schema is larger than %d bytes", MaxSize))
	}
	for _, d := range dependencies {
		size += len(d.Text)
	}
	return checkTotals(len(dependencies), size)
}

func checkTotals(references, size int) error {
	switch {
	case references > MaxReferences:
		return fmt.Errorf("%w: %w", ErrInvalid, input.Exceeded("the schema has more than %d direct and indirect references", MaxReferences))
	case size > MaxTotalSize:
		return fmt.Errorf("%w: %w", ErrInvalid, input.Exceeded("the schema and its references are larger than %d bytes", MaxTotalSize))
	}
	return nil
}

// SortEffect is how an Avro schema changes once its references are sorted by name, as in normalization. Their order selects
// between two versions of a type, and between types with the same simple name.
type SortEffect int

// The effects of sorting, in the order of their harm.
const (
	SortKeepsSchema SortEffect = iota
	// SortChangesDetails means that all data decodes as before, but a default, a doc or a property differs.
	SortChangesDetails
	SortChangesEncoding
)

// EffectOfSorting compares an Avro schema with the same text and sorted references.
func EffectOfSorting(text string, references []Reference, lookup Lookup) SortEffect {
	byName := func(a, b Reference) int { return strings.Compare(a.Name, b.Name) }
	if slices.IsSortedFunc(references, byName) {
		return SortKeepsSchema
	}
	type meaning struct{ identity, encoding, ambiguous string }
	meaningOf := func(references []Reference) meaning {
		dependencies, err := Resolve(references, lookup)
		if err != nil {
			return meaning{}
		}
		parsed, err := avro.ParseLax(text, dependencies)
		if err != nil {
			return meaning{}
		}
		return meaning{parsed.Identity(true), string(parsed.Encoding()), parsed.AmbiguousName()}
	}
	sent, sorted := meaningOf(references), meaningOf(slices.SortedStableFunc(slices.Values(references), byName))
	switch {
	case sent.encoding != sorted.encoding || sent.ambiguous != sorted.ambiguous:
		return SortChangesEncoding
	case sent.identity != sorted.identity:
		return SortChangesDetails
	}
	return SortKeepsSchema
}
