package state

import (
	"cmp"
	"slices"
	"strings"

	"github.com/chronik-stream/chronik/internal/coordinator"
	"github.com/chronik-stream/chronik/internal/schema"
)

// Config holds the settings of a subject, or the global ones. A zero field is not set.
type Config struct {
	Alias          string       `json:"alias,omitempty"`
	Normalize      *bool        `json:"normalize,omitempty"`
	ValidateFields *bool        `json:"validateFields,omitempty"`
	ValidateNames  *bool        `json:"validateNames,omitempty"`
	ValidateRules  *bool        `json:"validateRules,omitempty"`
	Policy         Policy       `json:"compatibilityPolicy,omitempty"`
	Level          schema.Level `json:"compatibilityLevel,omitempty"`
	// ValidateNew has replaced ValidateNames in Confluent's registry. It takes precedence, and also covers defaults.
	ValidateNew *bool `json:"validateNewSchemas,omitempty"`
	// Group names a metadata property. A schema is compared only with versions that have the same value for it.
	Group            string    `json:"compatibilityGroup,omitempty"`
	DefaultMetadata  *Metadata `json:"defaultMetadata,omitempty"`
	OverrideMetadata *Metadata `json:"overrideMetadata,omitempty"`
	DefaultRuleSet   *RuleSet  `json:"defaultRuleSet,omitempty"`
	OverrideRuleSet  *RuleSet  `json:"overrideRuleSet,omitempty"`

	subject string
	size    int // of the record's value
}

// addsToContracts reports whether new versions get metadata or rules from the settings.
func (c Config) addsToContracts() bool {
	return c.DefaultMetadata != nil || c.OverrideMetadata != nil || c.DefaultRuleSet != nil || c.OverrideRuleSet != nil
}

// Policy determines how strictly JSON schemas are compared.
type Policy string

// The policies. See schema.Schema.WithLenientPolicy.
const (
	Strict  Policy = "STRICT"
	Lenient Policy = "LENIENT"
)

// OwnConfig returns the settings that a subject has itself, and its effective level. Global always has settings.
func (s *State) OwnConfig(subject string) (c Config, found bool) {
	own := s.configs.get(subject)
	c = *cmp.Or(own, &Config{})
	c.Level = s.Config(subject).Level
	return c, own != nil || subject == Global
}

// StoredConfig returns the settings in a subject's record, without an inherited level or Options.Level.
func (s *State) StoredConfig(subject string) Config {
	return *cmp.Or(s.configs.get(subject), &Config{})
}

// InheritsLevel reports whether a subject has the global compatibility level, or Global has Options.Level.
func (s *State) InheritsLevel(subject string) bool {
	return s.StoredConfig(subject).Level == ""
}

// StartupLevel returns the compatibility level that applies while Global has none.
func (s *State) StartupLevel() schema.Level { return cmp.Or(s.level, schema.Backward) }

// UsesStartupLevel reports whether neither a subject nor Global has a compatibility level.
func (s *State) UsesStartupLevel(subject string) bool {
	own, global := cmp.Or(s.configs.get(subject), &Config{}), cmp.Or(s.configs.get(Global), &Config{})
	return own.Level == "" && global.Level == ""
}

// Config returns the effective settings of a subject: its own over the global ones.
func (s *State) Config(subject string) Config {
	own, global := cmp.Or(s.configs.get(subject), &Config{}), cmp.Or(s.configs.get(Global), &Config{})
	return Config{
		Alias:            own.Alias,
		Normalize:        cmp.Or(own.Normalize, global.Normalize),
		ValidateFields:   cmp.Or(own.ValidateFields, global.ValidateFields),
		ValidateNames:    cmp.Or(own.ValidateNames, global.ValidateNames),
		ValidateNew:      cmp.Or(own.ValidateNew, global.ValidateNew),
		Policy:           cmp.Or(own.Policy, global.Policy),
		ValidateRules:    cmp.Or(own.ValidateRules, global.ValidateRules),
		Level:            cmp.Or(own.Level, global.Level, s.StartupLevel()),
		Group:            cmp.Or(own.Group, global.Group),
		DefaultMetadata:  cmp.Or(own.DefaultMetadata, global.DefaultMetadata),
		OverrideMetadata: cmp.Or(own.OverrideMetadata, global.OverrideMetadata),
		DefaultRuleSet:   cmp.Or(own.DefaultRuleSet, global.DefaultRuleSet),
		OverrideRuleSet:  cmp.Or(own.OverrideRuleSet, global.OverrideRuleSet),
	}
}

// ConfiguredSubjects returns the subjects that have their own settings or mode, in order. They may have no versions.
func (s *State) ConfiguredSubjects() []string {
	names := s.SubjectsWithMode()
	for c := range s.configs.under("") {
		names = append(names, c.subject)
	}
	return slices.DeleteFunc(sortedSet(names), func(subject string) bool { return subject == Global })
}

