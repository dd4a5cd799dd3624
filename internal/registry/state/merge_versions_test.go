package state

import (
	"strings"
	"testing"

	"github.com/chronik-stream/chronik/internal/coordinator"
	"github.com/chronik-stream/chronik/internal/schema"
)

func TestAMirrorDeletesAVersionWhoseReferrerHasALowerID(t *testing.T) {
	a, b := newOtherRegistry(t)
	a.add("base", 1, 9, recordSchema("x"), "")
	a.addReferrer(2, 1)
	a.sync()
	a.put("SCHEMA", "user", "")
	a.put("SCHEMA", "base", "")
	a.sync()
	b.want("")
}

func TestASharedSubjectGainsASchemaThatAnotherSubjectHas(t *testing.T) {
	a, b := newSites(t)
	a.register("s", "x")
	a.register("t", "y")
	b.mirror(a, Unclaimed, false)
	a.register("s", "y")
	b.mirror(a, SharedClaim, false)
	b.want("*s/1=1 *s/2=2 *t/1=2")
	b.remove("s", 2, false, true)
	b.mirror(a, SharedClaim, false)
	b.want("*s/1=1 *t/1=2")
}

func TestASubjectThatRejoinsItsSourceKeepsItsDeletions(t *testing.T) {
	a, b := newSites(t)
	b.mirror(a, SharedClaim, false)
	b.register("s", "ours")
	a.register("s", "kept")
	a.register("s", "deleted")
	b.mirror(a, SharedClaim, false)
	b.remove("s.displaced-2", 1, false, true)
	b.remove("s", 1, false, true)
	notes := b.mirror(a, SharedClaim, false).Notes
	wantFindings(t, notes, `subject "s" differs`, "ID 2 was deleted permanently here", `"s.displaced-1" is no longer needed`)
	b.want("*s/1=1 s.displaced-1/1=1")
}

func TestAMirrorAssumesItsStartupLevelInTheSource(t *testing.T) {
	for level, notes := range map[schema.Level][]string{schema.Full: nil, schema.Backward: {"the global settings differ"}} {
		a, b := newSites(t)
		b.State = Empty(schema.Full)
		b.configure(Global, level)
		wantFindings(t, b.mirror(a, Unclaimed, false).Notes, notes...)
		if got := b.Config(Global).Level; got != level {
			t.Errorf("the level has changed from %s to %s", level, got)
		}
	}
}

// restore imports version 1 with its original timestamp, like schema copy. The subject stays in the mode IMPORT.
func (s *site) restore(subject string, id int32, text string) {
	s.t.Helper()
	s.write(s.SetMode(subject, Import, true))
	r, err := s.Prepare(s.t.Context(), &Submission{Subject: subject, Version: 1, ID: id, Millis: 1, Content: Content{Text: text}})
	s.write(nil, err)
	_, _, records, err := r.Commit(s.State, s.now)
	s.write(records, err)
}

func TestAMirrorDeletesNothingThatItsSourceHasLost(t *testing.T) {
	a, b := newSites(t)
	a.register("kept", "x")
	a.register("restored", "y")
	a.remove("restored", 1, false, true)
	earlier := a.State
	a.register("shared", "x")
	a.restore("restored", 2, recordSchema("y"))
	b.mirror(a, Unclaimed, false)
	a.State = earlier
	b.mirror(a, Unclaimed, false)
	b.want("*kept/1=1 restored/1=2 shared/1=1")
}

func TestAMirrorRepeatsDeletionsAfterCompaction(t *testing.T) {
	a, b := newSites(t)
	a.register("renumbered", "x")
	compacted := a.State
	a.register("shared", "x")
	a.register("retired", "y")
	b.mirror(a, Unclaimed, false)
	remaining := []coordinator.Record{
		Key{Kind: KindCounter}.record(counterValue{LastID: 2}),
		Key{Kind: KindVersion, Number: 1, Subject: "shared"}.tombstone(),
		a.retired(a.Schema(2)).record(),
	}
	a.State = compacted
	a.remove("renumbered", 1, false)
	a.register("renumbered", "x")
	a.purges = tree[*purge]{}
	a.write(remaining, nil)
	a.State = a.TrimPurges(b.State)
	b.mirror(a, Unclaimed, false)
	b.want("*renumbered/2=1")
	if n := a.TrimPurges(b.State).purges.len(); n > 0 {
		t.Errorf("%d repeated deletions stay in memory", n)
	}
}

