package kafkaconf

import (
	"cmp"
	"slices"
	"strings"

	"github.com/chronik-stream/chronik/internal/config"
)

const (
	listeners           = "listeners"
	advertisedListeners = "advertised.listeners"
	protocolMap         = "listener.security.protocol.map"
	listenerPrefix      = "listener.name."
)

// Scoped returns the name of a property for one listener.
func Scoped(listener, property string) string {
	return listenerPrefix + strings.ToLower(listener) + "." + property
}

// ForListener returns the value of a property for one listener, otherwise its general value.
func (s *Set) ForListener(listener, property string) (config.Input, bool) {
	in, ok := s.inputs[Scoped(listener, property)]
	if !ok {
		in, ok = s.inputs[property]
	}
	return in, ok
}

// effective is ForListener with the CHRONIK_LISTENER_ variables.
func (s *Set) effective(listener, property string) (config.Input, bool) {
	in, ok := s.prefixed(listener, property)
	if !ok {
		in, ok = s.inputs[property]
	}
	return in, ok
}

// prefixed returns the value that is set for just one listener. It includes the CHRONIK_LISTENER_ variables, which
// package config applies and validates only after the translation.
func (s *Set) prefixed(listener, property string) (config.Input, bool) {
	name := Scoped(listener, property)
	if p := config.Lookup(name); p != nil {
		in := config.Input{Origin: config.Origin{Kind: config.FromEnvironment, Place: p.EnvName()}}
		in.Text, in.Missing = config.LookUp(config.Unquoted(s.variable(p.EnvName())), s.host.Environ)
		if path := config.Unquoted(s.variable(p.EnvName() + "_FILE")); path != "" {
			in.Text, in.Missing = config.ReadValue(s.host.FS, path)
		}
		if in.Text != "" && !s.outranked(name, in) {
			return in, true
		}
	}
	in, ok := s.inputs[name]
	return in, ok
}

// Listeners returns the valid items of listeners or advertised.listeners, with their protocols.
func (s *Set) Listeners(property string) []config.Listener {
	var list []config.Listener
	for _, item := range config.Items(s.Text(property)) {
		if l, err := config.ParseListener(item); err == nil {
			l.Protocol = s.protocol(l.Name)
			list = append(list, l)
		}
	}
	return list
}

// SASLListeners returns the names of the client listeners that use SASL.
func (s *Set) SASLListeners() []string {
	var names []string
	for _, l := range s.Listeners(listeners) {
		if l.Protocol.SASL() && !slices.Contains(s.controllerNames(), l.Name) {
			names = append(names, l.Name)
		}
	}
	return names
}

const registryListeners = "registry.listeners"

// UsesTLS reports whether any listener, including the controllers', uses TLS.
func (s *Set) UsesTLS() bool {
	names := append(s.controllerNames(), config.RaftListener, config.AdminListener)
	for _, l := range s.Listeners(listeners) {
		names = append(names, l.Name)
	}
	return slices.ContainsFunc(names, func(name string) bool { return s.protocol(name).TLS() }) ||
		strings.Contains(strings.ToLower(s.Text(registryListeners)), "https:")
}

// InterBroker returns the name of the listener that Kafka would replicate through.
func (s *Set) InterBroker() string {
	return strings.ToUpper(cmp.Or(s.Text("inter.broker.listener.name"), s.Text("security.inter.broker.protocol"), "PLAINTEXT"))
}

func (s *Set) controllerNames() []string {
	return config.Items(strings.ToUpper(s.Text(controllerListeners)))
}

func (s *Set) listener(property, name string) (config.Listener, bool) {
	for _, l := range s.Listeners(property) {
		if l.Name == name {
			return l, true
		}
	}
	return config.Listener{}, false
}

func (s *Set) protocol(listener string) config.Protocol {
	p, _ := config.ProtocolOf(s.Text(protocolMap), listener)
	return p
}

func (s *Set) mapProtocol(listener string, p config.Protocol) {
	s.replace(protocolMap, strings.Join(append(config.Items(s.Text(protocolMap)), listener+":"+p.String()), ","))
}

// checkListeners reports whether the listener properties are well-formed. If not, they must stay as they are, so that
// package config reports the mistake.
func (s *Set) checkListeners() bool {
	valid := func(property string) bool { return len(s.Listeners(property)) == len(config.Items(s.Text(property))) }
	return valid(listeners) && valid(advertisedListeners) && !slices.ContainsFunc(config.Items(s.Text(protocolMap)), func(item string) bool {
		_, _, err := config.ParseMapping(item)
		return err != nil
	})
}

// removeItems removes the items of a list that start with the name of a matching listener.
func (s *Set) removeItems(property string, matches func(listener string) bool) {
	items := config.Items(s.Text(property))
	kept := slices.DeleteFunc(slices.Clone(items), func(item string) bool {
		name, _, _ := strings.Cut(item, ":")
		return matches(strings.ToUpper(strings.TrimSpace(name)))
	})
	if len(kept) < len(items) {
		s.replace(property, strings.Join(kept, ","))
	}
}

// dropAbsentListeners removes the settings for listeners that this node does not have. Kafka ignores them, so its nodes
// often share them.
func (s *Set) dropAbsentListeners() {
	absent := func(name string) bool {
		_, present := s.listener(listeners, name)
		implicit := name == "PLAINTEXT" && !s.Has(listeners) || name == config.RegistryListener && s.Has(registryListeners)
		return !present && !implicit && name != config.RaftListener && name != config.AdminListener
	}
	for _, name := range s.names() {
		rest, scoped := strings.CutPrefix(name, listenerPrefix)
		listener, property, _ := strings.Cut(rest, ".")
		listener = strings.ToUpper(listener)
		_, declared := config.ProtocolOf(s.Text(protocolMap), listener)
		misspelled := !declared && strings.HasSuffix(property, "ssl.client.auth") && !s.fromKafka() // another listener may lack mutual TLS
		if scoped && absent(listener) && !misspelled && !s.isOwn(s.inputs[name]) {
			s.Ignore(name, "This node has no such client listener")
		}
	}
	if !s.isOwn(s.inputs[protocolMap]) {
		s.removeItems(protocolMap, absent)
	}
}
