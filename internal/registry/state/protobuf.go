package state

import (
	"reflect"
	"slices"
	"strings"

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
	// duplicates has the results of areDuplicates.
	duplicates map[[2]int32]bool
	// normalized means that the request or the subject's settings ask for normalization.
	normalized bool
	// forImport means that the subject is that of an imported file, whose indexes no record has.
	forImport bool
	// forKey means that the subject has key schemas. Keys are probably of top-level messages.
	forKey bool

	// These spare a failing lookup from parsing every version of the subject and of its imports.
	sentFields   protobuf.FieldNames
	importFields map[int32]protobuf.FieldNames // by ID, once the import was parsed

	// For a writer that hides the order of its maps, ordered is a live version with its declarations and a known order. It is
	// nil if there is none, or if several have different orders, which sets contested. So does a key's earlier guarded version.
	ordered   *protobuf.Schema
	contested bool
}

type fitKey struct {
	id         int32
	normalized bool
}

// searchStep is one criterion of a search. An earlier one takes precedence, so that each client keeps finding its ID.
type searchStep int

const (
	normalizedByJava searchStep = iota + 1
	samePrintedText
	fitsAsSent
	sameStoredText
	resolves
	doubtful
	encodingHiddenByJava
	duplicateReferences
	importWithOtherIndexes
	equivalentReferences
	convertedByJava
	reducedByKarapace
)

