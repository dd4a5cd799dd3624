package state

import (
	"fmt"
	"math"
	"slices"
	"strings"
	"testing"

	"github.com/chronik-stream/chronik/internal/coordinator"
	"github.com/chronik-stream/chronik/internal/schema"
	"github.com/chronik-stream/chronik/internal/schema/schemalog"
)

// site is the registry of one cluster.
type site struct {
	*State
	t       *testing.T
	cluster string
	source  string // the cluster that it has mirrored last
	now     int64

	ofOtherTopic, replaced bool // the results of those MergeOptions
	failedOver             bool // the result of Submission.FailedOver
}

func newSites(t *testing.T) (a, b *site) {
	return &site{State: new(State), t: t, cluster: "a"}, &site{State: new(State), t: t, cluster: "b"}
}

func (s *site) write(records []coordinator.Record, err error) {
	s.t.Helper()
	s.now++
	for _, r := range records {
		if err == nil {
			s.State, err = s.ApplyMirrored(r, s.now)
		}
	}
	if err == nil {
		err = s.verify()
	}
	if err != nil {
		s.t.Fatal(err)
	}
}

// recordSchema returns one of many schemas that are all compatible.
func recordSchema(field string) string {
	return `{"type":"record","name":"R","fields":[{"name":"` + field + `","type":"int","default":0}]}`
}

func (s *site) register(subject, field string) int32 {
	s.t.Helper()
	return s.submit(subject, Content{Text: recordSchema(field)})
}

func (s *site) submit(subject string, content Content) int32 {
	s.t.Helper()
	return s.send(Submission{Subject: subject, Content: content})
}

func (s *site) send(sub Submission) int32 {
	s.t.Helper()
	sub.FailedOver = func(source string) (Pair, bool) { return Pair{s.cluster, source}, s.failedOver }
	r, err := s.Prepare(s.t.Context(), &sub)
	s.write(nil, err)
	if r.Existing != nil {
		return r.Existing.ID
	}
	if s.source != "" {
		r.IDFloor = s.FloorBeside(Pair{s.cluster, s.source}, 0)
	}
	v, _, records, err := r.Commit(s.State, s.now)
	s.write(records, err)
	return v.ID
}

func (s *site) remove(subject string, number int32, permanent ...bool) {
	s.t.Helper()
	for _, one := range permanent {
		_, records, err := s.DeleteVersion(subject, number, one)
		s.write(records, err)
	}
}

func (s *site) configure(subject string, level schema.Level) {
	s.t.Helper()
	_, records, err := s.UpdateConfig(subject, func(c *Config) { c.Level = level })
	s.write(records, err)
}

// mirror merges until nothing changes, and returns the last merge.
func (s *site) mirror(from *site, claim Claim, failback bool) *Merge {
	s.t.Helper()
	s.source = from.cluster
	for range 10 {
		merge, err := s.Merge(from.State, MergeOptions{
			Pair: Pair{s.cluster, from.cluster}, Claim: func(string) Claim { return claim }, Failback: failback,
			OfOtherTopic: func(string) bool { return s.ofOtherTopic }, Replaced: func(string) bool { return s.replaced },
		})
		s.write(nil, err)
		if len(merge.Records) == 0 {
			return merge
		}
		s.write(merge.Records, nil)
	}
	s.t.Fatal("the merges do not end")
	return nil
}

// want checks all versions, which it lists as subject/number=ID. A star marks a copy, and a minus a soft deletion.
func (s *site) want(want string) {
	s.t.Helper()
	var got []string
	for v := range s.versions.under("") {
		text := fmt.Sprintf("%s/%d=%d", v.Subject, v.Number, v.ID)
		if s.CopiedFrom(v.Subject) != "" {
			text = "*" + text
		}
		if v.Deleted {
			text += "-"
		}
		got = append(got, text)
	}
	if strings.Join(got, " ") != want {
		s.t.Fatalf("cluster %s has\n%s, want\n%s", s.cluster, strings.Join(got, " "), want)
	}
}

