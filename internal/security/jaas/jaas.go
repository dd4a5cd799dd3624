// Package jaas parses JAAS configurations, the syntax of Kafka's sasl.jaas.config:
//
//	org.apache.kafka.common.security.plain.PlainLoginModule required username="a" password="b" user_c="d";
//
// It also parses JAAS files, which group such modules in sections.
//
// Class names only select the meaning of the options; no class is loaded. Errors never quote the input, because it
// holds secrets. The package has no state.
package jaas

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
)

// Module is one login module of a configuration.
type Module struct {
	Class   string
	Options map[string]string

	sufficient bool // its success ends the login
}

// String returns the module in the syntax that Parse reads, including its secrets.
func (m Module) String() string {
	escape := strings.NewReplacer(`\`, `\\`, `"`, `\"`).Replace
	words := []string{m.Class, "required"}
	for _, name := range slices.Sorted(maps.Keys(m.Options)) {
		words = append(words, `"`+escape(name)+`"="`+escape(m.Options[name])+`"`)
	}
	return strings.Join(words, " ") + ";"
}

// The class names of the login modules that Check accepts.
const (
	Plain       = "org.apache.kafka.common.security.plain.PlainLoginModule"
	Scram       = "org.apache.kafka.common.security.scram.ScramLoginModule"
	OAuthBearer = "org.apache.kafka.common.security.oauthbearer.OAuthBearerLoginModule"
	Kerberos    = "com.sun.security.auth.module.Krb5LoginModule"
)

// maxSize is the size of the largest configuration.
const maxSize = 1 << 20

// Parse parses a configuration.
func Parse(text string) ([]Module, error) {
	words, err := tokenize(text, "=;")
	if err != nil {
		return nil, err
	}
	return parseModules(words)
}

func parseModules(words []token) ([]Module, error) {
	var modules []Module
	for len(words) > 0 {
		m := Module{Class: words[0].text, Options: map[string]string{}}
		if len(words) < 2 || words[0].mark || words[1].mark {
			return nil, errors.New("a login module consists of a class name, a flag such as required, options, and a semicolon")
		}
		m.sufficient, words = strings.EqualFold(words[1].text, "sufficient"), words[2:]
		for len(words) > 0 && !words[0].is(";") {
			if len(words) < 3 || words[0].mark || !words[1].is("=") || words[2].mark {
				return nil, fmt.Errorf("option %d of login module %d is not of the form name=\"value\", or the semicolon before it is missing", len(m.Options)+1, len(modules)+1)
			}
			m.Options[words[0].text] = words[2].text
			words = words[3:]
		}
		if len(words) == 0 {
			return nil, fmt.Errorf("login module %d does not end with a semicolon", len(modules)+1)
		}
		modules, words = append(modules, m), words[1:]
	}
	return modules, nil
}

// token is a word, a quoted string, or a punctuation mark.
type token struct {
	text string
	mark bool
	bare bool // a word without quotes
}

func (w token) hasBare(text string) bool { return w.bare && strings.Contains(w.text, text) }

func (w token) is(mark string) bool { return w.mark && w.text == mark }

func tokenize(text, marks string) (words []token, err error) {
	if len(text) > maxSize {
		return nil, fmt.Errorf("larger than %d MiB", maxSize>>20)
	}
	for text = strings.TrimSpace(text); text != ""; text = strings.TrimSpace(text) {
		if isValue := len(words) > 0 && words[len(words)-1].is("="); !isValue { // an unquoted value may start with a slash
			if rest, ok := cutComment(text); ok {
				text = rest
				continue
			}
		}
		switch c := text[0]; {
		case strings.IndexByte(marks, c) >= 0:
			words, text = append(words, token{text: text[:1], mark: true}), text[1:]
		case c == '"', c == '\'':
			var value strings.Builder
			i := 1
			for ; i < len(text) && text[i] != c; i++ {
				if text[i] == '\\' && i+1 < len(text) {
					if r, n := escaped(text[i+1:]); n > 0 {
						value.WriteRune(r)
						i += n
						continue
					}
					i++
				}
				value.WriteByte(text[i])
			}
			if i >= len(text) {
				return nil, errors.New("a quoted value is not closed")
			}
			words, text = append(words, token{text: value.String()}), text[i+1:]
		default:
			end := strings.IndexAny(text, marks+"\"' \t\r\n")
			if end < 0 {
				end = len(text)
			}
			words, text = append(words, token{text: text[:end], bare: true}), text[end:]
		}
	}
	return words, nil
}

// cutComment returns the text after a leading // or /* */ comment.
func cutComment(text string) (rest string, ok bool) {
	if rest, ok = strings.CutPrefix(text, "/*"); ok {
		_, rest, _ = strings.Cut(rest, "*/")
		return rest, true
	}
	if !strings.HasPrefix(text, "//") {
		return text, false
	}
	if end := strings.IndexAny(text, "\r\n"); end >= 0 {
		return text[end:], true
	}
	return "", true
}

// escaped returns the character that a text stands for behind a backslash, and its length there; 0 if it stands for itself. Clients in Java read a password so,
// and send that.
func escaped(text string) (r rune, n int) {
	if at := strings.IndexByte("abfnrtv", text[0]); at >= 0 {
		return rune("\a\b\f\n\r\t\v"[at]), 1
	}
	most := 3
	if text[0] > '3' {
		most = 2
	}
	for n < min(most, len(text)) && text[n] >= '0' && text[n] <= '7' {
		r, n = r<<3+rune(text[n]-'0'), n+1
	}
	return r, n
}

// Check returns an error if a configuration is malformed or names an unsupported login module.
func Check(text string) error {
	modules, err := serverModules(text)
	if err != nil {
		return err
	}
	for _, m := range modules {
		if m.Class != Plain && m.Class != Scram && m.Class != OAuthBearer && m.Class != Kerberos {
			return fmt.Errorf("unsupported login module; use %s, %s, %s or %s", Plain, Scram, OAuthBearer, Kerberos)
		}
	}
	return nil
}

// PlainPasswords returns the passwords of users that a JAAS configuration names as user_<name>. As in Kafka, the
// first module that names a user decides.
func PlainPasswords(text string) map[string]string {
	passwords := map[string]string{}
	modules, _ := serverModules(text)
	for _, m := range slices.Backward(modules) {
		for option, value := range m.Options {
			if user, ok := strings.CutPrefix(option, "user_"); ok && m.Class == Plain {
				passwords[user] = value
			}
		}
	}
	return passwords
}

// SkipsKerberos reports whether Java would end the login before it reaches the Kerberos module.
func SkipsKerberos(modules []Module) bool {
	i := slices.IndexFunc(modules, func(m Module) bool { return m.Class == Kerberos })
	return i > 0 && slices.ContainsFunc(modules[:i], func(m Module) bool { return m.sufficient })
}

// HasBareSlash reports whether a configuration or a file has a slash outside quotes and comments. Java skips the rest of
// that line, including any other module or section that starts there.
func HasBareSlash(text string) bool {
	words, _ := tokenize(text, fileMarks)
	return slices.ContainsFunc(words, func(w token) bool { return w.hasBare("/") })
}

// Options returns the options of the first login module of a class; nil if a valid configuration has none.
func Options(text, class string) map[string]string {
	modules, _ := serverModules(text)
	for _, m := range modules {
		if m.Class == class {
			return m.Options
		}
	}
	return nil
}
