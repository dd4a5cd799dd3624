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
	var scope []string // the section and the open blocks
	for line := range strings.Lines(string(text.Decode(content))) {
		line = strings.TrimSpace(line)
		words := strings.Fields(line)
		key, value, isRelation := strings.Cut(line, "=")
		key, value = unquote(key), unquote(value)
		switch {
		case line == "" || line[0] == '#' || line[0] == ';':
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
		case value == "" || value[0] == '{': // the brace may be on the next line
			scope = append(scope, key)
		default:
			p.relations = append(p.relations, relation{path: append(slices.Clone(scope), key), value: value})
		}
		if err != nil {
			return fmt.Errorf("%s: %w", name, err)
		}
	}
	return nil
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
	return strings.TrimSpace(strings.Trim(strings.TrimSpace(value), `"'`))
}