func wantFindings(t *testing.T, got []string, parts ...string) {
	t.Helper()
	if !slices.EqualFunc(got, parts, strings.Contains) {
		t.Errorf("the findings are %q, want %q", got, parts)
	}
}

func TestACopyFollowsItsSource(t *testing.T) {
	a, b := newSites(t)
	a.register("s", "x")
	a.register("s", "y")
	a.register("t", "x")
	a.configure("t", schema.None)
	a.configure(Global, schema.Full)
	a.write(a.SetMode("m", ReadOnly, false))
	merge := b.mirror(a, Unclaimed, false)
	b.want("*s/1=1 *s/2=2 *t/1=1")
	if merge.Subjects != 2 || merge.Versions != 3 || len(merge.Notes)+len(merge.Conflicts) > 0 {
		t.Errorf("the merge is %+v", merge)
	}
	if b.Config("t").Level != schema.None || b.Config("s").Level != schema.Full || b.Mode("m") != ReadOnly {
		t.Error("the settings are not copied")
	}

	a.remove("s", 1, false)
	a.remove("s", 2, false, true)
	a.remove("t", 1, false, true)
	a.write(a.SetMode(Global, ReadOnly, false))
	b.mirror(a, Unclaimed, false)
	b.want("*s/1=1-")
	if b.Schema(2) != nil || b.has("t") || b.CopiedFrom("t") != "" || b.Mode(Global) != ReadWrite {
		t.Error("a deletion is not copied, or the global mode is")
	}
}

func TestACopyRecordsTheDeletionsThatPrecedeIt(t *testing.T) {
	a, b := newSites(t)
	a.register("s", "x")
	a.register("s", "y")
	backup := *a
	a.remove("s", 2, false, true)
	b.mirror(a, Unclaimed, false)
	if !b.IsRetired(&Submission{ID: 2, Content: Content{Text: recordSchema("y")}}) {
		t.Error("the copy does not know the deleted ID")
	}
	b.mirror(&backup, SharedClaim, false)
	b.want("*s/1=1 *s/2=2")
}

func TestADeletedIDWithASecondMeaningIsReported(t *testing.T) {
	a, b := newSites(t)
	a.register("s", "x")
	a.remove("s", 1, false, true)
	b.register("t", "y")
	if m := b.mirror(a, Unclaimed, false); len(m.Conflicts) > 0 || !strings.Contains(fmt.Sprint(m.Notes), "ID 1, which has another schema") {
		t.Errorf("deleted in the source: %+v", m)
	}
	if m := a.mirror(b, Unclaimed, false); !strings.Contains(fmt.Sprint(m.Conflicts), "do not decode") {
		t.Errorf("deleted here: %+v", m)
	}
}

func TestADrillAndAFailbackKeepEveryID(t *testing.T) {
	a, b := newSites(t)
	a.register("s", "first")
	b.mirror(a, Unclaimed, false)
	b.register("s", "drill")
	a.register("s", "second")
	wantFindings(t, b.mirror(a, Unclaimed, false).Notes, `"s.displaced-60001" keeps a version of "s"`)
	b.want("*s/1=1 *s/2=2 s.displaced-60001/1=60001")

	a.register("s", "lost")
	b.register("s", "failover")
	a.mirror(b, Unclaimed, true)
	a.want("*s/1=1 *s/2=2 *s/3=60002 s.displaced-3/1=3 *s.displaced-60001/1=60001")
	if id := a.register("s", "failback"); id != 130_001 {
		t.Errorf("the first ID after the failback is %d", id)
	}
	b.mirror(a, Unclaimed, true)
	b.want("*s/1=1 *s/2=2 *s/3=60002 *s/4=130001 *s.displaced-3/1=3 *s.displaced-60001/1=60001")
}