func TestAMirrorRepeatsTheDeletionOfAReservation(t *testing.T) {
	a, b := newSites(t)
	a.restore(schema.ReservedSubject, 7, schema.Reservation(7))
	b.mirror(a, Unclaimed, false)
	a.remove(schema.ReservedSubject, 1, false, true)
	b.mirror(a, Unclaimed, false)
	b.want("")
}

func TestAMissingSubjectKeepsAVersionThatReusesANumber(t *testing.T) {
	a, b := newSites(t)
	a.register("other", "x")
	earlier := a.State
	a.register("s", "lost")
	b.mirror(a, Unclaimed, false)
	a.State = earlier
	b.mirror(a, Unclaimed, false)
	b.remove("s", 1, false, true)
	b.register("s", "ours")
	wantFindings(t, b.mirror(a, Unclaimed, false).Notes)
	a.register("s", "x")
	b.mirror(a, Unclaimed, false)
	b.want("*other/1=1 s/1=60001")
}

func TestAMirrorKeepsAnIDThatMovesToASubjectThatIsCutOver(t *testing.T) {
	a, b := newSites(t)
	a.register("mirrored", "x")
	b.mirror(a, SourceClaim, false)
	a.register("promoted", "x")
	a.remove("mirrored", 1, false, true)
	claims := map[string]Claim{"mirrored": SourceClaim, "promoted": LocalClaim}
	merge, err := b.Merge(a.State, MergeOptions{Pair: Pair{"b", "a"}, Claim: func(subject string) Claim { return claims[subject] }})
	b.write(nil, err)
	b.write(merge.Records, nil)
	b.want("mirrored.displaced-1/1=1")
}

func TestASharedSubjectGainsASchemaThatTheSourceRestores(t *testing.T) {
	a, b := newSites(t)
	a.register("s", "x")
	b.mirror(a, Unclaimed, false)
	a.remove("s", 1, false, true)
	b.mirror(a, Unclaimed, false)
	a.restore("s", 1, recordSchema("x"))
	b.mirror(a, SharedClaim, false)
	b.want("*s/1=1")
	b.remove("s", 1, false, true)
	b.mirror(a, SharedClaim, false)
	b.want("")
}

func TestASharedSubjectAcceptsRegistrationsAfterTheSourcesImport(t *testing.T) {
	a, b := newSites(t)
	a.restore("s", 1, recordSchema("x"))
	b.mirror(a, SharedClaim, false)
	b.register("s", "y")
}

func TestASharedSubjectGainsItsFirstVersionOnce(t *testing.T) {
	for _, subject := range []string{"configured", "new"} {
		t.Run(subject, func(t *testing.T) {
			a, b := newSites(t)
			a.register("base", "x")
			a.configure("configured", schema.Full)
			b.mirror(a, Unclaimed, false)
			a.register(subject, "x")
			b.mirror(a, SharedClaim, false)
			b.remove(subject, 1, false, true)
			b.mirror(a, SharedClaim, false)
			b.want("*base/1=1")
		})
	}
}

func TestASharedSubjectGainsVersionsAfterTheSourceDeletesOne(t *testing.T) {
	a, b := newSites(t)
	a.register("s", "x")
	a.register("s", "y")
	b.mirror(a, Unclaimed, false)
	a.remove("s", 1, false, true)
	a.register("s", "z")
	b.mirror(a, SharedClaim, false)
	b.want("*s/1=1 *s/2=2 *s/3=3")
}

func TestNewSharedSubjectsGetTheirSettingsInEveryBatch(t *testing.T) {
	a, b := newSites(t)
	subjects := []string{"s", "t", "u"}
	for _, subject := range subjects {
		a.configure(subject, schema.Full)
		a.register(subject, strings.Repeat(subject, maxMergeBytes/2))
		a.write(a.SetMode(subject, ReadOnly, false))
	}
	b.mirror(a, SharedClaim, false)
	for _, subject := range subjects {
		if b.Config(subject).Level != schema.Full || b.Mode(subject) != ReadOnly {
			t.Errorf("subject %s lacks its settings", subject)
		}
	}
}

