package state

import (
	"testing"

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