// chooseProtobufText replaces the text of a parsed candidate with one in which readers resolve the indexes of its writers.
func (s *State) chooseProtobufText(c *candidate, sub *Submission, dependencies []schema.Dependency) (err error) {
	parsed := c.parsed.Protobuf()
	if sub.ID != 0 {
		if old := s.Schema(sub.ID); old != nil && old.Text != c.Text && !old.Unparsed {
			if stored := s.parseProtobuf(old, false); stored != nil && protobuf.SameText(stored.Text(), c.Text) {
				c.Text = old.Text // an earlier release has spelled a literal in another way
				return nil
			}
		}
		if old := s.schemas.get(number(sub.ID)); old != nil && old.digest == c.digest() {
			return nil // an ID keeps its text
		}
		c.Text, err = parsed.ImportedText(sub.Text)
	} else {
		writer := protobuf.NewWriter(parsed, sub.Text, sub.Normalize)
		writer.Java = sub.Java
		if c.normalized {
			writer.AcceptConfluentsOrder()
		}
		c.search = &protobufSearch{state: s, writer: writer, printed: c.Text, fits: map[fitKey]protobuf.Fit{}, equal: map[[2]int32]bool{}}
		c.search.normalized, c.search.duplicates = c.normalized, map[[2]int32]bool{}
		c.search.forImport = isImport(sub.Subject)
		c.search.forKey = isKey(sub.Subject) && writer.AmbiguousRecordType() == ""
		if sub.JavaScript && !c.search.forImport && !c.search.forKey { // those must have one ID in all languages
			writer.UseJavaScriptIndexes()
		}
		c.search.sentFields, c.search.importFields = parsed.FieldNames(), map[int32]protobuf.FieldNames{}
		if writer.HidesOrder() {
			c.search.findOrder(sub.Subject, c.References, c.normalized)
		}
		switch {
		case !parsed.Ambiguous() || sub.FirstLevel:
		case c.search.ordered != nil:
			c.Text = c.search.ordered.Text()
		default:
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

// findOrder sets ordered and contested. References do not affect the indexes.
func (p *protobufSearch) findOrder(subject string, references []Reference, normalized bool) {
	for _, v := range p.state.Versions(subject, Live) {
		stored := p.state.SchemaOf(v)
		if stored.Type != schema.Protobuf {
			continue
		}
		fit := p.compare(stored, normalized)
		if fit == protobuf.Guarded && p.ordered == nil && (p.forKey || p.forImport) && slices.Equal(references, stored.References) {
			p.contested = true // a later version must not replace the ID of a key, or of a file that a key imports
			return
		}
		if fit != protobuf.Resolves {
			continue
		}
		parsed := p.state.parseProtobuf(stored, normalized)
		if p.ordered != nil && !p.ordered.SameIndexes(parsed) {
			p.ordered, p.contested = nil, true
			return
		}
		p.ordered = parsed
	}
}

// isImport reports whether serializers use a subject for an imported file.
func isImport(subject string) bool { return strings.HasSuffix(subject, ".proto") }

// isKey reports whether serializers use a subject for the keys of a topic.
func isKey(subject string) bool { return strings.HasSuffix(subject, "-key") }

// mayHaveKeys includes the subjects of the record name strategies.
func mayHaveKeys(subject string) bool { return !strings.HasSuffix(subject, "-value") }

// checkOrder rejects a new version whose text cannot keep an index. It also rejects one whose writer hides its order, if it is likely
// to have records with unknown indexes; other such files get a guarded text. It accepts the imports that serializers register under
// their paths.
func (c *candidate) checkOrder(subject string) error {
	switch {
	case c.search == nil || isImport(subject):
		return nil
	case c.displaced != "":
		return invalidSchema("records of %s would decode as another type, because clients disagree on whether the group in an extend "+
			"block before it has a message index; move that block after the messages, and generate the code again.", c.displaced)
	case !c.search.writer.HidesOrder() || c.search.ordered != nil || !c.rewritten:
		return nil
	}
	name := c.search.writer.AmbiguousRecordType()
	if name == "" || !c.parsed.Protobuf().Guarded() {
		return nil
	}
	remedy := "register the .proto file first, with 'chronik-server schema register' and without --normalize. " +
		"If this text is the file, add a comment to it."
	if c.search.contested {
		remedy = "the subject has versions that differ only in those places, so soft-delete the outdated ones."
	}
	return invalidSchema("records of %s could decode as another type, because their message indexes depend on the places of map fields, "+
		"which Go's serializer and Java's plugins do not send; %s", name, remedy)
}

// Served returns the content of a schema as clients receive it.
func (s *Schema) Served() Content {
	content := s.Content
	if s.Type == schema.Protobuf && !s.Unparsed {
		content.Text = protobuf.Served(s.Text)
	}
	return content
}

// JavaRejects reports whether Confluent's Java code needs the result of ForJava instead of Served.
func (s *Schema) JavaRejects() bool { return s.Type == schema.Protobuf && protobuf.JavaRejects(s.Text) }

// ForJava returns a content that Confluent's Java client and its registry can parse. It may take long if JavaRejects is true.
func (s *State) ForJava(stored *Schema) Content {
	content := stored.Served()
	if !stored.JavaRejects() {
		return content
	}
	if parsed := s.parseProtobuf(stored, false); parsed != nil {
		content.Text = protobuf.Served(parsed.ForJava().Text())
	}
	return content
}

// MayHaveEntryConflict reports whether Confluent's Java client may need the result of WithoutEntryConflicts.
func (s *Schema) MayHaveEntryConflict() bool {
	return s.Type == schema.Protobuf && !s.Unparsed && protobuf.MayHaveEntryConflict(s.Text)
}

// WithoutEntryConflicts is ForJava for a text that only Java reads. It declares the map entries if Java would give one the name of
// another member.
func (s *State) WithoutEntryConflicts(stored *Schema) Content {
	content := stored.Served()
	if parsed := s.parseProtobuf(stored, false); parsed != nil {
		content.Text = protobuf.Served(parsed.ForJava().TextWithoutEntryConflicts())
	}
	return content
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
	for step := normalizedByJava; step <= lastStep; step++ {
		if step == reducedByKarapace && !candidates[0].search.writer.MayBeReduced() {
			continue
		}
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
	return v == last(s.Versions(v.Subject, Live)) && s.servesPoorly(c, v)
}

func (s *State) servesPoorly(c *candidate, v *Version) bool {
	if c.search == nil || c.parsed.Protobuf().Ambiguous() || c.search.writer.HidesOrder() {
		return false
	}
	if c.search.forKey || c.search.forImport && c.normalized {
		return false // a new ID would move each key to another partition, also if the key's file imports this one
	}
	return c.search.fit(s.SchemaOf(v), false) == protobuf.Doubtful
}

func (p *protobufSearch) matches(c *candidate, stored *Schema) bool {
	references := stored.References
	if c.loose {
		references = sortedByName(references)
	}
	switch {
	case stored.Type != schema.Protobuf:
		return false
	case c.step == duplicateReferences:
		return p.mayFit(stored) && !slices.Equal(c.References, references) &&
			p.referencesMatch(c.References, references, p.areDuplicates) && p.fit(stored, c.loose) != protobuf.Unfit
	case c.step == equivalentReferences:
		return p.mayFit(stored) && p.sameReferences(c.References, references) && p.fit(stored, c.loose) != protobuf.Unfit
	case c.step == convertedByJava:
		return slices.Equal(withoutFeatureFiles(c.References), withoutFeatureFiles(references)) &&
			(p.fit(stored, c.loose) == protobuf.Resolves || p.isConversion(stored, c.loose))
	case c.step == reducedByKarapace:
		return stored.mayHave(p.sentFields) && p.sameReferences(c.References, references) && p.isReduction(stored, c.loose)
	case !slices.Equal(c.References, references):
		return false
	}
	switch c.step {
	case normalizedByJava:
		return p.normalized && (p.forKey || p.forImport) && protobuf.SkipsEntries(stored.Text) && p.fit(stored, false) != protobuf.Unfit
	case samePrintedText:
		return stored.Text == p.printed && (stored.Text == c.Text || p.fit(stored, false) == protobuf.AsSent)
	case fitsAsSent:
		return p.fit(stored, c.loose) == protobuf.AsSent || p.isReprint(stored, c.loose)
	case sameStoredText:
		return stored.Text == c.Text
	case resolves:
		return p.fit(stored, c.loose) == protobuf.Resolves
	case importWithOtherIndexes:
		return p.isSameImport(stored, c.loose)
	case encodingHiddenByJava:
		return p.hidesEncodingOf(stored, c.loose)
	}
	return p.fit(stored, c.loose) == protobuf.Doubtful
}

// wasCopiedInOtherForm reports whether Confluent has stored a schema's maps in another form than it would for this request.
// It gives each form a separate ID, although both have one text here.
func (p *protobufSearch) wasCopiedInOtherForm(stored *Schema) bool {
	if stored.Source == nil || !strings.Contains(stored.Text, "map<") || !p.mayFit(stored) {
		return false
	}
	copied, known := stored.AsCopied()
	return known && protobuf.DeclaresEntries(copied.Text) != (p.writer.SendsEntries() && !p.normalized)
}

// bySpelling moves the copied versions to the start whose source had another spelling than a sent text would get there.
// The clients of that registry can have separate IDs for one canonical text.
func (p *protobufSearch) bySpelling(versions []*Version, sent string) []*Version {
	var spelledAs func(string) bool // most subjects never need it
	var declaresProto2 bool
	var otherSpelling, otherSyntax, rest []*Version
	for _, v := range versions {
		stored := p.state.SchemaOf(v)
		if len(versions) == 1 || stored.Source == nil && !v.Copied || !p.mayFit(stored) {
			rest = append(rest, v)
			continue
		}
		if spelledAs == nil {
			spelledAs, declaresProto2 = protobuf.SpelledAs(sent, p.normalized), protobuf.DeclaresProto2(sent)
		}
		switch copied, known := stored.AsCopied(); {
		case known && stored.Source != nil && !spelledAs(copied.Text):
			otherSpelling = append(otherSpelling, v)
		case known && protobuf.DeclaresProto2(copied.Text) != declaresProto2:
			otherSyntax = append(otherSyntax, v)
		default:
			rest = append(rest, v)
		}
	}
	return slices.Concat(otherSpelling, otherSyntax, rest)
}

func (p *protobufSearch) isReprint(stored *Schema, normalized bool) bool {
	if !p.writer.MayReprint() || !p.writer.MayFit(stored.Text) {
		return false
	}
	parsed := p.state.parseProtobuf(stored, normalized)
	return parsed != nil && p.writer.Reprints(parsed)
}

// isSameImport reports whether a normalized import has the writer's declarations. Confluent gives the serializers of Java and Python
// one ID for it, and for the files that import it.
func (p *protobufSearch) isSameImport(stored *Schema, normalized bool) bool {
	if !p.normalized || !p.forImport || !p.mayFit(stored) {
		return false
	}
	parsed := p.state.parseProtobuf(stored, normalized)
	return parsed != nil && p.writer.FitsAsImport(parsed)
}

// withoutFeatureFiles drops the imports that Java's serializer registers, and that Python's treats as built in.
func withoutFeatureFiles(references []Reference) []Reference {
	return slices.DeleteFunc(slices.Clone(references), func(r Reference) bool {
		return strings.HasPrefix(r.Name, "google/protobuf/") && strings.HasSuffix(r.Name, "_features.proto")
	})
}

// hidesEncodingOf reports whether the submission is Java's text of a stored edition, or of a file with groups. As a new version,
// that text would give other clients the wrong encoding.
func (p *protobufSearch) hidesEncodingOf(stored *Schema, normalized bool) bool {
	if !p.writer.Java || p.contested || !p.writer.MayBeConverted(stored.Text) || !protobuf.JavaHidesEncoding(stored.Text) {
		return false
	}
	parsed := p.state.parseProtobuf(stored, normalized)
	return parsed != nil && p.writer.Prints(parsed)
}

func (p *protobufSearch) isConversion(stored *Schema, normalized bool) bool {
	if p.contested || !p.writer.MayBeConverted(stored.Text) {
		return false
	}
	parsed := p.state.parseProtobuf(stored, normalized)
	return parsed != nil && p.writer.Converted(parsed)
}

func (p *protobufSearch) isReduction(stored *Schema, normalized bool) bool {
	parsed := p.state.parseProtobuf(stored, normalized)
	return parsed != nil && (p.writer.ReducedTo(parsed) || !stored.HasDerivedGUID() && p.writer.ReducedToWithEntries(parsed))
}

// fit is the result of compare, except that it accepts a guarded text only if no version has a reliable order.
func (p *protobufSearch) fit(stored *Schema, normalized bool) protobuf.Fit {
	switch fit := p.compare(stored, normalized); {
	case fit == protobuf.Guarded && p.ordered == nil:
		return protobuf.Resolves
	case fit == protobuf.Guarded, fit == protobuf.Resolves && p.contested:
		return protobuf.Unfit
	default:
		return fit
	}
}

func (p *protobufSearch) mayFit(stored *Schema) bool {
	return stored.Unparsed || p.writer.MayFit(stored.Text) && stored.mayHave(p.sentFields)
}

func (p *protobufSearch) compare(stored *Schema, normalized bool) protobuf.Fit {
	key := fitKey{stored.ID, normalized}
	fit, known := p.fits[key]
	if !known && p.mayFit(stored) {
		if parsed := p.state.parseProtobuf(stored, normalized); parsed != nil {
			fit = p.writer.Fit(parsed)
			if fit == protobuf.Doubtful && !p.normalized && p.writer.MissesImport(parsed) {
				fit = protobuf.Unfit
			} else if fit == protobuf.Unfit && !stored.HasDerivedGUID() && p.writer.RoundsTo(parsed) {
				fit = protobuf.Resolves // the producers of a copied version keep their ID
			}
			if p.writer.HasJavaScriptIndexes() {
				fit = p.fitForJavaScript(fit, stored, parsed)
			}
		}
	}
	p.fits[key] = fit
	return fit
}

// fitForJavaScript corrects a fit, so that the JavaScript serializer keeps the ID that it has in Confluent. There, its schema declares
// the map entries unless it is normalized.
func (p *protobufSearch) fitForJavaScript(fit protobuf.Fit, stored *Schema, parsed *protobuf.Schema) protobuf.Fit {
	declared := p.state.HasCopiedPlaceholders(stored) && p.writer.FitsWithoutPlaceholders(parsed)
	switch {
	case declared && !p.normalized:
		return protobuf.AsSent
	case declared, fit == protobuf.AsSent && !p.normalized && protobuf.SkipsEntries(stored.Text):
		return protobuf.Resolves
	}
	return fit
}

// addsPlaceholders reports whether an import has replaced the map entries that its text declares.
func (c *candidate) addsPlaceholders(sub *Submission) bool {
	return c.rewritten && protobuf.AddsPlaceholders(sub.Text, c.Text)
}

// HasCopiedPlaceholders reports whether a schema has placeholders for the map entries that it declares in another product. The
// JavaScript client has given these entries no index, so it must not see the placeholders.
func (s *State) HasCopiedPlaceholders(stored *Schema) bool {
	return protobuf.MayHavePlaceholders(stored.Text) && s.HasForeignGUID(stored)
}

// sameReferences accepts other versions with the same declarations. A serializer finds the newest version of an import,
// although the importing schema may have been registered with one that has since been superseded, or that Karapace has reduced.
func (p *protobufSearch) sameReferences(a, b []Reference) bool {
	return p.referencesMatch(a, b, p.sameDeclarations)
}

// referencesMatch reports whether two lists differ only in versions whose schemas satisfy same.
func (p *protobufSearch) referencesMatch(a, b []Reference, same func(a, b *Schema) bool) bool {
	return slices.EqualFunc(a, b, func(a, b Reference) bool {
		if a == b || a.Name != b.Name || a.Subject != b.Subject {
			return a == b
		}
		first, errFirst := p.state.referenced(a, All, nil)
		second, errSecond := p.state.referenced(b, All, nil)
		return errFirst == nil && errSecond == nil && same(p.state.SchemaOf(first), p.state.SchemaOf(second))
	})
}

// areDuplicates reports whether the import that the writer references and a stored one are the same file. Confluent stores a
// version for the spelling of each language, and the writer's lookup may have returned another than it did there.
func (p *protobufSearch) areDuplicates(sent, stored *Schema) bool {
	key := [2]int32{sent.ID, stored.ID}
	same, known := p.duplicates[key]
	if !known {
		same = reflect.DeepEqual(sent.Metadata, stored.Metadata) && reflect.DeepEqual(sent.RuleSet, stored.RuleSet) &&
			(sent.Text == stored.Text || p.lacksOnlyOptions(sent, stored) || p.addsOnlyPlaceholders(sent, stored)) &&
			p.referencesMatch(sent.References, stored.References, p.areDuplicates)
		p.duplicates[key] = same
	}
	return same
}

// addsOnlyPlaceholders reports whether an import has superseded an ambiguous one. No record has the indexes of an import.
func (p *protobufSearch) addsOnlyPlaceholders(sent, stored *Schema) bool {
	if !protobuf.MayHavePlaceholders(sent.Text) || protobuf.MayHavePlaceholders(stored.Text) {
		return false
	}
	first, second := p.state.parseProtobuf(sent, false), p.state.parseProtobuf(stored, false)
	return first != nil && second != nil && second.Ambiguous() && first.SameDeclarations(second)
}

func (p *protobufSearch) lacksOnlyOptions(sent, stored *Schema) bool {
	if !p.writer.MayLoseOptions(sent.Text, stored.Text) {
		return false
	}
	first, second := p.state.parseProtobuf(sent, false), p.state.parseProtobuf(stored, false)
	return first != nil && second != nil && first.LosesOptionsTo(second)
}

func (p *protobufSearch) sameDeclarations(a, b *Schema) bool {
	key := [2]int32{a.ID, b.ID}
	same, known := p.equal[key]
	if !known && b.mayHave(p.importFields[a.ID]) {
		first, second := p.state.parseProtobuf(a, false), p.state.parseProtobuf(b, false)
		if first != nil {
			p.importFields[a.ID] = first.FieldNames()
		}
		mayBeReduced := p.state.hasUse(b.ID, func(v *Version) bool { return !v.Registered })
		same = first != nil && second != nil && (first.SameDeclarations(second) || mayBeReduced && p.writer.ImportReducedTo(first, second)) &&
			p.sameReferences(a.References, b.References)
	}
	p.equal[key] = same
	return same
}

func (s *Schema) mayHave(fields protobuf.FieldNames) bool {
	return s.Unparsed || fields.AppearIn(s.Text)
}