func TestAMirrorCopiesNoPlaceholder(t *testing.T) {
	const subject = schema.PlaceholderSubject
	for _, claim := range []Claim{Unclaimed, SharedClaim} {
		a, b := newSites(t)
		a.restore(subject, 7, schema.Reservation(7))
		wantFindings(t, b.mirror(a, claim, false).Notes)
		a.remove(subject, 1, false, true)
		a.restore("s", 7, recordSchema("x"))
		b.mirror(a, claim, false)
		b.want("*s/1=7")
	}
}

func TestAnUndoKeepsAVersionWhoseIDTheSourceHasDeletedElsewhere(t *testing.T) {
	for _, isCompacted := range []bool{false, true} {
		a, b := newSites(t)
		a.register("s", "x")
		earlier := a.State
		a.register("deleted", "y")
		b.mirror(a, SourceClaim, false)
		b.register("s", "y")
		a.now += b.now
		a.remove("deleted", 1, false, true)
		if isCompacted {
			remaining := []coordinator.Record{Key{Kind: KindCounter}.record(counterValue{LastID: 2}), a.Assigned(2).record()}
			a.State = earlier
			a.write(remaining, nil)
		}
		b.mirror(a, SourceClaim, false)
		b.want("*s/1=1 s.displaced-2/1=2")
	}
}

func TestAMirrorKeepsALostVersionWhoseIDTheSourceHasDeletedElsewhere(t *testing.T) {
	a, b := newSites(t)
	a.register("deleted", "x")
	earlier := a.State
	a.register("lost", "x")
	b.mirror(a, Unclaimed, false)
	a.State = earlier
	a.remove("deleted", 1, false, true)
	b.mirror(a, Unclaimed, false)
	b.want("lost/1=1")
}

func TestAMirrorKeepsALostVersionThatWasRestoredBetweenTwoMerges(t *testing.T) {
	a, b := newSites(t)
	a.register("s", "x")
	b.mirror(a, Unclaimed, false)
	a.remove("s", 1, false, true)
	earlier := a.State
	a.restore("s", 1, recordSchema("x"))
	b.mirror(a, Unclaimed, false)
	a.State = earlier
	b.mirror(a, Unclaimed, false)
	b.want("s/1=1")
}

func TestASharedSubjectGainsANewVersionWhoseIDWasDeletedHere(t *testing.T) {
	a, b := newSites(t)
	a.register("old", "x")
	b.mirror(a, Unclaimed, false)
	b.remove("old", 1, false, true)
	a.register("new", "x")
	b.mirror(a, SharedClaim, false)
	b.want("*new/1=1")
	b.remove("new", 1, false, true)
	b.mirror(a, SharedClaim, false)
	b.want("")
}

func TestASharedSubjectGainsVersionsAfterCompactionHidesADeletion(t *testing.T) {
	a, b := newSites(t)
	for _, subject := range []string{"copy", "own"} {
		a.register(subject, "x")
		a.register(subject, "y")
	}
	b.mirror(a, Unclaimed, false)
	b.remove("own", 1, false, true)
	b.remove("own", 2, false, true)
	b.register("own", "ours")
	for _, subject := range []string{"copy", "own"} {
		a.remove(subject, 1, false, true)
		a.register(subject, "z")
	}
	a.purges = tree[*purge]{}
	b.mirror(a, SharedClaim, false)
	b.want("*copy/1=1 *copy/2=2 *copy/3=3 *own/1=60001")
}

func TestASubjectWithLocalSettingsGainsAVersionOnce(t *testing.T) {
	for _, claim := range []Claim{Unclaimed, SharedClaim} {
		a, b := newSites(t)
		b.configure("s", schema.Full)
		a.register("base", "x")
		a.register("s", "x")
		a.register("s", "y")
		b.mirror(a, claim, false)
		b.remove("s", 1, false, true)
		b.mirror(a, claim, false)
		b.want("*base/1=1 s/2=2")
	}
}

func TestASharedSubjectGainsKnownSchemasAfterAFailback(t *testing.T) {
	a, b := newSites(t)
	a.register("deleted", "x")
	a.register("kept", "y")
	a.register("s", "z")
	b.mirror(a, Unclaimed, false)
	a.mirror(b, Unclaimed, true)
	a.remove("deleted", 1, false, true)
	b.register("s", "x")
	b.register("s", "y")
	a.mirror(b, SharedClaim, true)
	a.want("*kept/1=2 *s/1=3 *s/2=1 *s/3=2")
	a.remove("s", 2, false, true)
	a.remove("s", 3, false, true)
	a.mirror(b, SharedClaim, true)
	a.want("*kept/1=2 *s/1=3")
}

