package jaas

import (
	"errors"
	"fmt"
	"slices"
	"strings"
)

const (
	serverSection = "KafkaServer"
	fileMarks     = "=;{}"
)

// File holds the login modules of a JAAS file by section name.
type File map[string][]Module

// ParseFile parses a JAAS file: a sequence of sections of the form Name { modules };.
func ParseFile(text string) (File, error) {
	words, err := tokenize(text, fileMarks)
	if err != nil {
		return nil, err
	}
	file := File{}
	for n := 1; len(words) > 0; n++ {
		if strings.HasPrefix(words[0].text, "#") {
			return nil, errors.New("# does not start a comment in a JAAS file; use //")
		}
		if !startsSection(words) {
			return nil, fmt.Errorf("section %d does not start with a name and a brace, as in KafkaServer {", n)
		}
		end := slices.IndexFunc(words, func(w token) bool { return w.is("}") })
		if end < 0 {
			return nil, fmt.Errorf("section %d has no closing brace", n)
		}
		name := words[0].text
		if _, twice := file[name]; twice {
			return nil, fmt.Errorf("section %d has the name of an earlier section", n)
		}
		if file[name], err = parseModules(words[2:end]); err != nil {
			return nil, fmt.Errorf("section %d: %w", n, err)
		}
		if words = words[end+1:]; len(words) > 0 && words[0].is(";") {
			words = words[1:]
		}
	}
	return file, nil
}

func startsSection(words []token) bool { return len(words) > 1 && !words[0].mark && words[1].is("{") }

// Server returns the modules for a listener: those of the section <listener>.KafkaServer, otherwise those of KafkaServer.
func (f File) Server(listener string) []Module {
	if modules, ok := f[strings.ToLower(listener)+"."+serverSection]; ok {
		return modules
	}
	return f[serverSection]
}

// serverModules parses a broker's sasl.jaas.config, which may also be the content of a JAAS file.
func serverModules(text string) ([]Module, error) {
	if words, _ := tokenize(text, fileMarks); !startsSection(words) {
		return Parse(text)
	}
	file, err := ParseFile(text)
	if err != nil {
		return nil, err
	}
	for name := range file {
		if strings.HasSuffix(name, "."+serverSection) { // its listener must not accept the users of the general section
			return nil, errors.New("has a section for a single listener; move its modules to listener.name.<name>.<mechanism>.sasl.jaas.config")
		}
	}
	if len(file[serverSection]) == 0 {
		return nil, errors.New("has no KafkaServer section with a login module")
	}
	return file[serverSection], nil
}