func TestAFailbackNotesASubjectThatTheOtherClusterHasDeleted(t *testing.T) {
	a, b := newSites(t)
	a.register("s", "x")
	b.mirror(a, Unclaimed, false)
	b.remove("s", 1, false, true)
	a.register("late", "y")
	wantFindings(t, a.mirror(b, Unclaimed, true).Notes, `the source has deleted subject "s"`, `subject "late" exists only here`)
	wantFindings(t, a.mirror(b, LocalClaim, true).Notes, `its topic here need it; delete it only after that topic`)
	a.want("late/1=2 s/1=1")
	a.remove("s", 1, false, true)
	wantFindings(t, a.mirror(b, Unclaimed, true).Notes, `subject "late" exists only here`)
}

func TestALossAtTheSourceKeepsTheCopy(t *testing.T) {
	a, b := newSites(t)
	a.register("s", "x")
	earlier := a.State
	a.register("s", "y")
	a.register("t", "z")
	a.configure("t", schema.None)
	b.mirror(a, Unclaimed, false)
	a.State = earlier
	b.mirror(a, Unclaimed, false)
	b.want("*s/1=1 s.displaced-2/1=2 t/1=3")
	if b.Config("t").Level != schema.None {
		t.Error("the lost subject has lost its settings")
	}
}

func TestLocalSchemasSurviveAMirror(t *testing.T) {
	a, b := newSites(t)
	a.register("same", "x")
	b.register("same", "x")
	a.register("taken", "y")
	b.register("own", "z")
	a.configure(Global, schema.None)
	b.source = "a"
	b.register("both", "ours")
	a.register("both", "theirs")
	a.submit("user", Content{Text: `["null","R"]`, References: []Reference{{Name: "R", Subject: "both", Version: 1}}})

	merge := b.mirror(a, Unclaimed, false)
	b.want("both/1=60001 both.displaced-3/1=3 own/1=2 *same/1=1")
	wantFindings(t, merge.Conflicts, `"taken" (ID 2) is not copied: its ID belongs to another schema`, `"user" (ID 4) is not copied: it references version 1 of subject "both"`)
	if b.Config("own").Level != schema.Backward || !strings.Contains(b.Schema(2).Text, `"z"`) {
		t.Error("the mirror has changed a local schema or its settings")
	}

	b.remove("both", 1, false, true)
	wantFindings(t, b.mirror(a, Unclaimed, false).Conflicts, `"taken"`)
	b.want("*both/1=3 both.displaced-3/1=3 own/1=2 *same/1=1 *user/1=4")
}

func TestAReferencedVersionIsNotDisplaced(t *testing.T) {
	a, b := newSites(t)
	b.source = "a"
	b.register("s", "ours")
	b.submit("user", Content{Text: `["null","R"]`, References: []Reference{{Name: "R", Subject: "s", Version: 1}}})
	a.register("s", "theirs")
	b.mirror(a, SourceClaim, false)
	b.want("*s/1=60001 s.displaced-1/1=1 user/1=60002")
}

func TestAnUndoNamesTheVersionsThatAReferenceKeepsInPlace(t *testing.T) {
	a, b := newSites(t)
	a.register("s", "x")
	a.configure("user", schema.None)
	b.mirror(a, Unclaimed, false)
	b.register("s", "drill")
	b.submit("user", Content{Text: `["null","R"]`, References: []Reference{{Name: "R", Subject: "s", Version: 2}}})

	const stays = `version 2 of subject "s" (ID 60001) stays although the other cluster lacks it, because schema 60002 references it`
	merge := b.mirror(a, Unclaimed, true)
	wantFindings(t, merge.Changes, stays)
	wantFindings(t, merge.Notes, `"s" follows the source, but differs`, stays, "user.displaced-60002")

	b.remove("user.displaced-60002", 1, false, true)
	wantFindings(t, b.mirror(a, Unclaimed, true).Notes, "s.displaced-60001")
}

