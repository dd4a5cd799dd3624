package kafkaconf

import (
	"errors"
	"maps"
	"regexp"
	"slices"

	"github.com/chronik-stream/chronik/internal/config"
)

// Salvaged is what can be used of a configuration that may have errors. It serves to inspect a node, never to start one.
type Salvaged struct {
	// Config lacks the invalid properties. It is nil if the errors leave the node's ID, directories or quorum unknown.
	Config *config.Config
	// Errors includes those that config.Load would report only after the first ones are corrected.
	Errors config.Errors
	// Faithful means that Config has the listeners and the security that the operator configured.
	Faithful bool

	own     config.Inputs // from Chronik's sources, before the translation
	inputs  config.Inputs // after the translation
	notes   []config.Note
	file    []config.Foreign
	environ []string
}

var (
	// identity matches the properties that say which node this is, and where its data and its quorum are.
	identity = patterns(`node.id broker.id cluster.id data.dir log.dir log.dirs metadata.log.dir kafka.metadata.dir
		process.roles peers join raft.addr raft.advertised.host raft.advertised.port`)
	// structural matches the properties whose absence causes errors in others.
	structural = regexp.MustCompile(`listener|ssl\.|sasl\.|security|authorizer|super\.users`)
	// assignment matches a property and its value in the text of an error.
	assignment = regexp.MustCompile(`([a-z]+(?:\.[a-z]+)+)=`)
)

// Salvage loads a configuration, and omits properties until the rest is valid.
func Salvage(src config.Sources) *Salvaged {
	s := &Salvaged{Faithful: true, environ: src.Environ}
	translate := src.Translator
	src.Translator = func(inputs config.Inputs, file []config.Foreign) (_ []config.Note, errs config.Errors) {
		s.own, s.inputs, s.file = maps.Clone(inputs), inputs, file
		s.notes, errs = translate(inputs, file)
		return s.notes, errs
	}
	s.Config, s.Errors = loadWithErrors(src)
	if s.Config != nil || s.inputs["data.dir"].Text == "" || slices.ContainsFunc(propertiesOf(s.Errors), identity.MatchString) {
		return s
	}
	for _, name := range propertiesOf(s.Errors) {
		_, remains := s.inputs[name]
		_, isProvider := providerName(name)
		if isProvider || !remains && config.Lookup(name) != nil && structural.MatchString(name) {
			s.Faithful = false // the translation has rejected it
		}
	}
	s.reload(config.Sources{Mode: src.Mode, MemoryGranted: src.MemoryGranted})
	return s
}

// reload loads the translated inputs, and omits the properties with errors after each attempt.
func (s *Salvaged) reload(src config.Sources) {
	kept := maps.Clone(s.inputs)
	src.Translator = func(inputs config.Inputs, _ []config.Foreign) ([]config.Note, config.Errors) {
		maps.Copy(inputs, kept)
		return s.notes, nil
	}
	for size := -1; len(kept) != size; {
		size = len(kept)
		var errs config.Errors
		s.Config, errs = loadWithErrors(src)
		if s.Config != nil {
			return
		}
		if s.Faithful {
			s.record(errs)
		}
		for _, name := range propertiesOf(errs) {
			s.Faithful = s.Faithful && !structural.MatchString(name)
			if !identity.MatchString(name) {
				delete(kept, name)
			}
		}
		for _, name := range conflictingProperties(errs) {
			delete(kept, name)
		}
	}
	// The remaining errors name properties that are not set, so any of the others may cause them.
	maps.DeleteFunc(kept, func(name string, _ config.Input) bool { return !identity.MatchString(name) })
	kept["kafka.port"] = config.Input{Text: "0"} // the default may be the Raft port
	s.Config, _ = loadWithErrors(src)
	s.Faithful = false
}

// record adds the errors that are new.
func (s *Salvaged) record(errs config.Errors) {
	for _, err := range errs {
		if !slices.ContainsFunc(s.Errors, func(known error) bool { return known.Error() == err.Error() }) {
			s.Errors = append(s.Errors, err)
		}
	}
}

func loadWithErrors(src config.Sources) (*config.Config, config.Errors) {
	cfg, err := config.Load(src)
	errs, _ := errors.AsType[config.Errors](err) // Load returns no other type
	return cfg, errs
}

// propertiesOf returns the names that errors are about.
func propertiesOf(errs config.Errors) (names []string) {
	for _, err := range errs {
		if e, ok := errors.AsType[*config.Error](err); ok {
			names = append(names, e.Name)
		}
	}
	return names
}

// conflictingProperties returns the other properties that errors cite, except those of the identity, the listeners and the
// security. A conflict with a default remains until the cited property is omitted.
func conflictingProperties(errs config.Errors) (names []string) {
	for _, err := range errs {
		e, ok := errors.AsType[*config.Error](err)
		if !ok {
			continue
		}
		for _, match := range assignment.FindAllStringSubmatch(e.Why, -1) {
			if name := match[1]; !identity.MatchString(name) && !structural.MatchString(name) {
				names = append(names, name)
			}
		}
	}
	return names
}
