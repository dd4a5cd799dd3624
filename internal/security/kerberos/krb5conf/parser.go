package krb5conf

import (
	"errors"
	"fmt"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"github.com/chronik-stream/chronik/internal/platform/text"
	"github.com/chronik-stream/chronik/internal/platform/vfs"
)

const (
	maxFileSize     = 1 << 20
	maxIncludeDepth = 8
)

// relation is a line "name = value".
type relation struct {
	path  []string // the section, the enclosing blocks and the name
	value string
}

// parser collects the relations of files in the order in which they appear.
type parser struct {
	fs        vfs.FS
	relations []relation
}

// readFile skips lines that it does not understand. Its errors do not quote the file, which could be a keytab.
func (p *parser) readFile(name string, depth int) error {
	if depth > maxIncludeDepth {
		return errors.New(name + " includes itself, or includes are nested too deeply")
	}
	content, err := vfs.ReadNamed(p.fs, name, maxFileSize)
	if err != nil {
		return err
	}
	if regexp.MustCompile(`(?i)^\x{feff}[ \t]*(\[ *libdefaults|include)`).Match(content) {
		return errors.New(name + " starts with a byte order mark, so Java and MIT Kerberos ignore its first settings")
	}
	lines := significantLines(content)
	var scope []string // the section and the open blocks
	for i, line := range lines {
		words := strings.Fields(line)
		key, value, isRelation := strings.Cut(line, "=")
		key, value = strings.TrimSpace(key), unquote(value)
		braceFollows := value == "" && i+1 < len(lines) && lines[i+1][0] == '{'
		switch {
		case words[0] == "include" && !isRelation:
			err = p.readFile(unquote(line[len("include"):]), depth+1)
		case words[0] == "includedir" && !isRelation:
			err = p.readDir(unquote(line[len("includedir"):]), depth+1)
		case line[0] == '[':
			section, _, _ := strings.Cut(line[1:], "]")
			scope = []string{strings.ToLower(strings.TrimSpace(section))} // as in Java
		case line[0] == '}' && len(scope) > 1:
			scope = scope[:len(scope)-1]
		case !isRelation || len(scope) == 0:
		case value == "{" || braceFollows:
			scope = append(scope, unquote(key))
		default:
			p.relations = append(p.relations, relation{path: append(slices.Clone(scope), key), value: value})
		}
		if err != nil {
			return fmt.Errorf("%s: %w", name, err)
		}
	}
	return nil
}

// significantLines returns the trimmed lines that are neither empty nor comments.
func significantLines(content []byte) (lines []string) {
	for line := range strings.Lines(string(text.Decode(content))) {
		line = strings.TrimSpace(line)
		if line != "" && line[0] != '#' && line[0] != ';' {
			lines = append(lines, line)
		}
	}
	return lines
}

// readDir reads the files that includedir selects, which excludes backups such as realm.conf.bak.
func (p *parser) readDir(dir string, depth int) error {
	entries, err := p.fs.ReadDir(dir)
	if err != nil {
		return err
	}
	included := regexp.MustCompile(`^([\w-]+|[^.].*\.conf)$`)
	for _, entry := range entries {
		if entry.IsDir || !included.MatchString(entry.Name) {
			continue
		}
		if err := p.readFile(filepath.Join(dir, entry.Name), depth); err != nil {
			return err
		}
	}
	return nil
}

func unquote(value string) string {
	value = strings.TrimSpace(value)
	if last := len(value) - 1; last > 0 && value[0] == value[last] && (value[0] == '"' || value[0] == '\'') {
		return strings.TrimSpace(value[1:last])
	}
	return value
}
