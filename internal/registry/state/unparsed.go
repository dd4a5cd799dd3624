package state

import (
	"errors"
	"reflect"
	"slices"
	"strings"

	"github.com/chronik-stream/chronik/internal/schema"
)

// Another registry may have accepted a schema that this one cannot parse. An import keeps it as text, because records
// have its ID, and their consumers use other parsers.

// isContentError reports whether an error of compile is about the submission, as opposed to a missing permission.
func isContentError(err error) bool {
	e, ok := errors.AsType[*Error](err)
	return ok && (e.Code == CodeInvalidSchema || e.Code == CodeTooLarge || e.Code == CodeInvalidRuleSet)
}

// verbatim returns the content of a submission without parsing it.
func (sub *Submission) verbatim() Content {
	c := Content{Type: sub.Type, Text: sub.Text, Metadata: mergeMetadata(sub.Metadata), RuleSet: mergeRuleSets(sub.RuleSet)}
	if c.Type == "" {
		c.Type = schema.Avro
	}
	for _, r := range sub.References {
		r.Subject = strings.TrimPrefix(r.Subject, ":.:")
		c.References = append(c.References, r)
	}
	return c
}

// compileImport returns the content that an import stores. It has no parsed schema if it is kept as text.
func (s *State) compileImport(sub *Submission) (*candidate, error) {
	c, err := s.compile(sub, All)
	if err != nil && (!isContentError(err) || !s.mayStayUnparsed(sub)) {
		return nil, err
	}
	text := sub.verbatim()
	if old := s.Schema(sub.ID); err == nil && (old == nil || !old.Unparsed || old.digest != text.digest()) {
		return c, nil
	}
	return &candidate{Content: text}, nil // also if an earlier release could not parse it, because the ID keeps its content
}

// mayStayUnparsed rejects the mistakes of a manual import, such as the wrong order. A copy cannot correct its source.
func (s *State) mayStayUnparsed(sub *Submission) bool {
	if strings.TrimSpace(sub.Text) == "" {
		return false
	}
	if sub.Copied {
		return true
	}
	_, errType := schema.ParseType(string(sub.Type))
	_, errReferences := s.dependencies(sub.verbatim().References, nil)
	return errType == nil && errReferences == nil && sub.RuleSet.check() == nil
}

// findUnparsed returns the newest unparsed version with the text of a submission that compile has rejected with an error.
// It prefers live versions, and returns that error if there is none.
func (s *State) findUnparsed(sub *Submission, f Filter, rejection error) (deleted *Version, _ error) {
	if !isContentError(rejection) {
		return nil, rejection
	}
	sent := sub.verbatim()
	for _, v := range slices.Backward(s.Versions(sub.Subject, f)) {
		stored := s.SchemaOf(v)
		switch {
		case !stored.Unparsed || stored.Type != sent.Type || !slices.Equal(stored.References, sent.References):
		case sent.Metadata != nil && !reflect.DeepEqual(sent.Metadata, stored.Metadata):
		case sent.RuleSet != nil && !reflect.DeepEqual(sent.RuleSet, stored.RuleSet):
		case !schema.SameText(stored.Text, sent.Text):
		case !v.Deleted:
			return v, nil
		case deleted == nil:
			deleted = v
		}
	}
	if deleted == nil {
		return nil, rejection
	}
	return deleted, nil
}
