package config

import (
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"
)

// RegistryListener is the name of all registry.listeners in listener.name.<name>.*. It is reserved only on a node that
// has some, because earlier releases allow a Kafka listener of that name.
const RegistryListener = "REGISTRY"

// RegistryListeners returns the addresses of the schema registry. Their protocol is SSL for HTTPS.
func (c *Config) RegistryListeners() (list []Listener) {
	for _, item := range c.RegistryListenerList {
		a, _ := parseListener(strings.TrimSuffix(item, "/"))
		l := Listener{Name: RegistryListener, Host: a.host, Port: a.port}
		if a.name == "HTTPS" {
			l.Protocol = SSL
		}
		list = append(list, l)
	}
	return list
}

// RegistryTLS reports whether the schema registry has an HTTPS address.
func (c *Config) RegistryTLS() bool {
	return slices.ContainsFunc(c.RegistryListeners(), func(l Listener) bool { return l.Protocol.TLS() })
}

// RegistryAuthenticates reports whether the schema registry requires credentials. It does if the node has an authorizer,
// authenticates any Kafka client, or has a way to authenticate that is set for the registry alone.
func (c *Config) RegistryAuthenticates() bool {
	authenticates := func(l Listener) bool {
		clientAuth := c.ForListener(l.Name, "ssl.client.auth").Text
		return l.Protocol.SASL() || l.Protocol.TLS() && clientAuth != "" && !strings.EqualFold(clientAuth, "none")
	}
	return c.Authorizer != "" || slices.ContainsFunc(slices.Concat(c.listeners, c.RegistryListeners()), authenticates) ||
		slices.ContainsFunc(c.values, func(v Value) bool {
			return v.Property.listener == RegistryListener && isOfLogins(v.Property.bareName())
		})
}

func checkRegistryListener(item string) error {
	a, err := parseListener(strings.TrimSuffix(item, "/"))
	if err != nil || a.name != "HTTP" && a.name != "HTTPS" {
		return fmt.Errorf("invalid address %q; use http://host:port or https://host:port, as in http://127.0.0.1:8081", item)
	}
	return nil
}

var compatibilityLevels = []string{"NONE", "BACKWARD", "BACKWARD_TRANSITIVE", "FORWARD", "FORWARD_TRANSITIVE", "FULL", "FULL_TRANSITIVE"}

// checkCompatibilityLevel accepts any case, because Confluent documents its setting in lowercase.
func checkCompatibilityLevel(level string) error {
	if !slices.Contains(compatibilityLevels, strings.ToUpper(level)) {
		return errors.New("must be one of: " + strings.Join(compatibilityLevels, ", "))
	}
	return nil
}

var topicNameOrEmpty = regexp.MustCompile(`^[\w.-]*$`)

// checkExternalTopic rejects a value that no topic can have, because it would silently disable the protection of the IDs.
func checkExternalTopic(name string) error {
	if !topicNameOrEmpty.MatchString(name) {
		return fmt.Errorf("invalid topic name %q; set one name of letters, digits, '.', '_' and '-'", name)
	}
	return nil
}

func checkOrigin(item string) error {
	_, host, _ := strings.Cut(item, "://")
	if item != "*" && (host == "" || strings.Contains(host, "/") || strings.Count(item, "*") > 1 || strings.ContainsAny(item, `?|(\`)) {
		return fmt.Errorf("invalid origin %q; use *, or a scheme and a host without a path or a regular expression, as in https://ui.example.com:8000", item)
	}
	return nil
}

func (c *Config) checkRegistry() *Error {
	const property = "registry.listeners"
	listeners := c.RegistryListeners()
	switch {
	case len(listeners) == 0:
		return nil
	case slices.ContainsFunc(c.listeners, func(l Listener) bool { return l.Name == RegistryListener }):
		return &Error{Name: property, Why: "the schema registry needs the listener name " + RegistryListener, Hint: "rename that listener in listeners"}
	case c.ForTokens(RegistryListener, "sasl.oauthbearer.jwks.endpoint.url").Text != "" && c.RegistryAuthenticates():
		return c.checkTokens(&listeners[0])
	}
	return nil
}

// usedByRegistry reports whether a property of TLS or authentication has an effect on the schema registry.
func (c *Config) usedByRegistry(p *Property) bool {
	if len(c.RegistryListenerList) == 0 || p.listener != "" && p.listener != RegistryListener {
		return false
	}
	if strings.HasPrefix(p.bareName(), "ssl.") {
		return c.RegistryTLS()
	}
	authenticates := strings.HasSuffix(p.Name, plainPasswords) || strings.HasPrefix(p.bareName(), "sasl.oauthbearer.") ||
		p.Name == "connection.failed.authentication.delay.ms"
	return authenticates && c.RegistryAuthenticates()
}

// SubjectStrategy is how a serializer derives the subject of a key or value.
type SubjectStrategy string

// The strategies, named as Confluent's classes.
const (
	TopicNameStrategy       SubjectStrategy = "TopicNameStrategy"       // <topic>-key, <topic>-value
	RecordNameStrategy      SubjectStrategy = "RecordNameStrategy"      // <record name>
	TopicRecordNameStrategy SubjectStrategy = "TopicRecordNameStrategy" // <topic>-<record name>
)

const strategyPackage = "io.confluent.kafka.serializers.subject."

// ParseSubjectStrategy returns the strategy of a valid confluent.*.subject.name.strategy.
func ParseSubjectStrategy(text string) SubjectStrategy {
	return SubjectStrategy(strings.TrimPrefix(text, strategyPackage))
}

func checkSubjectStrategy(text string) error {
	switch ParseSubjectStrategy(text) {
	case TopicNameStrategy, RecordNameStrategy, TopicRecordNameStrategy:
		return nil
	}
	return errors.New("must be TopicNameStrategy, RecordNameStrategy or TopicRecordNameStrategy")
}
