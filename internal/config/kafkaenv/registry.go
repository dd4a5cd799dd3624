package kafkaenv

import (
	"maps"
	"net/netip"
	"regexp"
	"slices"
	"strings"

	"github.com/chronik-stream/chronik/internal/config"
)

// The variables of confluentinc/cp-schema-registry configure the built-in registry, so that the broker can replace that
// container. Without a listener they have no effect, because a shared environment may be meant for an external registry.

const (
	registryPrefix    = "SCHEMA_REGISTRY_"
	registryListeners = registryPrefix + "LISTENERS"
)

// registryProperties has the property for each variable, without its prefix. Later rows win, as in Confluent.
var registryProperties = []struct{ variable, property string }{
	{"SCHEMA_COMPATIBILITY_LEVEL", "registry.compatibility.level"},
	{"AVRO_COMPATIBILITY_LEVEL", "registry.compatibility.level"},
	{"KAFKASTORE_TOPIC", "registry.external.topic"},
	{"ACCESS_CONTROL_ALLOW_ORIGIN", "registry.access.control.allow.origin"},
	{"ACCESS_CONTROL_ALLOW_METHODS", "registry.access.control.allow.methods"},
	{"ACCESS_CONTROL_ALLOW_HEADERS", "registry.access.control.allow.headers"},
	{"ACCESS_CONTROL_EXPOSE_HEADERS", "registry.access.control.expose.headers"},
}

var (
	// registryAddress matches the variables with which applications and Kubernetes locate a registry.
	registryAddress = regexp.MustCompile(`^SCHEMA_REGISTRY_(URLS?|HOST|(\w*_)?SERVICE_(HOST|PORT\w*)|(\w*_)?PORT(_\d+_\w+)?)$`)

	// registryPlumbing matches the variables that only a separate Java process needs.
	registryPlumbing = regexp.MustCompile(`^SCHEMA_REGISTRY_((KAFKASTORE|KAFKAGROUP|LOG4J|JMX|CUB|INTER_INSTANCE|SCHEMA_CACHE)_\w+|` +
		`(\w+_)?OPTS|HOST_NAME|DEBUG|(LEADER|MASTER)_\w+|SCHEMA_REGISTRY_(GROUP_ID|INTER_INSTANCE_PROTOCOL))$`)

	// registrySecurity matches the variables that restrict who may use the registry, or one of its listeners.
	registrySecurity = regexp.MustCompile(`^SCHEMA_REGISTRY_((LISTENER_NAME_\w+_)?(SSL|AUTHENTICATION|CONFLUENT_SCHEMA_REGISTRY|OAUTHBEARER)_\w+|` +
		`(SCHEMA_REGISTRY_)?RESOURCE_EXTENSION_CLASS(ES)?|REST_SERVLET_INITIALIZOR_CLASSES)$`)

	listenerHost = regexp.MustCompile(`://([^:/\[\],]+|\[[^\],]+\]):`)
)

// registryVariables returns the variables of the registry's image.
func registryVariables(environ []string) map[string]string {
	values := map[string]string{}
	for _, entry := range environ {
		name, value, _ := strings.Cut(entry, "=")
		value = config.Unquoted(strings.TrimSpace(value))
		if strings.HasPrefix(name, registryPrefix) && !registryAddress.MatchString(name) && value != "" {
			values[name] = value
		}
	}
	return values
}

// configuresRegistry reports whether only a registry has a variable. Its clients use the same prefix.
func configuresRegistry(name string) bool {
	return name == registryListeners || strings.HasPrefix(name, registryPrefix+"KAFKASTORE_")
}

// readRegistry translates or reports the variables of the registry's image.
func (r *reader) readRegistry(environ []string) {
	values := registryVariables(environ)
	names := slices.Sorted(maps.Keys(values))
	translate := func(variable, property, value string) {
		r.Note(config.Note{Name: variable, Origin: origin(variable), Outcome: config.Translated})
		r.Put(property, config.Input{Text: value, Origin: origin(variable)})
	}
	ignore := func(variable, why string, caution bool) {
		r.Note(config.Note{Name: variable, Origin: origin(variable), Outcome: config.Ignored, Detail: why, Caution: caution})
	}

	protects := func(variable string) bool {
		return registrySecurity.MatchString(variable) && !isTurnedOff(variable, values)
	}

	if listeners := values[registryListeners]; listeners != "" {
		if i := slices.IndexFunc(names, protects); i >= 0 {
			ignore(registryListeners, "The registry would start without the protection of "+names[i]+
				"; secure it with listener.name.registry.*, and set CHRONIK_REGISTRY_LISTENERS", !r.Has("registry.listeners"))
		} else {
			translate(registryListeners, "registry.listeners", bindable(listeners))
		}
	}
	serves := r.Text("registry.listeners") != ""
	for _, row := range registryProperties {
		if variable := registryPrefix + row.variable; serves && values[variable] != "" {
			translate(variable, row.property, values[variable])
		}
	}
	for _, variable := range names { // those without a note yet
		switch {
		case !serves && strings.HasPrefix(variable, registryPrefix+"KAFKASTORE_"): // only the registry's container has these
			ignore(variable, "This node serves no schema registry; to enable it, set CHRONIK_REGISTRY_LISTENERS=http://:8081", false)
		case !serves:
		case registryPlumbing.MatchString(variable):
			ignore(variable, "The built-in registry runs in the broker, and does not need it", false)
		case registrySecurity.MatchString(variable):
			ignore(variable, "The registry uses the broker's TLS, users and ACLs, which listener.name.registry.* overrides", protects(variable))
		default:
			ignore(variable, "The built-in registry has no such startup setting; see the registry.* properties and 'schema config'", true)
		}
	}
}

// isTurnedOff reports whether a variable belongs to an authentication that the environment disables.
func isTurnedOff(variable string, values map[string]string) bool {
	if strings.HasSuffix(variable, "_SSL_CLIENT_AUTH") || strings.HasSuffix(variable, "_SSL_CLIENT_AUTHENTICATION") {
		return strings.EqualFold(values[variable], "false") || strings.EqualFold(values[variable], "none")
	}
	scope, _, found := strings.Cut(variable, "_AUTHENTICATION_")
	return found && strings.EqualFold(values[scope+"_AUTHENTICATION_METHOD"], "none")
}

// bindable returns the listeners of the former container as the broker can bind them. A listener on all interfaces replaces
// the others with its scheme and port.
func bindable(listeners string) string {
	all := strings.Split(listenerHost.ReplaceAllStringFunc(listeners, withoutContainerName), ",")
	for i, listener := range all {
		all[i] = strings.TrimSuffix(strings.TrimSpace(listener), "/")
	}
	var kept []string
	for _, listener := range all {
		if wide := listenerHost.ReplaceAllString(listener, "://:"); slices.Contains(all, wide) {
			listener = wide
		}
		if !slices.Contains(kept, listener) {
			kept = append(kept, listener)
		}
	}
	return strings.Join(kept, ",")
}

// withoutContainerName replaces the name of the former container in "://host:" with all interfaces.
func withoutContainerName(match string) string {
	host := match[len("://") : len(match)-1]
	if _, err := netip.ParseAddr(host); err == nil || host == "localhost" || strings.HasPrefix(host, "[") {
		return match
	}
	return "://:"
}