func TestAVersionIsNotDisplacedWhileTheSourceImportsItsSubject(t *testing.T) {
	a, b := newSites(t)
	b.source = "a"
	b.register("s", "pending")
	mode := Key{Kind: KindMode, Subject: "s"}
	a.write([]coordinator.Record{mode.record(modeValue{Mode: Import})}, nil)
	b.mirror(a, SourceClaim, false)
	b.want("*s/1=60001")
	a.write([]coordinator.Record{mode.record(modeValue{Mode: ReadWrite})}, nil)
	b.mirror(a, SourceClaim, false)
	b.want("s.displaced-60001/1=60001")
}

func TestAnIDInAnotherSubjectProvesNoDeletionDuringAnImport(t *testing.T) {
	a, b := newSites(t)
	a.register("other", "shared")
	a.register("s", "purged")
	b.mirror(a, SourceClaim, false)
	b.register("s", "shared")
	a.remove("s", 1, false, true)
	a.write(a.SetMode("s", Import, true))
	b.mirror(a, SourceClaim, false)
	b.want("*other/1=1 *s/2=1")
	a.write(a.SetMode("s", ReadWrite, false))
	b.mirror(a, SourceClaim, false)
	b.want("*other/1=1 s.displaced-1/1=1")
}

func TestSettingsStayWhileTheSourceImportsTheirSubject(t *testing.T) {
	a, b := newSites(t)
	b.configure("s", schema.Full)
	for _, step := range []struct {
		mode Mode
		want schema.Level
	}{{Import, schema.Full}, {ReadWrite, schema.Backward}} {
		a.write(a.SetMode("s", step.mode, true))
		b.mirror(a, SourceClaim, false)
		if got := b.Config("s").Level; got != step.want {
			t.Errorf("in the mode %s, the level is %s, want %s", step.mode, got, step.want)
		}
	}
}

func TestAPartialCutoverKeepsLocalChanges(t *testing.T) {
	for claim, want := range map[Claim]string{
		SharedClaim: "*kept/1=1 *kept/2=60001 kept.displaced-3/1=3 *new/1=4",
		LocalClaim:  "*kept/1=1 *kept/2=60001",
	} {
		a, b := newSites(t)
		a.register("kept", "x")
		a.register("deleted", "x")
		a.register("deleted", "y")
		b.mirror(a, Unclaimed, false)
		b.remove("deleted", 1, false, true)
		b.remove("deleted", 2, false, true)
		b.register("kept", "ours")
		a.register("kept", "theirs")
		a.register("new", "z")
		wantFindings(t, b.mirror(a, claim, false).Conflicts)
		b.want(want)
	}
}

func TestClustersThatMirrorEachOther(t *testing.T) {
	a, b := newSites(t)
	a.source, b.source = "b", "a"
	assigned := map[int32]bool{}
	for i := range 6 {
		assigned[a.register("of-a", fmt.Sprint("a", i))] = true
		assigned[b.register("of-b", fmt.Sprint("b", i))] = true
		for range 2 {
			wantFindings(t, a.mirror(b, Unclaimed, false).Conflicts)
			wantFindings(t, b.mirror(a, Unclaimed, false).Conflicts)
		}
	}
	if len(assigned) != 12 || a.CopiedFrom("of-a") != "" || b.CopiedFrom("of-b") != "" || a.Usage().Versions != 12 || b.Usage().Versions != 12 {
		t.Errorf("the IDs are %v, or a cluster has taken over the other's subject", assigned)
	}
	last := a.register("of-a", "last")
	b.mirror(a, Unclaimed, false)
	a.mirror(b, Unclaimed, false)
	if next := a.register("of-a", "next"); next != last+1 {
		t.Errorf("ID %d follows %d, which has returned from the other cluster", next, last)
	}
}