func TestADeletedIDReturnsOnceBesideLocalVersions(t *testing.T) {
	a, b := newSites(t)
	a.register("old", "x")
	b.mirror(a, Unclaimed, false)
	b.remove("old", 1, false, true)
	b.register("s", "ours")
	a.register("s", "x")
	b.mirror(a, SharedClaim, false)
	b.want("s/1=60001 s.displaced-1/1=1")
	b.remove("s.displaced-1", 1, false, true)
	notes := b.mirror(a, SharedClaim, false).Notes
	b.want("s/1=60001")
	wantFindings(t, notes, `"old" differs`, `"s" differs`, "ID 1 was deleted permanently here")
}

func TestAnUndoDisplacesTheNewVersionOfADeletedSubject(t *testing.T) {
	a, b := newSites(t)
	a.register("s", "x")
	b.mirror(a, SourceClaim, false)
	b.register("s", "drill")
	a.remove("s", 1, false, true)
	b.mirror(a, SourceClaim, true)
	b.want("s.displaced-60001/1=60001")
}

func TestAFailbackNamesTheSubjectsThatOnlyThisClusterHas(t *testing.T) {
	a, b := newSites(t)
	a.register("s", "x")
	b.mirror(a, Unclaimed, false)
	b.register("new", "drill")
	b.configure("configured", schema.None)
	wantFindings(t, b.mirror(a, Unclaimed, false).Notes)
	wantFindings(t, b.mirror(a, LocalClaim, true).Notes)
	merge := b.mirror(a, Unclaimed, true)
	b.want("new/1=60001 *s/1=1")
	wantFindings(t, merge.Notes, `2 subjects exist only here, and are kept: "configured", "new"`)
	wantFindings(t, merge.Changes, "2 subjects exist only here")
}

func TestAnUndoKeepsASubjectThatTheSourceHasLost(t *testing.T) {
	a, b := newSites(t)
	empty := a.State
	a.register("s", "x")
	b.mirror(a, SourceClaim, false)
	b.register("s", "drill")
	a.State = empty
	merge := b.mirror(a, SourceClaim, true)
	b.want("s/1=1 s/2=60001")
	wantFindings(t, merge.Notes, `the source no longer has subject "s"`)
	wantFindings(t, merge.Changes, `subject "s" exists only here`)
}

func TestAPromotedSubjectGainsTheVersionsOfItsMirroredAlias(t *testing.T) {
	for aliasClaim, wanted := range map[Claim]bool{SourceClaim: true, SharedClaim: true, LocalClaim: false} {
		a, b := newSites(t)
		a.register("promoted", "x")
		_, records, err := a.UpdateConfig("alias", func(c *Config) { c.Alias = "promoted" })
		a.write(records, err)
		b.mirror(a, SourceClaim, false)
		id := a.register("promoted", "y")
		claims := map[string]Claim{"alias": aliasClaim, "promoted": LocalClaim}
		merge, err := b.Merge(a.State, MergeOptions{Pair: Pair{"b", "a"}, Claim: func(subject string) Claim { return claims[subject] }})
		b.write(nil, err)
		b.write(merge.Records, nil)
		if copied := b.Schema(id) != nil; copied != wanted {
			t.Errorf("with claim %d of the alias, copied is %t", aliasClaim, copied)
		}
	}
}

func TestANewVersionAvoidsADisplacedID(t *testing.T) {
	primary, standby := newSites(t)
	subjects := []string{"orders-key", "refunds-key", "refunds-value"}
	for _, subject := range subjects {
		primary.register(subject, "first")
	}
	standby.mirror(primary, SourceClaim, false)
	var lost int32
	for _, subject := range subjects {
		lost = primary.register(subject, "second")
	}
	repeated := standby.register("orders-key", "second")
	primary.mirror(standby, SourceClaim, true)

	for _, c := range []struct {
		subject string
		want    int32
	}{{"payments-shop.Key", repeated}, {"payments-key", repeated}, {"refunds-key", repeated}, {"refunds-value", lost}} {
		if id := primary.register(c.subject, "second"); id != c.want {
			t.Errorf("subject %s gets ID %d, want %d", c.subject, id, c.want)
		}
	}
}
