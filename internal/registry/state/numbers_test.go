package state

import "testing"

func (s *site) refer(version int32) int32 {
	s.t.Helper()
	return s.submit("user", Content{Text: `["null","R"]`, References: []Reference{{Name: "R", Subject: "base", Version: version}}})
}

// failedOverSites returns a standby that has taken over without version 2 of a referenced subject.
func failedOverSites(t *testing.T) (a, b *site) {
	t.Helper()
	a, b = newSites(t)
	a.register("base", "x")
	a.refer(1)
	b.mirror(a, Unclaimed, false)
	a.register("base", "lost")
	a.refer(2)
	b.failedOver = true
	return a, b
}

func TestOnlyAReferencedSubjectSkipsNumbersAfterAFailover(t *testing.T) {
	_, b := failedOverSites(t)
	b.register("base", "y")
	b.register("base", "z")
	b.refer(201)
	b.register("new", "y")
	b.want("*base/1=1 *base/201=60001 *base/202=60002 new/1=60001 *user/1=2 *user/2=60003")

	b.remove("user", 2, false, true)
	b.remove("base", 202, false, true)
	b.remove("base", 201, false, true)
	b.register("base", "w")
	b.want("*base/1=1 *base/202=60004 new/1=60001 *user/1=2")
}

func TestASubjectSkipsNumbersAfterItsReferrersAreDeleted(t *testing.T) {
	_, b := failedOverSites(t)
	b.remove("user", 1, false, true)
	b.register("base", "y")
	b.want("*base/1=1 *base/201=60001")
}

func TestAPromotionSkipsNoNumbers(t *testing.T) {
	_, b := failedOverSites(t)
	b.failedOver = false
	b.register("base", "y")
	b.want("*base/1=1 *base/2=60001 *user/1=2")
}

func TestAClientCanNameTheNumberOfALostVersion(t *testing.T) {
	_, b := failedOverSites(t)
	b.send(Submission{Subject: "base", Version: 2, Content: Content{Text: recordSchema("lost")}})
	b.register("base", "y")
	if got := b.Versions("base", All); len(got) != 3 || got[1].Number != 2 || got[2].Number != 201 {
		t.Errorf("the versions are %v, want 1, 2 and 201", got)
	}
}

func TestEachFailoverSkipsToOtherNumbers(t *testing.T) {
	a, b := failedOverSites(t)
	b.register("base", "lost")
	id := b.refer(201)
	merge := a.mirror(b, Unclaimed, true)
	wantFindings(t, merge.Conflicts)
	wantFindings(t, merge.Notes, "differs", "stays although the other cluster lacks it, because schema 4 references it; delete", "keeps a version")
	if again := a.register("base", "lost"); again != 60001 || a.refer(201) != id {
		t.Errorf("the lost schema has ID %d after the failback, want the standby's", again)
	}

	b.register("base", "y") // lost
	a.failedOver = true
	a.register("base", "z")
	b.mirror(a, Unclaimed, true)
	a.register("base", "w") // lost
	b.register("base", "v")
	if ours, theirs := last(b.Versions("base", All)).Number, last(a.Versions("base", All)).Number; ours != 401 || theirs != 302 {
		t.Errorf("the last versions are %d and %d, want 401 and 302", ours, theirs)
	}
}

func TestAReferencedVersionOfADrillDoesNotStayTheLatest(t *testing.T) {
	a, b := failedOverSites(t)
	b.register("base", "drill")
	b.refer(201)
	merge := b.mirror(a, Unclaimed, true)
	b.want("*base/1=1 *base/2=3 *base/201=60001- *user/1=2 *user/2=4 user.displaced-60002/1=60002")
	wantFindings(t, merge.Conflicts)
	wantFindings(t, merge.Notes, "differs", "stays soft-deleted", "keeps a version")
}

func TestADrillsVersionIsHiddenBehindALostOne(t *testing.T) {
	a, b := failedOverSites(t)
	a.mirror(b, Unclaimed, true)
	a.failedOver = true
	a.register("base", "drill")
	a.refer(101)
	a.mirror(b, Unclaimed, true)
	if latest := last(a.Versions("base", Live)).Number; latest != 2 {
		t.Errorf("the latest version is %d after the undo, want 2", latest)
	}
}

func TestALostReferrerRegainsItsIDAfterAFailback(t *testing.T) {
	a, b := newSites(t)
	a.register("base", "x")
	a.refer(1)
	b.mirror(a, Unclaimed, false)
	a.register("base", "unreferenced")
	a.register("base", "lost")
	id := a.refer(3)
	a.mirror(b, Unclaimed, true)
	if again := a.refer(3); again != id {
		t.Errorf("the lost schema has ID %d, want %d", again, id)
	}
}

func TestASubjectThatStaysWritableSkipsNumbersInTheNextFailover(t *testing.T) {
	a, b := failedOverSites(t)
	b.register("base", "y")
	a.mirror(b, Unclaimed, true)
	a.register("base", "z")
	b.mirror(a, SharedClaim, true)
	a.register("base", "w") // lost
	b.register("base", "v")
	if ours, theirs := last(b.Versions("base", All)).Number, last(a.Versions("base", All)).Number; ours != 401 || theirs != 203 {
		t.Errorf("the last versions are %d and %d, want 401 and 203", ours, theirs)
	}
}

// lostVersion returns the ways in which a client names the number of the version that failedOverSites has lost.
func lostVersion() map[string]Submission {
	text := recordSchema("lost")
	return map[string]Submission{
		"field":    {Subject: "base", Version: 2, Content: Content{Text: text}},
		"metadata": {Subject: "base", Content: Content{Text: text, Metadata: (*Metadata)(nil).withVersion("2")}},
	}
}

func TestANamedLostVersionCausesNoConflictInTheFailback(t *testing.T) {
	for name, sub := range lostVersion() {
		t.Run(name, func(t *testing.T) {
			a, b := failedOverSites(t)
			b.send(sub)
			b.send(sub)
			b.refer(2)
			b.want("*base/1=1 *base/2=60001 *user/1=2 *user/2=60002")
			wantFindings(t, a.mirror(b, Unclaimed, true).Conflicts)
		})
	}
}

func TestAClientCanNameANumberBelowTheVersionsOfADrill(t *testing.T) {
	for name, sub := range lostVersion() {
		t.Run(name, func(t *testing.T) {
			a, b := newSites(t)
			a.register("base", "x")
			a.refer(1)
			b.mirror(a, Unclaimed, false)
			b.failedOver = true
			b.register("base", "drill")
			b.refer(201)
			b.mirror(a, Unclaimed, true)
			b.send(sub)
			b.register("base", "y")
			b.want("*base/1=1 *base/2=60003 *base/201=60001- *base/401=60004 *user/1=2 user.displaced-60002/1=60002")
		})
	}
}

func TestAnInheritedNumberInTheMetadataDoesNotPreventTheSkip(t *testing.T) {
	_, b := failedOverSites(t)
	b.submit("base", Content{Text: recordSchema("edited"), Metadata: (*Metadata)(nil).withVersion("1")})
	b.want("*base/1=1 *base/201=60001 *user/1=2")
}