func TestIDsAvoidWhatTheSourceMayHaveAssigned(t *testing.T) {
	for highest, want := range map[int32]int32{
		0: 60_001, 50_000: 60_001, 50_001: 160_001, 60_005: 160_001, 1_000_001: 1_060_001, math.MaxInt32 - 9: math.MaxInt32 - 8,
	} {
		a, b := newSites(t)
		a.lastID = highest
		b.mirror(a, Unclaimed, false)
		b.source = "" // the mirror and its topics were deleted
		if got := b.register("s", "x"); got != want {
			t.Errorf("the first ID beside %d is %d, want %d", highest, got, want)
		}
	}

	a, b := newSites(t)
	b.mirror(a, Unclaimed, false)
	c := &site{State: new(State), t: t, cluster: "c"}
	c.mirror(b, Unclaimed, false)
	if id := b.register("s", "lost"); c.register("s", "x") == id {
		t.Errorf("a standby and its own standby both assign ID %d", id)
	}
}

func TestALargeRegistryNeedsSeveralBatches(t *testing.T) {
	a, b := newSites(t)
	for i := range 4 {
		a.submit(fmt.Sprint(i), Content{Text: fmt.Sprintf(`{"type":"record","name":"R%d","doc":"%s","fields":[]}`, i, strings.Repeat("x", maxMergeBytes/2))})
	}
	merge, err := b.Merge(a.State, MergeOptions{Pair: Pair{"b", "a"}, Claim: func(string) Claim { return Unclaimed }})
	b.write(merge.Records, err)
	b.want("*0/1=1 *1/1=2")
	b.mirror(a, Unclaimed, false)
	b.want("*0/1=1 *1/1=2 *2/1=3 *3/1=4")
}

// The topic of another registry makes the middle cluster start a later range than it has recorded.
func TestIDsAvoidTheRangeThatASourceStartsBesideAnotherRegistry(t *testing.T) {
	for _, names := range []string{"abc", "acb", "bac", "bca", "cab", "cba"} {
		for _, reserved := range []int32{0, 35_000, 65_000, schema.RoomAbove(1)} {
			named := func(i int) *site { return &site{State: new(State), t: t, cluster: names[i : i+1]} }
			first, middle, last := named(0), named(1), named(2)
			first.register("orders", "a")
			middle.mirror(first, Unclaimed, false)
			middle.write(middle.Reserve(reserved), nil)
			last.mirror(middle, Unclaimed, false)
			theirs := middle.FloorBeside(Pair{middle.cluster, first.cluster}, schema.RoomAbove(1))
			if ours := last.FloorBeside(Pair{last.cluster, middle.cluster}, 0); ours == theirs {
				t.Errorf("chain %s with %d reserved IDs: two clusters start at %d", names, reserved, ours)
			}
		}
	}
}

func TestAMirrorAvoidsTheIDsOfNamedContexts(t *testing.T) {
	const foreignID = 250_000
	a, b := newSites(t)
	log := schemalog.New()
	log.Apply(schemalog.Record{
		Key:   []byte(`{"keytype":"SCHEMA","subject":":.eu:a","version":1}`),
		Value: fmt.Appendf(nil, `{"id":%d,"schema":"\"int\""}`, foreignID),
	})
	var err error
	a.State, _, err = new(Translation).Update(log, b.State)
	a.write(nil, err)
	b.mirror(a, Unclaimed, false)
	if id := b.register("own", "x"); id <= foreignID {
		t.Errorf("the new ID is %d, want one above %d", id, foreignID)
	}
}

