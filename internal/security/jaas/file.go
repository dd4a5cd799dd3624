package jaas

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"unicode"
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

// HidesSection reports whether a comment is attached to the name of a broker's section. Java uses such a section, but
// Server does not find it.
func (f File) HidesSection() bool {
	for name := range f {
		if strings.Contains(name, serverSection+"/") {
			return true
		}
	}
	return false
}

// HasInvisibleLetters reports whether a text has a byte order mark or a space beyond ASCII, outside quotes and comments.
// Java takes them for letters, and so silently ignores the section or the option next to them.
func HasInvisibleLetters(text string) bool {
	const byteOrderMark = '\ufeff'
	words, _ := tokenize(strings.Map(func(r rune) rune {
		if r > unicode.MaxASCII && unicode.IsSpace(r) {
			return byteOrderMark // which tokenize does not skip
		}
		return r
	}, text), fileMarks)
	return slices.ContainsFunc(words, func(w token) bool { return w.hasBare(string(byteOrderMark)) })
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
