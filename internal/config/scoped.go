package config

import (
	"cmp"
	"slices"
	"strings"
)

// listenerPrefix begins the name of a property for one listener: listener.name.<name>.<property>, the name in lower case. listenerEnv begins the
// variable of one.
const (
	listenerPrefix = "listener.name."
	listenerEnv    = envPrefix + "LISTENER_NAME_"
)

// reauth can be set for a listener and for a mechanism, although its name does not begin with sasl.
const reauth = "connections.max.reauth.ms"

// mechanisms are those of SASL, as the names of properties have them: <mechanism>.sasl.jaas.config.
var mechanisms = []string{"gssapi", "plain", "scram-sha-256", "scram-sha-512", "oauthbearer"}

// perListener reports whether a broker property can be set for a single listener.
func perListener(name string) bool {
	return strings.HasPrefix(name, "ssl.") || strings.HasPrefix(name, "sasl.") || name == reauth || name == "principal.builder.class" ||
		name == "max.connections" || name == "max.connection.creation.rate" || name == "num.network.threads"
}

// scoped returns the property that a name stands for if it is for one listener, one SASL mechanism, both, or one mirror; else nil.
func scoped(name string) *Property {
	if p := mirrorSourceProperty(name); p != nil {
		return p
	}
	listener, rest := "", name
	if len(name) > len(listenerPrefix) && strings.EqualFold(name[:len(listenerPrefix)], listenerPrefix) {
		l, property, ok := strings.Cut(name[len(listenerPrefix):], ".")
		if !ok || !listenerName.MatchString(l) {
			return nil
		}
		listener, rest = l, property
	}
	bare := rest
	if m, property, ok := strings.Cut(rest, "."); ok && slices.Contains(mechanisms, m) && (strings.HasPrefix(property, "sasl.") || property == reauth) {
		bare = property
	}
	p := table().named[bare]
	if p == nil || bare == name || !perListener(bare) {
		return nil
	}
	own := *p
	own.Name, own.Default, own.Unset, own.field, own.bare, own.listener = rest, "", true, nil, bare, strings.ToUpper(listener)
	if listener != "" {
		own.Name = listenerPrefix + strings.ToLower(listener) + "." + rest
	}
	return &own
}

// bareName returns the name of a property without a listener and a mechanism.
func (p *Property) bareName() string { return cmp.Or(p.bare, p.Name) }

// LacksListener reports whether a property has the prefix of a SASL mechanism, but not of a listener. Kafka ignores such a name.
func (p *Property) LacksListener() bool { return p.bare != "" && p.listener == "" }

// admissionProperties decide which clients a listener admits, and as which user.
var admissionProperties = []string{
	"sasl.enabled.mechanisms", KerberosRules, "ssl.client.auth", "ssl.enabled.protocols", "ssl.cipher.suites", "ssl.endpoint.identification.algorithm",
}

// DecidesAdmission reports whether a property decides which clients a listener admits, and Kafka reads it only at
// startup. Kafka then applies a dynamic value if the name has no listener and the broker's metadata snapshot contains it.
func (p *Property) DecidesAdmission() bool { return slices.Contains(admissionProperties, p.bareName()) }

// IsStaticInKafka reports whether a property affects access, and Kafka stores its dynamic value but never applies it. Of a
// single listener's properties, Kafka reconfigures only the key and trust stores.
func (p *Property) IsStaticInKafka() bool {
	if p.Name == "super.users" || p.Name == "allow.everyone.if.no.acl.found" {
		return true
	}
	return p.listener != "" && (p.DecidesAdmission() || isOfLogins(p.bareName()) || p.bareName() == "ssl.principal.mapping.rules")
}

// IgnoresDynamicValue reports whether a node stores the dynamic value of a SASL property, but never applies it.
func (p *Property) IgnoresDynamicValue() bool {
	return strings.HasPrefix(p.bareName(), "sasl.") && p.bareName() != "sasl.enabled.mechanisms"
}

// IsOfListenerTLS reports whether a property configures the TLS of a single listener.
func (p *Property) IsOfListenerTLS() bool {
	return p.listener != "" && strings.HasPrefix(p.bareName(), "ssl.")
}

// WouldChange reports whether text differs from the value that a property has or inherits. It is false for the property
// of a listener that the node does not have.
func (c *Config) WouldChange(p *Property, text string) bool {
	if p.listener != "" && !c.hasListener(p.listener) {
		return false
	}
	v, isSet := c.Lookup(p.Name)
	if !isSet {
		v, _ = c.Lookup(p.bareName())
	}
	return !slices.Equal(Items(p.spelled(v.Text)), Items(p.spelled(strings.TrimSpace(text))))
}

// ForListener returns the value of a property for a listener: that of listener.name.<name>.<property> if it is set, else the property's own.
func (c *Config) ForListener(listener, property string) Value {
	if v, ok := c.Lookup(listenerPrefix + strings.ToLower(listener) + "." + property); ok {
		return v
	}
	v, _ := c.Lookup(property)
	return v
}

// listenerVariables takes over the variables for single listeners. A variable has an underscore for each dot, and names have underscores too,
// so it is compared with the names of the listeners that there are.
func (l *loader) listenerVariables() {
	names := []string{protocols[Plaintext]}
	if r, ok := l.found["listeners"]; ok {
		names = nil
		for _, item := range splitList(r.Text) {
			if a, err := parseListener(item); err == nil {
				names = append(names, a.name)
			}
		}
	}
	hint := "the listeners are " + strings.Join(names, ", ")
	names = slices.Concat(ownPorts, names, []string{RegistryListener})
	for _, variable := range l.ofListeners {
		p := scopedVariable(variable.Flag, names)
		if variable.Value == "" && (p == nil || !p.emptyDisables) {
			continue // unset, like other empty variables
		}
		if of, ok := strings.CutSuffix(variable.Flag, fileSuffix); ok && p == nil {
			if p = scopedVariable(of, names); p != nil {
				l.fromFile(p, variable.Flag, variable.Value)
				continue
			}
		}
		if p == nil {
			e := unknown("property", variable.Flag, nil, hint)
			e.Hint = cmp.Or(underscoreHint(variable.Flag), e.Hint)
			l.fail(e, "")
			continue
		}
		l.set(p.Name, variable.Value, Origin{FromEnvironment, variable.Flag})
	}
}

// mechanismVariable returns the property for a SASL mechanism that a variable stands for, nil if there is none: CHRONIK_PLAIN_SASL_JAAS_CONFIG.
func mechanismVariable(variable string) *Property {
	for _, mechanism := range mechanisms {
		rest, ok := strings.CutPrefix(variable, envPrefix+strings.ToUpper(strings.ReplaceAll(mechanism, "-", "_"))+"_")
		if p := table().env[envPrefix+rest]; ok && p != nil {
			return scoped(mechanism + "." + p.Name)
		}
	}
	return nil
}

// scopedVariable returns the property of one of the listeners that a variable stands for, nil if there is none.
func scopedVariable(variable string, listeners []string) *Property {
	for _, name := range listeners {
		for _, p := range table().broker {
			if !perListener(p.Name) {
				continue
			}
			for _, mechanism := range append([]string{""}, mechanisms...) {
				if mechanism != "" {
					mechanism += "."
				}
				if s := scoped(listenerPrefix + name + "." + mechanism + p.Name); s != nil && s.EnvName() == variable {
					return s
				}
			}
		}
	}
	return nil
}