func TestTranslationOfAnotherRegistry(t *testing.T) {
	a, b := newSites(t)
	var translation Translation
	log := translation.NewLog()
	var omitted Omissions
	add := func(key, value string) {
		t.Helper()
		log.Apply(schemalog.Record{Key: []byte(key), Value: []byte(value)})
		var err error
		a.State, omitted, err = translation.Update(log, b.State)
		a.write(nil, err)
		wantFindings(t, b.mirror(a, Unclaimed, false).Conflicts)
	}
	key := func(subject string) string {
		return fmt.Sprintf(`{"keytype":"SCHEMA","subject":%q,"version":1}`, subject)
	}
	add(key("base"), fmt.Sprintf(`{"id":7,"schema":%q}`, recordSchema("x")))
	add(key("user"), `{"id":3,"schema":"[\"null\",\"R\"]","references":[{"name":"R","subject":"base","version":1}]}`)
	add(key("broken"), `{"id":8,"schema":"{"}`)
	add(key("sorted"), `{"id":9,"schema":"{\"fields\":[],\"name\":\"K\",\"type\":\"record\"}"}`)
	add(`{"keytype":"CONFIG","subject":"base"}`, `{"compatibilityLevel":"FULL"}`)
	add(`{"keytype":"CONFIG","subject":"user"}`, `{"compatibilityLevel":"SOME"}`)
	b.want("*base/1=7 *broken/1=8 *sorted/1=9 *user/1=3")
	wantFindings(t, omitted.Notes, `the setting "compatibilityLevel" of subject "user" is not copied`)
	if b.Schema(3).Unparsed || !b.Schema(8).Unparsed || b.Config("base").Level != schema.Full {
		t.Error("a reference, an invalid schema or a setting is not translated")
	}
	if _, err := b.Lookup(t.Context(), &Submission{Subject: "sorted", Content: Content{Text: `{"type":"record","name":"K","fields":[]}`}}, Live); err != nil {
		t.Errorf("a producer does not find Karapace's schema: %v", err)
	}

	translation = Translation{} // a new leader
	add(`{"keytype":"DELETE_SUBJECT","subject":"user"}`, `{"version":1}`)
	add(key("broken"), "")
	add(`{"keytype":"CONFIG","subject":"base"}`, "")
	b.want("*base/1=7 *sorted/1=9 *user/1=3-")
	if b.configs.get("base") != nil {
		t.Error("the removed settings remain")
	}
}

func TestEqualTextsWithOtherReferencedSchemasConflict(t *testing.T) {
	a, b := newSites(t)
	referrer := Content{Text: `["null","R"]`, References: []Reference{{Name: "R", Subject: "s", Version: 1}}}
	a.register("s", "x")
	a.register("other", "y")
	b.register("unrelated", "x")
	b.register("s", "y")
	if a.submit("t", referrer) != b.submit("t", referrer) {
		t.Fatal("the IDs differ")
	}
	wantFindings(t, b.mirror(a, Unclaimed, false).Conflicts, `subject "t" (ID 3) is not copied: its ID belongs to another schema`)
}

func TestAFailbackNamesTheVersionsThatItRevives(t *testing.T) {
	a, b := newSites(t)
	a.register("hard", "x")
	a.register("soft", "y")
	b.mirror(a, SourceClaim, false)
	a.remove("hard", 1, false, true)
	a.remove("soft", 1, false)
	b.mirror(a, LocalClaim, false)
	b.register("new", "z")

	merge, err := a.Merge(b.State, MergeOptions{Pair: Pair{a.cluster, b.cluster}, Claim: func(string) Claim { return SourceClaim }, Failback: true})
	a.write(nil, err)
	want := []string{
		`version 1 of subject "hard" (ID 1) was deleted here, and is revived because the other cluster has it`,
		`version 1 of subject "soft" (ID 2) was deleted here, and is revived because the other cluster has it`,
	}
	if !slices.Equal(merge.Changes, want) {
		t.Errorf("the changes are %q, want %q", merge.Changes, want)
	}
}

