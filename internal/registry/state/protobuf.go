package state

import (
	"slices"

	"github.com/chronik-stream/chronik/internal/schema"
	"github.com/chronik-stream/chronik/internal/schema/protobuf"
)

// protobufSearch compares a Protobuf submission with stored schemas. Equal declarations are not enough, because a record selects
// its message by indexes, which depend on the client and on the stored text.
type protobufSearch struct {
	state   *State
	writer  *protobuf.Writer
	printed string // the submission's canonical text, which may be ambiguous
	fits    map[fitKey]protobuf.Fit
	equal   map[[2]int32]bool // the results of sameDeclarations
}

type fitKey struct {
	id         int32
	normalized bool
}

// searchStep is one criterion of a search. An earlier one takes precedence, so that each client keeps finding its ID.
type searchStep int

const (
	samePrintedText searchStep = iota + 1
	fitsAsSent
	sameStoredText
	resolves
	doubtful
	equivalentReferences
)

// chooseProtobufText replaces the text of a parsed candidate with one in which readers resolve the indexes of its writers.
func (s *State) chooseProtobufText(c *candidate, sub *Submission, dependencies []schema.Dependency) (err error) {
	parsed := c.parsed.Protobuf()
	if sub.ID != 0 {
		if old := s.schemas.get(number(sub.ID)); old != nil && old.digest == c.digest() {
			return nil // an ID keeps its text
		}
		c.Text, err = parsed.ImportedText(sub.Text)
	} else {
		writer := protobuf.NewWriter(parsed, sub.Text, sub.Normalize)
		c.search = &protobufSearch{state: s, writer: writer, printed: c.Text, fits: map[fitKey]protobuf.Fit{}, equal: map[[2]int32]bool{}}
		if parsed.Ambiguous() && !sub.FirstLevel {
			c.Text, err = writer.Text(s.latestProtobuf(sub.Subject), c.normalized)
		}
	}
	if err != nil {
		return invalidSchema("cannot format the schema: %v", err)
	}
	if c.Text != parsed.Text() {
		c.parsed, err = schema.Parse(c.Type, c.Text, dependencies)
		if err != nil {
			return err
		}
		c.Text, c.rewritten = c.parsed.Text(), true
	}
	return nil
}

func (s *State) latestProtobuf(subject string) *protobuf.Schema {
	if v := last(s.Versions(subject, Live)); v != nil {
		return s.parseProtobuf(s.SchemaOf(v), false)
	}
	return nil
}

// parseProtobuf returns nil for another type, or if the schema cannot be parsed.
func (s *State) parseProtobuf(stored *Schema, normalized bool) *protobuf.Schema {
	parsed, err := s.Parse(stored, nil)
	if err == nil && normalized {
		sorted := &Schema{ID: stored.ID, Content: stored.Content}
		sorted.Text = parsed.Normalized()
		parsed, err = s.Parse(sorted, nil)
	}
	if err != nil {
		return nil
	}
	return parsed.Protobuf()
}

// withSteps returns the candidates once for each step of a search, up to a last one. Other types have no steps.
func withSteps(candidates []*candidate, lastStep searchStep) []*candidate {
	if candidates[0].search == nil {
		return candidates
	}
	var all []*candidate
	for step := samePrintedText; step <= lastStep; step++ {
		for _, c := range candidates {
			next := *c
			next.step = step
			all = append(all, &next)
		}
	}
	return all
}

// withLoose returns the candidates, and then a loose copy of each.
func withLoose(candidates []*candidate) []*candidate {
	all := slices.Clone(candidates)
	for _, c := range candidates {
		loose := *c
		loose.loose = true
		all = append(all, &loose)
	}
	return all
}

// supersedes reports whether a candidate deserves a new version although v has its declarations, because not all readers of v
// resolve its indexes. It never does for an earlier version, which would become the latest.
func (s *State) supersedes(c *candidate, v *Version) bool {
	if c.search == nil || c.parsed.Protobuf().Ambiguous() {
		return false
	}
	isLatest := v == last(s.Versions(v.Subject, Live))
	return isLatest && s.Mode(v.Subject) == ReadWrite && c.search.fit(s.SchemaOf(v), false) == protobuf.Doubtful
}

func (p *protobufSearch) matches(c *candidate, stored *Schema) bool {
	references := stored.References
	if c.loose {
		references = sortedByName(references)
	}
	switch {
	case stored.Type != schema.Protobuf:
		return false
	case c.step == equivalentReferences:
		return p.fit(stored, c.loose) != protobuf.Unfit && p.sameReferences(c.References, references)
	case !slices.Equal(c.References, references):
		return false
	}
	switch c.step {
	case samePrintedText:
		return stored.Text == p.printed && (stored.Text == c.Text || p.fit(stored, false) == protobuf.AsSent)
	case fitsAsSent:
		return p.fit(stored, c.loose) == protobuf.AsSent
	case sameStoredText:
		return stored.Text == c.Text
	case resolves:
		return p.fit(stored, c.loose) == protobuf.Resolves
	}
	return p.fit(stored, c.loose) == protobuf.Doubtful
}

func (p *protobufSearch) fit(stored *Schema, normalized bool) protobuf.Fit {
	key := fitKey{stored.ID, normalized}
	fit, known := p.fits[key]
	if !known && (stored.Unparsed || p.writer.MayFit(stored.Text)) {
		if parsed := p.state.parseProtobuf(stored, normalized); parsed != nil {
			fit = p.writer.Fit(parsed)
		}
	}
	p.fits[key] = fit
	return fit
}

// sameReferences accepts other versions with the same declarations. A serializer finds the newest version of an import,
// although the importing schema may have been registered with one that has since been superseded.
func (p *protobufSearch) sameReferences(a, b []Reference) bool {
	return slices.EqualFunc(a, b, func(a, b Reference) bool {
		if a == b || a.Name != b.Name || a.Subject != b.Subject {
			return a == b
		}
		first, errFirst := p.state.referenced(a, All, nil)
		second, errSecond := p.state.referenced(b, All, nil)
		return errFirst == nil && errSecond == nil && p.sameDeclarations(p.state.SchemaOf(first), p.state.SchemaOf(second))
	})
}

func (p *protobufSearch) sameDeclarations(a, b *Schema) bool {
	key := [2]int32{a.ID, b.ID}
	same, known := p.equal[key]
	if !known {
		first, second := p.state.parseProtobuf(a, false), p.state.parseProtobuf(b, false)
		same = first != nil && second != nil && first.SameDeclarations(second) && p.sameReferences(a.References, b.References)
		p.equal[key] = same
	}
	return same
}
