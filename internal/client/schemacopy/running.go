package schemacopy

import (
	"context"
	"fmt"
	"net/http"
	"slices"
	"strings"

	"github.com/chronik-stream/chronik/internal/client"
	"github.com/chronik-stream/chronik/internal/client/subjects"
	"github.com/chronik-stream/chronik/internal/schema"
)

// warnOfHiddenSubjects detects a user whose permissions cover only some names, because lists silently omit all other subjects.
func (s *snapshot) warnOfHiddenSubjects(ctx context.Context, source *subjects.Client) error {
	_, err := source.Versions(ctx, journalName, true)
	switch status := subjects.Status(err); {
	case status == http.StatusForbidden:
		s.warnf("the source lets its user read only some subjects, and hides any others from the copy; " +
			"to copy all, permit that user to read every subject, and repeat the copy")
	case err != nil && status/100 != 4:
		return fmt.Errorf("cannot check the permissions in the registry at %s: %w", source.Host(), err)
	}
	return nil
}

func (s *snapshot) warnOfAssociations(ctx context.Context, source *subjects.Client) {
	all, err := source.Associations(ctx)
	if err != nil { // the schemas are still worth copying
		s.warnf(`cannot check whether the source associates topics with subjects: %v; see "Associations" in docs/migration/schemas.md`, err)
	}
	if text := schema.AssociationWarning(all, func(name string) string { return s.aliases[name] }); text != "" {
		s.warnf("%s", text)
	}
}

// readReferenced reads the subjects again that lack a referenced version. A running source may have added it meanwhile, and
// the referencing version would otherwise be imported as unparsed text.
func (s *snapshot) readReferenced(ctx context.Context, source *subjects.Client) error {
	tried := map[key]bool{}
	for pending := s.ordered(); len(pending) > 0; pending = pending[1:] {
		for _, r := range pending[0].References {
			wanted := key{r.Subject, r.Version}
			_, found := s.referenced(r.Subject, r.Version)
			if found || tried[wanted] || r.Subject == subjects.Global || strings.HasPrefix(r.Subject, ":.") {
				continue
			}
			tried[wanted] = true
			one, err := readSubject(ctx, source, r.Subject)
			if err != nil && !isRejection(err) {
				return fmt.Errorf("cannot read what %v references: %w", keyOf(pending[0]), err)
			}
			if err == nil && len(one.versions) > 0 {
				s.put(one)
				pending = append(pending, one.versions...)
			}
		}
	}
	return nil
}

// omitUnserved excludes the subjects that the source lists, but for which it has returned no versions, or those of another subject.
// It needs the list of live subjects, because Karapace includes names without versions in the other list.
func (s *snapshot) omitUnserved(ctx context.Context, source *subjects.Client) error {
	live, err := source.Subjects(ctx, false)
	if err != nil {
		return fmt.Errorf("cannot list the subjects of the source: %w", err)
	}
	unserved := map[string]bool{}
	for _, name := range s.names {
		_, listed := slices.BinarySearch(live, name)
		if versions := s.subjects[name].versions; listed && (len(versions) == 0 || versions[0].Subject != name) {
			s.subjects[name], unserved[name] = subject{name: name, config: subjects.Config{}}, true
			s.omitted = append(s.omitted, fmt.Errorf("%s: the source lists it, but has not returned its versions; "+
				"bypass any proxy that rewrites paths, or use --from-topic", describe(name)))
		}
	}
	for _, v := range s.versions {
		for _, r := range v.References {
			if unserved[r.Subject] {
				s.removed = append(s.removed, key{r.Subject, r.Version})
			}
		}
	}
	return nil
}

// readInheritance finds the settings that have no level themselves. Chronik reports the inherited level among them.
func (s *snapshot) readInheritance(ctx context.Context, c *subjects.Client) error {
	if s.retired == nil {
		return nil
	}
	configured := slices.DeleteFunc(slices.Clone(s.names), func(name string) bool { return len(s.subjects[name].config) == 0 })
	configs, err := subjects.Each(ctx, append([]string{subjects.Global}, configured...), c.OwnConfig)
	if err != nil {
		return fmt.Errorf("cannot read the settings of the registry at %s: %w", c.Host(), err)
	}
	s.storesLevel = configs[0][levelSetting] != nil
	for i, own := range configs[1:] {
		if own[levelSetting] == nil {
			s.inheriting = append(s.inheriting, configured[i])
		}
	}
	return nil
}

