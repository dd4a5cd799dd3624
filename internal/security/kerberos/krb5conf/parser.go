package krb5conf

import (
	"cmp"
	"errors"
	"fmt"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"unicode/utf8"

	"github.com/chronik-stream/chronik/internal/platform/text"
	"github.com/chronik-stream/chronik/internal/platform/vfs"
)

const (
	maxFileSize     = 1 << 20
	maxIncludeDepth = 8
)

// acceptorSettings are the settings of [libdefaults] that decide which clients a node admits.
var acceptorSettings = []string{"default_realm", "clockskew", "permitted_enctypes"}

// relation is a line "name = value".
type relation struct {
	path  []string // the section, the enclosing blocks and the name
	value string
}

// parser collects the relations of files in the order in which they appear.
type parser struct {
	fs        vfs.FS
	files     []string // the paths that have been read
	relations []relation
	unordered string // see Config.Unordered
	malformed string // see Config.Malformed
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
	flag := func(isMalformed bool, what string) {
		if isMalformed {
			p.malformed = cmp.Or(p.malformed, name+" has "+what)
		}
	}
	flag(!utf8.Valid(content), "text that is not UTF-8")
	flag(slices.Contains(p.files, filepath.Clean(name)), "been included twice")
	p.files = append(p.files, filepath.Clean(name))
	lines := significantLines(content)
	var scope []string // the section and the open blocks
	for i, line := range lines {
		key, value, isRelation := strings.Cut(line, "=")
		key, value = trim(key), unquote(value)
		directive, path, _ := strings.Cut(line, " ")
		mayInclude := !isRelation || len(scope) == 0
		braceFollows := value == "" && i+1 < len(lines) && lines[i+1] == "{"
		includes := mayInclude && (directive == "include" || directive == "includedir")
		flag(includes && len(scope) > 0, "an include after a section")
		flag(includes && !filepath.IsAbs(trim(path)), "an include without a plain absolute path")
		switch {
		case mayInclude && directive == "include":
			err = p.readFile(unquote(path), depth+1)
		case mayInclude && directive == "includedir":
			err = p.readDir(unquote(path), depth+1)
		case mayInclude && (strings.HasPrefix(line, "include\t") || strings.HasPrefix(line, "includedir\t")):
			err = errors.New("a tab follows include or includedir, so Java ignores the line; use a space")
		case line[0] == '[':
			flag(len(scope) > 1, "a block without a closing brace")
			flag(!strings.HasSuffix(line, "]") || sectionName(line) == "" || isRelation, "a malformed section heading, or text after one")
			scope = []string{sectionName(line)}
		case line[0] == '}' && len(scope) > 1:
			flag(line != "}", "text after a closing brace")
			scope = scope[:len(scope)-1]
		case !isRelation || len(scope) == 0:
			opensBlock := line == "{" && i > 0 && strings.HasSuffix(lines[i-1], "=") && len(scope) > 1
			flag(len(scope) > 0 && !opensBlock, "a surplus brace, or a line without =")
		case value == "{" || braceFollows:
			flag(slices.Contains(acceptorSettings, key), "a block in place of a value")
			scope = append(scope, unquote(key))
		default:
			flag(scope[0] == "domain_realm" && value == "", "a host without a realm")
			p.relations = append(p.relations, relation{path: append(slices.Clone(scope), key), value: value})
		}
		if err != nil {
			return fmt.Errorf("%s: %w", name, err)
		}
	}
	flag(len(scope) > 1, "a block without a closing brace")
	return nil
}

// sectionName reads a heading as Java does. It also accepts text after the bracket, with which Java fails.
func sectionName(heading string) string {
	name, isClosed := strings.CutSuffix(heading[1:], "]")
	if !isClosed {
		name, _, _ = strings.Cut(name, "]")
	}
	return strings.ToLower(trim(name))
}

// trim is Java's. It keeps no-break spaces, so a line that was pasted from a web page may have no effect.
func trim(s string) string { return strings.TrimFunc(s, func(r rune) bool { return r <= ' ' }) }

// significantLines returns the trimmed lines that are neither empty nor comments. A leading brace is a separate line.
func significantLines(content []byte) (lines []string) {
	for line := range strings.Lines(string(text.Decode(content))) {
		line = trim(line)
		if rest, opens := strings.CutPrefix(line, "{"); opens {
			lines, line = append(lines, "{"), trim(rest)
		}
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
	start := len(p.relations)
	for _, entry := range entries {
		if entry.IsDir || !included.MatchString(entry.Name) {
			continue
		}
		own := len(p.relations)
		if err := p.readFile(filepath.Join(dir, entry.Name), depth); err != nil {
			return err
		}
		for _, name := range acceptorSettings {
			first, value := defaultOf(p.relations[start:], name), defaultOf(p.relations[own:], name)
			if value != "" && value != first && defaultOf(p.relations[:start], name) == "" {
				p.unordered = name + " in " + dir
			}
		}
	}
	return nil
}

// defaultOf returns the first value of a setting in [libdefaults], or "".
func defaultOf(relations []relation, name string) string {
	for _, r := range relations {
		if slices.Equal(r.path, []string{"libdefaults", name}) {
			return r.value
		}
	}
	return ""
}

func unquote(value string) string {
	value = trim(value)
	if last := len(value) - 1; last > 0 && value[0] == value[last] && (value[0] == '"' || value[0] == '\'') {
		return trim(value[1:last])
	}
	return value
}
