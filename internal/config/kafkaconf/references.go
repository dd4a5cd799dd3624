package kafkaconf

import (
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"github.com/chronik-stream/chronik/internal/platform/text"
	"github.com/chronik-stream/chronik/internal/platform/vfs"
)

// This file resolves references a second time, strictly as Kafka does, so that the two results can be compared.

const (
	providerList = "config.providers"
	maxFileSize  = 1 << 20
)

// resolution is a value before and after the node has resolved its references.
type resolution struct{ written, resolved string }

// referenceDifference returns why Kafka may resolve the references in a value differently, if it may.
func (s *Set) referenceDifference(property string, value resolution) (d Difference) {
	if value.written == value.resolved { // it has no references, or package config reports a missing one
		return d
	}
	reference := regexp.MustCompile(`\$\{([^}]*?):(?:([^}]*?):)?([^}]*?)\}`)
	inKafka := reference.ReplaceAllStringFunc(value.written, func(found string) string {
		parts := reference.FindStringSubmatch(found)
		provider, path, key := parts[1], parts[2], parts[3]
		provided, exists := s.provided(provider, path, key)
		switch {
		case !s.kafkaUses(provider) || !s.allowsPath(provider, path):
			d = unresolved
		case s.providers[provider] == "env" && !text.IsASCII(provided):
			d = byLocale
		case !exists:
			return found
		}
		return provided
	})
	items := func(value string) []string { return kafkaItems(property, strings.ReplaceAll(value, "\r\n", "\n")) }
	// Kafka skips the text between certificates.
	if d.Why == "" && !strings.HasSuffix(property, trustedCertificates) && !slices.Equal(items(inKafka), items(value.resolved)) {
		return otherValue
	}
	return d
}

// kafkaUses reports whether Kafka is certain to load a provider, and to apply it to every name. Kafka keeps other
// references as text.
func (s *Set) kafkaUses(provider string) bool {
	prefix := providerList + "." + provider
	class, pattern := prefix+".class", prefix+".param.allowlist.pattern"
	isListed := slices.Contains(strings.Split(s.Text(providerList), ","), provider) // Kafka does not trim these names
	allowsAll := !s.Has(pattern) || s.Text(pattern) == ".*"
	return isListed && s.Has(class) && allowsAll && !slices.ContainsFunc([]string{providerList, class, pattern}, s.isReadLeniently)
}

// allowsPath reports whether a provider is certain to read a path. Only some versions of Kafka follow links for this check.
func (s *Set) allowsPath(provider, path string) bool {
	property := providerList + "." + provider + ".param.allowed.paths"
	if !s.Has(property) {
		return true
	}
	target, err := filepath.EvalSymlinks(path)
	if err != nil || s.isReadLeniently(property) {
		return false
	}
	return slices.ContainsFunc(strings.Split(s.Text(property), ","), func(allowed string) bool {
		allowedTarget, err := filepath.EvalSymlinks(allowed)
		return err == nil && filepath.IsAbs(allowed) && isWithin(allowed, path) && isWithin(allowedTarget, target)
	})
}

func isWithin(dir, path string) bool {
	relative, err := filepath.Rel(dir, path)
	return err == nil && filepath.IsLocal(relative)
}

// isReadLeniently reports whether Kafka may have another value of a property than the node.
func (s *Set) isReadLeniently(property string) bool {
	in := s.inputs[property]
	_, differs := s.lenient.differences[in.Origin]
	_, isEmpty := s.lenient.empty[property]
	reference := s.lenient.references[in.Origin] // Kafka resolves none in the settings of providers
	return differs || isEmpty || in.Unicode || reference.written != reference.resolved
}

// provided returns what Kafka's provider has for a reference.
func (s *Set) provided(provider, path, key string) (value string, exists bool) {
	m, isMount := s.mounts[provider]
	switch kind := s.providers[provider]; {
	case isMount || kind == "directory":
		return s.verbatim(filepath.Join(m.dir, path, key))
	case kind == "env":
		return s.variable(key), true // package config reports a missing variable
	}
	content, _ := s.verbatim(path)      // an unreadable file provides nothing,
	list, _ := text.Properties(content) // and neither does a malformed one
	for _, p := range slices.Backward(list) {
		if p.Name == key {
			return p.Value + p.Padding, true
		}
	}
	return "", false
}

// verbatim returns a file with the characters that config.ReadValue drops or converts.
func (s *Set) verbatim(path string) (content string, isReadable bool) {
	data, err := vfs.ReadNamed(s.host.FS, path, maxFileSize)
	return string(data), err == nil
}

// variable returns the value of an environment variable, or "".
func (s *Set) variable(name string) string {
	for _, entry := range s.host.Environ {
		if value, found := strings.CutPrefix(entry, name+"="); found {
			return value
		}
	}
	return ""
}