func TestAFailbackNamesSoftDeletionsAndReplacedSettings(t *testing.T) {
	a, b := newSites(t)
	a.register("soft", "x")
	a.register("strict", "y")
	b.mirror(a, SourceClaim, false)
	a.configure("strict", schema.Full)
	b.remove("soft", 1, false)
	b.configure(Global, schema.None)
	b.register("new", "z")
	b.configure("new", schema.Full)

	merge, err := a.Merge(b.State, MergeOptions{Pair: Pair{a.cluster, b.cluster}, Claim: func(string) Claim { return SourceClaim }, Failback: true})
	a.write(nil, err)
	want := []string{
		`version 1 of subject "soft" (ID 1) is soft-deleted, as in the other cluster`,
		`the global configuration changes from the default to {"compatibilityLevel":"NONE"}`,
		`the configuration of subject "strict" changes from {"compatibilityLevel":"FULL"} to the default`,
	}
	if !slices.Equal(merge.Changes, want) {
		t.Errorf("the changes are %q, want %q", merge.Changes, want)
	}
}

// otherRegistry is a site whose state is translated from the topic of another registry.
type otherRegistry struct {
	*site
	copy        *site
	log         *schemalog.Log
	translation Translation
	omitted     Omissions
}

func newOtherRegistry(t *testing.T) (*otherRegistry, *site) {
	a, b := newSites(t)
	o := &otherRegistry{site: a, copy: b}
	o.log = o.translation.NewLog()
	return o, b
}

func (o *otherRegistry) add(subject string, number, id int, text, references string) {
	o.log.Apply(schemalog.Record{
		Key:   fmt.Appendf(nil, `{"keytype":"SCHEMA","subject":%q,"version":%d}`, subject, number),
		Value: fmt.Appendf(nil, `{"id":%d,"schema":%q,"references":[%s]}`, id, text, references),
	})
}

func (o *otherRegistry) addReferrer(id, version int) {
	o.add("user", 1, id, `["null","R"]`, fmt.Sprintf(`{"name":"R","subject":"base","version":%d}`, version))
}

func (o *otherRegistry) alias(target string) {
	o.log.Apply(schemalog.Record{Key: []byte(`{"keytype":"CONFIG","subject":"base"}`), Value: fmt.Appendf(nil, `{"alias":%q}`, target)})
}

func (o *otherRegistry) sync() *Merge {
	o.t.Helper()
	var err error
	o.State, o.omitted, err = o.translation.Update(o.log, o.copy.State)
	o.write(nil, err)
	return o.copy.mirror(o.site, Unclaimed, false)
}

func TestAMirrorCopiesNoReferenceThatLeadsToALocalSchema(t *testing.T) {
	for _, local := range []string{"own", "renamed"} {
		a, b := newOtherRegistry(t)
		b.register(local, "y")
		if local == "own" {
			_, records, err := b.UpdateConfig("base", func(c *Config) { c.Alias = local })
			b.write(records, err)
		}
		a.add("renamed", 1, 7, recordSchema("x"), "")
		a.alias("renamed")
		a.addReferrer(8, 1)
		wantFindings(t, a.sync().Conflicts, `(ID 8) is not copied: it references version 1 of subject "base"`)
	}
}

func TestAMirrorFollowsNoAliasThatRedirectsAReference(t *testing.T) {
	a, b := newOtherRegistry(t)
	a.add("first", 1, 1, recordSchema("x"), "")
	a.add("second", 1, 2, recordSchema("y"), "")
	a.alias("first")
	a.addReferrer(3, 1)
	wantFindings(t, a.sync().Conflicts)
	a.alias("second")
	wantFindings(t, a.sync().Conflicts, "(ID 3) is not copied: its ID belongs to another schema here")
	if got := b.Target("base"); got != "first" {
		t.Errorf("the alias leads to %q", got)
	}
}

func TestAMirrorPinsAReferenceToTheLatestVersion(t *testing.T) {
	for _, numbers := range [][]int{{1, 2}, {2}} {
		a, b := newOtherRegistry(t)
		a.addReferrer(2, -1)
		for _, n := range numbers {
			a.add("base", n, 2*n-1, recordSchema(fmt.Sprint("f", n)), "")
		}
		wantFindings(t, a.sync().Conflicts)
		if got := b.Schema(2); got.Unparsed || got.References[0].Version != 2 {
			t.Errorf("with the versions %v, the schema is %+v", numbers, got)
		}
	}
}

