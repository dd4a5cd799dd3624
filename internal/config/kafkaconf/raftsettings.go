package kafkaconf

import (
	"path/filepath"
	"slices"
	"strings"

	"github.com/chronik-stream/chronik/internal/config"
)

// RaftTLSSettings returns the lines that give the Raft port mutual TLS with two stores. They are variables if the protocol
// map, or else the name of the controller listener, comes from one. Otherwise they are properties that replace earlier lines of
// the file. Kafka can still use the result.
func (s *Salvaged) RaftTLSSettings(keyStore, trustStore string) []string {
	mappings, _ := s.written(protocolMap)
	items := slices.DeleteFunc(config.Items(mappings), func(item string) bool {
		name, _, _ := config.ParseMapping(item)
		return name == config.RaftListener
	})
	if len(items) == 0 {
		items = s.defaultMappings()
	}
	settings := [][2]string{
		{protocolMap, strings.Join(append(items, config.RaftListener+":SSL"), ",")},
		{Scoped(config.RaftListener, "ssl.keystore.location"), filepath.ToSlash(keyStore)},
		{Scoped(config.RaftListener, "ssl.truststore.location"), filepath.ToSlash(trustStore)},
		{Scoped(config.RaftListener, "ssl.endpoint.identification.algorithm"), "https"},
	}
	if s.hasRSASuites() {
		settings = append(settings, [2]string{Scoped(config.RaftListener, "ssl.cipher.suites"), ecdsaSuites})
	}
	var lines []string
	prefix, asVariables := s.variablePrefix()
	for _, setting := range settings {
		name, value := setting[0], setting[1]
		if asVariables {
			name = prefix + variableSuffix(name)
		}
		lines = append(lines, name+"="+value)
	}
	return lines
}

// variablePrefix returns the prefix of the variables that configure the listeners, and false if a file configures them. A
// dedicated controller often has no protocol map, and its container may have no file to which properties could be added.
func (s *Salvaged) variablePrefix() (string, bool) {
	for _, name := range []string{protocolMap, controllerListeners, listeners} {
		_, origin := s.written(name)
		if origin.Kind != config.FromDefault {
			return strings.TrimSuffix(origin.Place, variableSuffix(name)), origin.Kind == config.FromEnvironment
		}
	}
	return "", false
}

// HasRaftListener reports whether one of Kafka's listeners has the name of the Raft port. Kafka would then apply the lines of
// RaftTLSSettings to that listener.
func (s *Salvaged) HasRaftListener() bool {
	controllers, _ := s.written(controllerListeners)
	bound, _ := s.written(listeners)
	return slices.ContainsFunc(config.Items(strings.ToUpper(controllers+","+bound)), func(item string) bool {
		name, _, _ := strings.Cut(item, ":")
		return name == config.RaftListener
	})
}

// ecdsaSuites fit the keys that the built-in CA generates. Those of TLS 1.3 can only be enabled together.
const ecdsaSuites = "TLS_AES_128_GCM_SHA256,TLS_AES_256_GCM_SHA384,TLS_CHACHA20_POLY1305_SHA256,TLS_ECDHE_ECDSA_WITH_AES_256_GCM_SHA384"

// hasRSASuites reports whether the Raft port may inherit cipher suites that require an RSA key.
func (s *Salvaged) hasRSASuites() bool {
	for name, in := range s.inputs {
		if strings.HasSuffix(name, "ssl.cipher.suites") && strings.Contains(in.Text, "_RSA_") {
			return true
		}
	}
	return false
}

func variableSuffix(property string) string {
	return strings.ToUpper(strings.ReplaceAll(property, ".", "_"))
}

// defaultMappings returns the protocol map that Kafka uses if none is set.
func (s *Salvaged) defaultMappings() []string {
	items := []string{"PLAINTEXT:PLAINTEXT", "SSL:SSL", "SASL_PLAINTEXT:SASL_PLAINTEXT", "SASL_SSL:SASL_SSL"}
	controllers, _ := s.written(controllerListeners)
	for _, name := range config.Items(strings.ToUpper(controllers)) {
		if !slices.Contains(items, name+":"+name) {
			items = append(items, name+":PLAINTEXT")
		}
	}
	return items
}

// written returns the value that one of Kafka's properties had before the translation.
func (s *Salvaged) written(name string) (string, config.Origin) {
	i := slices.IndexFunc(s.notes, func(n config.Note) bool { return n.Name == name && n.Outcome != config.Overridden })
	if i < 0 {
		return s.own[name].Text, s.own[name].Origin
	}
	origin := s.notes[i].Origin
	for _, line := range s.file {
		if line.Origin == origin {
			return line.Text, origin
		}
	}
	text, _ := config.LookUp("${env:"+origin.Place+"}", s.environ)
	return config.Unquoted(text), origin
}
