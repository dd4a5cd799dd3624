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