// UpdateConfig edits a copy of a subject's own settings, and returns the result with its record.
func (s *State) UpdateConfig(subject string, edit func(*Config)) (c Config, _ []coordinator.Record, err error) {
	c = *cmp.Or(s.configs.get(subject), &Config{})
	edit(&c)
	if c.Level != "" {
		level, valid := schema.ParseLevel(string(c.Level))
		if !valid {
			return c, nil, Errorf(CodeInvalidLevel, "Invalid compatibility level %.40q; use NONE, BACKWARD, FORWARD, FULL, "+
				"BACKWARD_TRANSITIVE, FORWARD_TRANSITIVE or FULL_TRANSITIVE.", c.Level)
		}
		c.Level = level
	}
	c.Policy = Policy(strings.ToUpper(string(c.Policy)))
	if c.Policy != "" && c.Policy != Strict && c.Policy != Lenient {
		return c, nil, Errorf(CodeInvalidLevel, "Invalid compatibilityPolicy %.40q; use STRICT or LENIENT.", c.Policy)
	}
	c.Alias, err = ParseSubject(c.Alias)
	errAlias := s.checkAlias(subject, c.Alias, s.Mode(subject) == Import)
	if err := cmp.Or(err, c.DefaultRuleSet.check(), c.OverrideRuleSet.check(), s.checkWritable(subject), errAlias); err != nil {
		return c, nil, err
	}
	c.DefaultRuleSet, c.OverrideRuleSet = withDefaults(c.DefaultRuleSet), withDefaults(c.OverrideRuleSet)
	return c, []coordinator.Record{Key{Kind: KindConfig, Subject: subject}.record(c)}, nil
}

// withDefaults fills in the kinds and modes of rules. An empty set stays, because it hides the global one.
func withDefaults(set *RuleSet) *RuleSet { return cmp.Or(mergeRuleSets(set), set) }

// DeleteConfig removes the settings of a subject and returns them.
func (s *State) DeleteConfig(subject string) (Config, []coordinator.Record, error) {
	c, found := s.OwnConfig(subject)
	if !found {
		return c, nil, subjectNotFound(subject)
	}
	if err := cmp.Or(s.checkWritable(subject), s.checkAlias(subject, "", false)); err != nil || s.configs.get(subject) == nil {
		return c, nil, err
	}
	return c, []coordinator.Record{Key{Kind: KindConfig, Subject: subject}.tombstone()}, nil
}

// Mode determines which changes a subject accepts.
type Mode string

// The modes.
const (
	ReadWrite Mode = "READWRITE"
	ReadOnly  Mode = "READONLY"
	// ReadOnlyOverride, as the global mode, also applies to subjects that have their own.
	ReadOnlyOverride Mode = "READONLY_OVERRIDE"
	// Import accepts only schemas with an ID, and does not check their compatibility.
	Import Mode = "IMPORT"
)

// ParseMode returns the mode with a name, in any case.
func ParseMode(text string) (Mode, error) {
	switch m := Mode(strings.ToUpper(text)); m {
	case ReadWrite, ReadOnly, ReadOnlyOverride, Import:
		return m, nil
	}
	return "", Errorf(CodeInvalidMode, "Invalid mode %.40q; use READWRITE, READONLY, READONLY_OVERRIDE or IMPORT.", text)
}

// OwnMode returns the mode that a subject has itself. Global always has one.
func (s *State) OwnMode(subject string) (m Mode, found bool) {
	if own := s.modes.get(subject); own != nil {
		return own.Mode, true
	}
	return ReadWrite, subject == Global
}

// Mode returns the effective mode of a subject.
func (s *State) Mode(subject string) Mode {
	global, _ := s.OwnMode(Global)
	if own, found := s.OwnMode(subject); found && global != ReadOnlyOverride {
		return own
	}
	return global
}

func (s *State) checkWritable(subject string) error {
	if mode := s.Mode(subject); mode == ReadOnly || mode == ReadOnlyOverride {
		return wrongMode(subject, mode, ReadWrite)
	}
	return nil
}

func wrongMode(subject string, mode, needed Mode) error {
	what := "Subject '" + subject + "'"
	if subject == Global {
		what = "The registry"
	}
	remedy := ""
	if mode == Import {
		remedy = " If 'chronik-server schema copy' was interrupted, repeat it."
	}
	return Errorf(CodeNotPermitted, "%s is in mode %s, and the request requires mode %s.%s", what, mode, needed, remedy)
}

// SetMode sets the mode of a subject. Without force, Import requires that no live version is affected, and deletes the
// soft-deleted ones permanently, so that their numbers can be imported.
func (s *State) SetMode(subject string, mode Mode, force bool) (records []coordinator.Record, err error) {
	if mode == Import && s.Mode(subject) != Import && !force {
		affected := s.Versions(subject, All)
		if subject == Global {
			affected = slices.Collect(s.versions.under(""))
		}
		if slices.ContainsFunc(affected, func(v *Version) bool { return !v.Deleted }) {
			return nil, Errorf(CodeNotPermitted, "Cannot import since found existing subjects; delete them, or add force=true to keep them.")
		}
		if records, err = s.purge(affected); err != nil {
			return nil, err
		}
	}
	return append(records, Key{Kind: KindMode, Subject: subject}.record(modeValue{Mode: mode})), nil
}

// DeleteModes removes the modes that subjects have themselves.
func (s *State) DeleteModes(subjects []string) (records []coordinator.Record) {
	for _, subject := range subjects {
		if s.modes.get(subject) != nil {
			records = append(records, Key{Kind: KindMode, Subject: subject}.tombstone())
		}
	}
	return records
}

// SubjectsWithMode returns the subjects that have their own mode, in order. They may include Global.
func (s *State) SubjectsWithMode() (names []string) {
	for m := range s.modes.under("") {
		names = append(names, m.Subject)
	}
	return names
}
