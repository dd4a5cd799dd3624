package config

import (
	"bytes"
	"fmt"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"github.com/chronik-stream/chronik/internal/platform/text"
	"github.com/chronik-stream/chronik/internal/platform/vfs"
)

// fileSuffix ends the name of a variable that names a file with the value: CHRONIK_SSL_KEYSTORE_PASSWORD_FILE.
const fileSuffix = "_FILE"

// reference matches a value that lies elsewhere, as Kafka's providers of configurations have it. Only the settings that a node is started with
// may have them: what clients send is never looked up.
//
//	${file:/etc/chronik/secrets.properties:password}    a property in a file
//	${directory:/run/secrets:password}                  a file in a directory
//	${env:PASSWORD}                                     a variable of the environment
var reference = regexp.MustCompile(`\$\{(file|directory|env):([^}]*)\}`)

// LookUp puts the values into a text that it refers to, given the environment.
func LookUp(value string, environ []string) (string, error) {
	var failed error
	value = reference.ReplaceAllStringFunc(value, func(found string) string {
		m := reference.FindStringSubmatch(found)
		part, err := referred(m[1], m[2], environ)
		if err != nil && failed == nil {
			failed = err
		}
		return part
	})
	return value, failed
}

// referred returns the value that a reference stands for.
func referred(provider, rest string, environ []string) (string, error) {
	if provider == "env" {
		for _, entry := range environ {
			if value, ok := strings.CutPrefix(entry, strings.TrimPrefix(rest, ":")+"="); ok {
				return value, nil
			}
		}
		return "", fmt.Errorf("environment variable %s is not set", rest)
	}
	at := strings.LastIndexByte(rest, ':') // a path of Windows has one, too
	if at < 0 {
		return "", fmt.Errorf("${%s:%s} is incomplete; use ${file:/path/of/file:key} or ${directory:/path:file}", provider, rest)
	}
	path, key := rest[:at], rest[at+1:]
	if provider == "directory" {
		if key != filepath.Base(key) {
			return "", fmt.Errorf("%s is not the name of a file in %s", key, path)
		}
		return ReadValue(vfs.OS{}, filepath.Join(path, key))
	}
	content, err := ReadValue(vfs.OS{}, path)
	if err != nil {
		return "", err
	}
	list, err := text.Properties(content)
	if err != nil {
		return "", fmt.Errorf("%s: %w", path, err)
	}
	for _, p := range slices.Backward(list) { // the last one counts, as for Java
		if p.Name == key {
			return p.Value, nil
		}
	}
	return "", fmt.Errorf("%s does not set %s", path, key)
}

// isProvider reports whether a setting makes one of the providers that are there anyway, as a configuration for Kafka has to. Another one is refused,
// because what refers to it would be taken for the value itself.
func isProvider(name, value string) bool {
	provider, ok := strings.CutSuffix(strings.TrimPrefix(name, providerPrefix), ".class")
	return ok && provider != "" && provider == ProviderOf(value)
}

// ProviderOf returns the name of the built-in config provider that replaces a Java class, or "".
func ProviderOf(class string) string {
	const kafka = "org.apache.kafka.common.config.provider."
	return map[string]string{
		kafka + "FileConfigProvider": "file", kafka + "DirectoryConfigProvider": "directory", kafka + "EnvVarConfigProvider": "env",
	}[strings.TrimSpace(class)]
}

const providerPrefix = "config.providers."

// maxValue is the size of the largest file with a value.
const maxValue = 1 << 20

// ReadValue returns what a file has, without the end of its last line. An error names the file, and nothing of what is in it.
func ReadValue(fsys vfs.FS, path string) (string, error) {
	content, err := vfs.ReadNamed(fsys, path, maxValue)
	var value string
	if err == nil {
		value, err = text.ReadSmall(bytes.NewReader(content))
	}
	if err != nil {
		return "", fmt.Errorf("%s cannot be read: %s", Redacted(path), reason(err))
	}
	return value, nil
}

// fromFile sets a property to what the file has that a variable names.
func (l *loader) fromFile(p *Property, variable, path string) {
	o := Origin{FromEnvironment, variable}
	value, err := ReadValue(vfs.OS{}, path)
	switch before, ok := l.found[p.Name]; {
	case err != nil:
		l.fail(&Error{Why: err.Error(), Hint: "use a file that this process has permission to read"}, variable)
	case ok && before.Origin.Place+fileSuffix == variable:
		l.fail(&Error{Why: before.Origin.Place + " is also set", Hint: "remove one of them"}, variable)
	case value == "":
		l.fail(&Error{Why: path + " is empty", Hint: "write the value to the file, or remove the setting"}, variable)
	default:
		l.put(p.Name, Input{Text: value, Origin: o})
	}
}

// credentials takes the values that systemd hands over: files in a directory that only this process can read, with the names of properties. Others are
// for settings that name them.
func (l *loader) credentials() {
	dir, err := referred("env", "CREDENTIALS_DIRECTORY", l.variables)
	if err != nil || dir == "" {
		return
	}
	files, err := vfs.OS{}.ReadDir(dir)
	if err != nil {
		return // it is that of another process, from which this one has its environment
	}
	for _, f := range files {
		if p := Lookup(f.Name); p != nil && !f.IsDir {
			l.fromFile(p, "credential "+f.Name, filepath.Join(dir, f.Name))
		}
	}
}
