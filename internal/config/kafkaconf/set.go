package kafkaconf

import (
	"maps"
	"slices"
	"strings"

	"github.com/chronik-stream/chronik/internal/config"
)

// Set is a configuration during its translation. A derived value keeps the origin of the setting that it came from, so
// errors and notes point to what the operator wrote.
type Set struct {
	host      Host
	inputs    config.Inputs
	providers map[string]string // the built-in config provider for each declared name
	mounts    map[string]mount  // the replacement of each declared Kubernetes provider
	fromKafka func() bool       // see Host.FromKafka; set once the data directories are known
	lenient   leniency
	notes     []config.Note
	noteAt    map[config.Origin]int // indexes notes
	errs      config.Errors
}

// NewSet returns a Set that modifies inputs, the values from Chronik's own sources.
func NewSet(host Host, inputs config.Inputs) *Set {
	return &Set{
		host: host, inputs: inputs, providers: map[string]string{}, mounts: map[string]mount{}, noteAt: map[config.Origin]int{},
		lenient: leniency{map[config.Origin]Difference{}, map[config.Origin]resolution{}, map[string]config.Origin{}},
	}
}

// Add merges Kafka's settings and resolves their references to config providers. A later setting replaces an earlier
// one, but Chronik's own sources win over Kafka's of the same kind.
func (s *Set) Add(settings ...config.Foreign) {
	for _, f := range settings {
		if name, ok := providerName(f.Name); ok && config.ProviderOf(f.Text) != "" {
			s.providers[name] = config.ProviderOf(f.Text)
		}
	}
	s.declareMounts(settings)
	for _, f := range settings {
		written := f.Name
		if p := config.Lookup(f.Name); p != nil {
			f.Name = p.Name
		}
		if why := ignoresKerberos(written, f); why != "" {
			s.Note(config.Note{Name: written, Origin: f.Origin, Outcome: config.Ignored, Detail: why})
			continue
		}
		if written != f.Name {
			s.Differs(f.Origin, inUpperCase)
		}
		if f.Padded && strings.HasPrefix(f.Name, providerList) {
			s.Differs(f.Origin, unresolved)
		}
		resolved := s.resolve(f.Input)
		s.lenient.references[f.Origin] = resolution{f.Text, resolved.Text}
		s.Note(config.Note{Name: f.Name, Origin: f.Origin, Padded: f.Padded})
		s.Put(f.Name, resolved)
	}
}

// providerName returns the name in config.providers.<name>.class.
func providerName(property string) (string, bool) {
	rest, hasPrefix := strings.CutPrefix(property, "config.providers.")
	name, hasSuffix := strings.CutSuffix(rest, ".class")
	return name, hasPrefix && hasSuffix
}

func (s *Set) resolve(in config.Input) config.Input {
	var aliases []string
	for name, builtIn := range s.providers {
		aliases = append(aliases, "${"+name+":", "${"+builtIn+":")
	}
	text := strings.NewReplacer(aliases...).Replace(in.Text) // in one pass, because an alias may be the name of another provider
	text, in.Missing = config.LookUp(text, s.host.Environ)
	if in.Missing == nil {
		text, in.Missing = s.readMounts(text)
	}
	if in.Missing == nil {
		in.Text = text
	}
	return in
}

// Has reports whether a property is set.
func (s *Set) Has(name string) bool {
	_, ok := s.inputs[name]
	return ok
}

// Text returns the value of a property, or "".
func (s *Set) Text(name string) string { return s.inputs[name].Text }

// Put sets a property, unless a source of higher precedence has set it.
func (s *Set) Put(name string, in config.Input) {
	winner, loser := in, s.inputs[name]
	if s.outranked(name, in) {
		winner, loser = loser, winner
	}
	s.inputs[name] = winner
	if s.isOwn(loser) && loser.Text != winner.Text {
		s.Note(config.Note{Name: name, Origin: loser.Origin})
	}
	s.mark(loser.Origin, config.Overridden, "by "+winner.Origin.String())
}

// Fill sets a property that is not set yet.
func (s *Set) Fill(name, text string, from config.Origin) {
	if !s.Has(name) {
		s.inputs[name] = config.Input{Text: text, Origin: from}
	}
}

// Default is Fill for a value that no setting is the origin of.
func (s *Set) Default(name, text string) { s.Fill(name, text, config.Origin{}) }

// Ignore removes a property, if it is set, and records why.
func (s *Set) Ignore(name, why string) {
	s.mark(s.inputs[name].Origin, config.Ignored, why)
	delete(s.inputs, name)
}

// Reject removes a property and records an error about it. The error does not quote the value.
func (s *Set) Reject(name, why, hint string) {
	s.Fail(&config.Error{Place: s.inputs[name].Origin.Place, Name: name, Why: why, Hint: hint})
	delete(s.inputs, name)
}

// Fail records an error.
func (s *Set) Fail(e *config.Error) { s.errs = append(s.errs, e) }

// Note records the outcome of a setting, unless its origin has a note already.
func (s *Set) Note(n config.Note) {
	if _, ok := s.noteAt[n.Origin]; !ok {
		s.noteAt[n.Origin] = len(s.notes)
		s.notes = append(s.notes, n)
	}
}

func (s *Set) mark(o config.Origin, outcome config.Outcome, detail string) {
	if i, ok := s.noteAt[o]; ok {
		s.notes[i].Outcome, s.notes[i].Detail = outcome, detail
	}
}

// hideName replaces the name in a setting's note with its place.
func (s *Set) hideName(o config.Origin) {
	if i, ok := s.noteAt[o]; ok {
		s.notes[i].Name = o.Place
	}
}

// isOwn reports whether a value comes from YAML, a CHRONIK_* variable or a flag.
func (s *Set) isOwn(in config.Input) bool {
	_, foreign := s.noteAt[in.Origin]
	return !foreign && in.Origin.Kind != config.FromDefault
}

// outranked reports whether the current value of a property takes precedence over in.
func (s *Set) outranked(name string, in config.Input) bool {
	current := s.inputs[name]
	return current.Origin.Kind > in.Origin.Kind || current.Origin.Kind == in.Origin.Kind && s.isOwn(current)
}

// take removes a property that the caller translates.
func (s *Set) take(name string) (config.Input, bool) {
	in, ok := s.inputs[name]
	if in.Missing != nil {
		s.Reject(name, in.Missing.Error(), "")
		return config.Input{}, false
	}
	s.mark(in.Origin, config.Translated, "")
	delete(s.inputs, name)
	return in, ok
}

func (s *Set) rename(from, to string) {
	if in, ok := s.take(from); ok {
		s.Put(to, in)
	}
}

// replace changes the value of a property. An empty text removes it.
func (s *Set) replace(name, text string) {
	if text == s.Text(name) {
		return
	}
	if in, _ := s.take(name); text != "" {
		s.Fill(name, text, in.Origin)
	}
}

func (s *Set) names() []string { return slices.Sorted(maps.Keys(s.inputs)) }

func (s *Set) hasRole(role string) bool {
	roles := config.Items(strings.ToLower(s.Text("process.roles")))
	return len(roles) == 0 || slices.Contains(roles, role)
}