// guessInheritance handles the subjects of release 0.4.0 whose level may be inherited. They keep inheriting it if they do so in
// the destination.
func (s *snapshot) guessInheritance(to *snapshot) {
	if !s.hidesInheritance || !s.storesLevel {
		return
	}
	var pinned []string
	for _, name := range s.names {
		switch one := s.subjects[name]; {
		case len(one.config) < 2 || !sameValue(one.config[levelSetting], s.subjects[subjects.Global].config[levelSetting]):
		case slices.Contains(to.inheriting, name):
			s.inheriting = append(s.inheriting, name)
		case len(to.subjects[name].config) == 0 && !one.isAlias():
			pinned = append(pinned, name)
		}
	}
	if len(pinned) > 0 {
		s.warnf("storing a compatibility level for the subjects %s, because release 0.4.0 does not show whether they inherit it; "+
			`if they must follow the global level, send {"compatibility": null} with PUT /config/SUBJECT`, client.Some(pinned))
	}
}

func (s *snapshot) dropInheritedLevels() {
	for _, name := range s.inheriting {
		delete(s.subjects[name].config, levelSetting)
	}
}

// hasOneMode reports whether each subject with live versions has the global mode as its own. The others may have none.
func (s *snapshot) hasOneMode() bool {
	for _, v := range s.versions {
		if !v.Deleted && s.subjects[v.Subject].mode != s.subjects[subjects.Global].mode {
			return false
		}
	}
	return true
}

// readForeign reads the versions of named contexts. It raises maxID to their IDs, which Confluent also serves to clients that
// name no context.
func (s *snapshot) readForeign(ctx context.Context, source *subjects.Client) error {
	histories, err := subjects.Each(ctx, s.skipped, func(ctx context.Context, name string) ([]subjects.Entry, error) {
		versions, err := source.History(ctx, name, true)
		if err != nil && !subjects.IsNotFound(err) && !isRejection(err) {
			return nil, fmt.Errorf("cannot read the IDs of %s: %w", describe(name), err)
		}
		return versions, nil
	})
	s.foreign = slices.Concat(histories...)
	for _, v := range s.foreign {
		s.maxID = max(s.maxID, v.ID)
	}
	return err
}

// omitDuplicates keeps the meaning that the source serves for an ID that its versions have with different schemas.
func (s *snapshot) omitDuplicates(ctx context.Context, source *subjects.Client) error {
	byID := map[int][]subjects.Entry{}
	all := s.ordered()
	for _, v := range all {
		byID[v.ID] = append(byID[v.ID], v)
	}
	var duplicates []subjects.Entry
	for _, v := range all {
		versions := byID[v.ID]
		delete(byID, v.ID)
		if !slices.ContainsFunc(versions, func(other subjects.Entry) bool { return !sameContent(s, v, s, other) }) {
			continue
		}
		served, err := source.ByID(ctx, v.ID)
		if err != nil {
			return fmt.Errorf("cannot read ID %d, which the source has assigned to several schemas: %w", v.ID, err)
		}
		served.References = unqualified(served.References)
		duplicates = append(duplicates, slices.DeleteFunc(versions, func(other subjects.Entry) bool {
			return sameContent(s, subjects.Entry{Version: served}, s, other)
		})...)
	}
	for _, v := range duplicates {
		s.remove(v)
		s.omitDuplicate(keyOf(v), v.ID)
	}
	return nil
}

func (s *snapshot) omitDuplicate(version key, id int) {
	s.omitted = append(s.omitted, fmt.Errorf(`%v: the source has also assigned ID %d to another schema; `+
		`follow "Duplicate IDs in the source" in docs/migration/schemas.md`, version, id))
}
