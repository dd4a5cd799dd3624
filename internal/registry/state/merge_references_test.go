package state

import (
	"testing"

	"github.com/chronik-stream/chronik/internal/schema"
)

func TestADeletedVersionReturnsWhileACopiedSchemaNeedsIt(t *testing.T) {
	a, b := newSites(t)
	a.register("base", "x")
	b.mirror(a, Unclaimed, false)
	b.remove("base", 1, false, true)
	a.submit("user", Content{Text: `["null","R"]`, References: []Reference{{Name: "R", Subject: "base", Version: 1}}})
	b.mirror(a, SharedClaim, false)
	b.want("*base/1=1 *user/1=2")
	b.remove("user", 1, false, true)
	b.remove("base", 1, false, true)
	b.mirror(a, SharedClaim, false)
	b.want("")
}

func TestAReferenceGetsItsAliasAfterAPartialCutover(t *testing.T) {
	a, _ := newOtherRegistry(t)
	a.add("renamed", 1, 1, recordSchema("x"), "")
	a.alias("renamed")
	a.addReferrer(2, 1)
	a.sync()

	_, b := newSites(t)
	wantFindings(t, b.mirror(a.site, SharedClaim, false).Conflicts)
	if got := b.Target("base"); got != "renamed" {
		t.Errorf("the reference leads to %q", got)
	}

	_, b = newSites(t)
	b.configure("base", schema.Full)
	wantFindings(t, b.mirror(a.site, SharedClaim, false).Conflicts, `ID 2 do not decode: it references version 1 of subject "base"`)
}

func TestAFailbackReplacesAReferencedVersionThatWasRegisteredAgain(t *testing.T) {
	a, b := newSites(t)
	b.mirror(a, Unclaimed, false)
	for _, s := range []*site{a, b} {
		s.register("base", "x")
		s.submit("middle", Content{
			Text:       `{"type":"record","name":"M","fields":[{"name":"r","type":"R"}]}`,
			References: []Reference{{Name: "R", Subject: "base", Version: 1}},
		})
		s.submit("user", Content{Text: `["null","M"]`, References: []Reference{{Name: "M", Subject: "middle", Version: 1}}})
	}
	b.register("base", "y")
	wantFindings(t, a.mirror(b, Unclaimed, true).Conflicts)
	a.want("*base/1=60001 *base/2=60004 base.displaced-1/1=1 *middle/1=60002 middle.displaced-2/1=2 *user/1=60003 user.displaced-3/1=3")
}

func TestAFailbackNamesASubjectThatBothClustersHaveCreatedWithOtherSchemas(t *testing.T) {
	a, b := newSites(t)
	b.mirror(a, Unclaimed, false)
	a.register("s", "x")
	b.register("s", "y")
	wantFindings(t, a.mirror(b, Unclaimed, true).Changes, `subject "s" differs from the source's`)
	a.want("s/1=1 s.displaced-60001/1=60001")
}

func TestAFailbackFollowsAReferencedSubjectWithOneRepeatedVersion(t *testing.T) {
	a, b := newSites(t)
	b.mirror(a, Unclaimed, false)
	for _, s := range []*site{a, b} {
		s.register("base", "x")
	}
	a.register("base", "y")
	a.configure("base", schema.Full)
	b.submit("user", Content{Text: `["null","R"]`, References: []Reference{{Name: "R", Subject: "base", Version: 1}}})
	wantFindings(t, a.mirror(b, Unclaimed, true).Conflicts)
	a.want("*base/1=60001 base.displaced-1/1=1 base.displaced-2/1=2 *user/1=60002")
}

func TestAReferencedSchemaThatBothClustersHaveRegisteredIsNoConflict(t *testing.T) {
	const kept = "base/1=60001 base.displaced-1/1=1 *user/1=2"
	for name, c := range map[string]struct {
		claim  Claim
		change func(a, b *site)
		want   string
	}{
		"before a cutover":        {Unclaimed, func(_, _ *site) {}, "*base/1=1 base.displaced-60001/1=60001 *user/1=2"},
		"after a partial cutover": {SharedClaim, func(_, _ *site) {}, kept},
		"with local settings":     {Unclaimed, func(_, b *site) { b.configure("base", schema.Full) }, kept},
		"with a local version": {
			Unclaimed, func(_, b *site) { b.register("base", "y") }, "base/1=60001 base/2=60002 base.displaced-1/1=1 *user/1=2",
		},
	} {
		t.Run(name, func(t *testing.T) {
			a, b := newSites(t)
			b.mirror(a, Unclaimed, false)
			b.register("base", "x")
			a.register("base", "x")
			c.change(a, b)
			a.submit("user", Content{Text: `["null","R"]`, References: []Reference{{Name: "R", Subject: "base", Version: 1}}})
			wantFindings(t, b.mirror(a, c.claim, false).Conflicts)
			b.want(c.want)
		})
	}
}

func TestARepeatedSubjectFollowsOnceTheSourceReferencesALaterVersion(t *testing.T) {
	a, b := newSites(t)
	b.mirror(a, Unclaimed, false)
	b.register("base", "x")
	a.register("base", "x")
	a.register("base", "y")
	b.mirror(a, Unclaimed, false)
	b.want("base/1=60001 base.displaced-1/1=1 base.displaced-2/1=2")
	a.submit("user", Content{Text: `["null","R"]`, References: []Reference{{Name: "R", Subject: "base", Version: 2}}})
	wantFindings(t, b.mirror(a, Unclaimed, false).Conflicts)
	b.want("*base/1=1 *base/2=2 base.displaced-1/1=1 base.displaced-2/1=2 base.displaced-60001/1=60001 *user/1=3")
}
