package state

import (
	"fmt"
	"strings"
	"testing"

	"github.com/chronik-stream/chronik/internal/schema"
	"github.com/chronik-stream/chronik/internal/schema/schemalog"
)

// wantSettings checks which configurations and modes exist.
func (s *site) wantSettings(want string) {
	s.t.Helper()
	var got []string
	for c := range s.configs.under("") {
		got = append(got, "config/"+c.subject)
	}
	for m := range s.modes.under("") {
		got = append(got, "mode/"+m.Subject)
	}
	if strings.Join(got, " ") != want {
		s.t.Fatalf("cluster %s has the settings %q, want %q", s.cluster, got, want)
	}
}

func (s *site) unconfigure(subject string) {
	s.write(Key{Kind: KindConfig, Subject: subject}.replace(s.configs.get(subject), (*Config)(nil)), nil)
}

func TestALossAtTheSourceDeletesNoSettings(t *testing.T) {
	const all = "config/ config/s config/without-versions mode/t"
	// Each loss consists of the subjects that the source has in successive merges.
	for name, loss := range map[string][]string{
		"all subjects return":        {"s t"},
		"one subject returns":        {"s"},
		"subjects return one by one": {"", "s", "s t"},
		"IDs conflict in between":    {"t s", "s t"},
	} {
		t.Run(name, func(t *testing.T) {
			a, b := newSites(t)
			a.register("s", "s")
			a.register("t", "t")
			configured := []string{Global, "s", "without-versions"}
			for _, subject := range configured {
				a.configure(subject, schema.Full)
			}
			a.write(a.SetMode("t", ReadOnly, false))
			b.mirror(a, SourceClaim, false)

			for _, subjects := range loss {
				a.State = new(State)
				for subject := range strings.FieldsSeq(subjects) {
					a.register(subject, subject)
				}
				if notes := b.mirror(a, SourceClaim, false).Notes; !strings.Contains(fmt.Sprint(notes), "no longer has the global configuration") {
					t.Errorf("the notes are %q", notes)
				}
				b.wantSettings(all)
			}
			b.mirror(a, SharedClaim, false)
			b.mirror(a, SourceClaim, true)
			b.wantSettings(all)

			for _, subject := range configured {
				a.configure(subject, schema.Full)
				a.unconfigure(subject)
			}
			b.mirror(a, SourceClaim, false)
			b.wantSettings("mode/t")
			if b.CopiedFrom("without-versions") != "" {
				t.Error("the subject without versions and settings is still read-only")
			}
		})
	}
}

func TestARestoredSourceDeletesOnlyTheSettingsOfADrill(t *testing.T) {
	a, b := newSites(t)
	a.register("s", "x")
	a.register("t", "x")
	backup := a.State
	a.configure("s", schema.Full)
	b.mirror(a, Unclaimed, false)
	b.configure("t", schema.None)
	a.State = backup
	b.mirror(a, Unclaimed, true)
	b.wantSettings("config/s")
}

func TestAnotherRegistryDeletesSettingsOnlyWithTombstones(t *testing.T) {
	a, b := newOtherRegistry(t)
	replace := func(config, mode string, keys ...string) {
		a.translation = Translation{}
		a.log = a.translation.NewLog()
		a.add("s", 1, 1, recordSchema("x"), "")
		for _, key := range keys {
			kind, subject, _ := strings.Cut(key, "/")
			a.log.Apply(schemalog.Record{
				Key:   fmt.Appendf(nil, `{"keytype":%q,"subject":%q}`, kind, subject),
				Value: []byte(map[string]string{"CONFIG": config, "MODE": mode}[kind]),
			})
		}
		a.sync()
	}
	keys := []string{"CONFIG/:.__GLOBAL:", "CONFIG/s", "MODE/s"}
	replace(`{"compatibilityLevel":"FULL"}`, `{"mode":"READONLY"}`, keys...)
	replace("", "")
	b.wantSettings("config/ config/s mode/s")
	replace("", "", keys...)
	b.wantSettings("")
}

func TestALaterFailbackDeletesASettingAfterCompaction(t *testing.T) {
	a, b := newSites(t)
	a.configure("s", schema.Full)
	b.mirror(a, Unclaimed, false)
	a.mirror(b, Unclaimed, true)
	b.mirror(a, Unclaimed, true)
	b.unconfigure("s")
	b.unset = tree[*Key]{}
	a.mirror(b, Unclaimed, true)
	a.wantSettings("")
}

func TestASubjectWithALostConfigurationStillCountsAsACopy(t *testing.T) {
	a, b := newSites(t)
	a.register("s", "first")
	earlier := a.State
	a.configure("s", schema.Full)
	b.mirror(a, SourceClaim, false)

	a.State = earlier
	a.register("s", "second")
	m := b.mirror(a, SourceClaim, false)
	if m.Subjects != 1 || m.Versions != 2 || len(m.Notes) != 1 || !strings.Contains(m.Notes[0], "no longer has the configuration") {
		t.Errorf("got %d subjects with %d versions, and the notes %q", m.Subjects, m.Versions, m.Notes)
	}
	b.wantSettings("config/s")
}
