package kafkaconf

import (
	"fmt"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"github.com/chronik-stream/chronik/internal/config"
)

// A mount replaces one of Strimzi's config providers, which call the Kubernetes API, with mounted volumes. The reference
// ${alias:namespace/name:key} stands for the file dir/namespace/name/key.
type mount struct {
	kind string
	dir  string
}

// kubernetesProviders has the default for each class. Strimzi allows additional volumes only under /mnt.
var kubernetesProviders = map[string]mount{
	"io.strimzi.kafka.KubernetesSecretConfigProvider":    {"Secret", "/mnt/secrets"},
	"io.strimzi.kafka.KubernetesConfigMapConfigProvider": {"ConfigMap", "/mnt/configmaps"},
}

func isKubernetesProvider(class string) bool {
	_, ok := kubernetesProviders[class]
	return ok
}

// declareMounts records the Kubernetes providers among settings, with the directories that their parameters select.
func (s *Set) declareMounts(settings []config.Foreign) {
	for _, f := range settings {
		if alias, ok := providerName(f.Name); ok && isKubernetesProvider(f.Text) {
			s.mounts[alias] = kubernetesProviders[f.Text]
		}
	}
	for alias, m := range s.mounts {
		for _, f := range settings {
			if f.Name == mountPath(alias) {
				s.mounts[alias] = mount{m.kind, f.Text}
			}
		}
	}
}

func mountPath(alias string) string { return "config.providers." + alias + ".param.mount.path" }

// translateMounts records that the parameters of declareMounts apply.
func (s *Set) translateMounts() {
	for alias, m := range s.mounts {
		if name := mountPath(alias); s.Has(name) {
			s.mark(s.inputs[name].Origin, config.Translated, fmt.Sprintf("each %s is read from this directory", m.kind))
			delete(s.inputs, name)
		}
	}
}

var objectReference = regexp.MustCompile(`\$\{([^:{}]+):([^:{}]+):([^:{}]+)\}`)

// readMounts replaces the references to Kubernetes objects in a value.
func (s *Set) readMounts(text string) (string, error) {
	var failed error
	text = objectReference.ReplaceAllStringFunc(text, func(reference string) string {
		parts := objectReference.FindStringSubmatch(reference)
		alias, object, key := parts[1], parts[2], parts[3]
		m, declared := s.mounts[alias]
		if !declared {
			return reference
		}
		dir := filepath.Join(m.dir, object)
		value, err := s.readKeys(dir, key)
		if err != nil {
			failed = fmt.Errorf("%w; Chronik does not call the Kubernetes API, so mount the %s %s at %s", err, m.kind, object, dir)
		}
		return value
	})
	return text, failed
}

// readKeys joins the values of the keys that match a pattern, such as *.crt.
func (s *Set) readKeys(dir, pattern string) (string, error) {
	var keys []string
	entries, _ := s.host.FS.ReadDir(dir) // without a match, reading the pattern as a name reports the reason
	for _, entry := range entries {
		matches, _ := filepath.Match(pattern, entry.Name)
		if matches && !strings.HasPrefix(entry.Name, "..") { // the kubelet's own entries start with two dots
			keys = append(keys, entry.Name)
		}
	}
	if len(keys) == 0 {
		keys = []string{pattern}
	}
	slices.Sort(keys)
	var values []string
	for _, key := range keys {
		value, err := config.ReadValue(s.host.FS, filepath.Join(dir, key))
		if err != nil {
			return "", err
		}
		values = append(values, value)
	}
	return strings.Join(values, "\n"), nil
}