func TestTranslationOmitsNullProperties(t *testing.T) {
	log := schemalog.New()
	log.Apply(schemalog.Record{
		Key:   []byte(`{"keytype":"CONFIG","subject":"a"}`),
		Value: []byte(`{"subject":"a","defaultMetadata":{"properties":{"owner":"me","unset":null}}}`),
	})
	translated, _, err := new(Translation).Update(log, new(State))
	if err != nil {
		t.Fatal(err)
	}
	if got := translated.Config("a").DefaultMetadata.Properties; len(got) != 1 || got["owner"] != "me" {
		t.Errorf("got the properties %q", got)
	}
}

func TestDisplacedSubjectsDoNotHideASubjectThatReturns(t *testing.T) {
	a, b := newSites(t)
	a.register("s", "x")
	a.register("secret", "y")
	b.mirror(a, Unclaimed, false)
	b.remove("secret", 1, false, true)
	a.register("s", "lost")
	a.register("late", "z")
	merge := a.mirror(b, Unclaimed, true)
	wantFindings(t, merge.Notes, `the source has deleted subject "secret"`, `subject "late" exists only here`, `"s.displaced-3" keeps`)
	wantFindings(t, merge.Changes, `the source has deleted subject "secret"`, `subject "late" exists only here`)
}

func TestJavaScriptCountsTheMapEntriesOfKarapace(t *testing.T) {
	const text = `syntax = "proto3"; message M { repeated AEntry a = 1;
		message AEntry { option map_entry = true; string key = 1; string value = 2; } message N {} }`
	for value, hidden := range map[string]bool{
		`{"id":1,"schemaType":"PROTOBUF","schema":%q}`: true,
		`{"id":1,"schema":%q,"schemaType":"PROTOBUF"}`: false, // Karapace's order
	} {
		var translation Translation
		log := translation.NewLog()
		log.Apply(schemalog.Record{Key: []byte(`{"keytype":"SCHEMA","subject":"a","version":1}`), Value: fmt.Appendf(nil, value, text)})
		s, _, err := translation.Update(log, new(State))
		if err != nil {
			t.Fatal(err)
		}
		if got := s.HasCopiedPlaceholders(s.Schema(1)); got != hidden || !s.Matches(s.Schema(1), log.Versions()[0].Schema) {
			t.Errorf("%s: the placeholders are hidden: %t; want %t, and a schema that matches its source", value, got, hidden)
		}
	}
}

func TestDeletingALocalTopicKeepsItsVersions(t *testing.T) {
	a, b := newSites(t)
	a.register("changed", "x")
	a.register("same", "x")
	b.mirror(a, Unclaimed, false)
	b.ofOtherTopic = true
	id := b.register("changed", "y")
	b.mirror(a, LocalClaim, false)
	b.ofOtherTopic = false
	b.mirror(a, Unclaimed, false)
	b.want(fmt.Sprintf("changed/1=1 changed/2=%d *same/1=1", id))
}

func TestCopiesFollowTheSuccessorOfALostSource(t *testing.T) {
	a, b := newSites(t)
	c := &site{State: new(State), t: t, cluster: "c"}
	a.register("s", "x")
	b.mirror(a, Unclaimed, false)
	c.mirror(a, Unclaimed, false)
	c.mirror(b, Unclaimed, false)
	if c.CopiedFrom("s") != "a" {
		t.Fatal("the subject has left a source that is still in use")
	}
	c.replaced = true
	c.mirror(b, Unclaimed, false)
	b.configure(Global, schema.Full)
	b.remove("s", 1, false)
	wantFindings(t, c.mirror(b, Unclaimed, false).Notes)
	c.want("*s/1=1-")
}
