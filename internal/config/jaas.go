package config

import (
	"errors"
	"fmt"
	"strings"
)

// LoginModule is an entry of a JAAS configuration, as in sasl.jaas.config:
//
//	org.apache.kafka.common.security.plain.PlainLoginModule required username="a" password="b" user_c="d";
type LoginModule struct {
	Class   string
	Options map[string]string
}

// Kafka's login modules, which say what the options are for. No class is ever loaded.
const (
	plainModule = "org.apache.kafka.common.security.plain.PlainLoginModule"
	scramModule = "org.apache.kafka.common.security.scram.ScramLoginModule"
	tokenModule = "org.apache.kafka.common.security.oauthbearer.OAuthBearerLoginModule"
	// kerberosModule may stand where it does nothing: nobody logs in with Kerberos.
	kerberosModule = "com.sun.security.auth.module.Krb5LoginModule"
)

// ParseJAAS reads a JAAS configuration. Its errors name no value, because values are secrets.
func ParseJAAS(text string) ([]LoginModule, error) {
	if len(text) > maxValue {
		return nil, fmt.Errorf("it has more than %d MiB", maxValue>>20)
	}
	words, err := jaasWords(text)
	if err != nil {
		return nil, err
	}
	var modules []LoginModule
	for len(words) > 0 {
		m := LoginModule{Class: words[0].text, Options: map[string]string{}}
		if len(words) < 2 || words[0].mark || words[1].mark {
			return nil, errors.New("a login module is a class, a word such as required, options, and a semicolon")
		}
		words = words[2:]
		for len(words) > 0 && !words[0].is(";") {
			if len(words) < 3 || words[0].mark || !words[1].is("=") || words[2].mark {
				return nil, fmt.Errorf("option %d of login module %d is not name=\"value\"; a semicolon ends the options", len(m.Options)+1, len(modules)+1)
			}
			m.Options[words[0].text] = words[2].text
			words = words[3:]
		}
		if len(words) == 0 {
			return nil, fmt.Errorf("the semicolon behind login module %d and its options is missing", len(modules)+1)
		}
		modules, words = append(modules, m), words[1:]
	}
	return modules, nil
}

// jaasWord is a word, a quoted text, or one of the marks = and ;.
type jaasWord struct {
	text string
	mark bool
}

func (w jaasWord) is(mark string) bool { return w.mark && w.text == mark }

func jaasWords(text string) (words []jaasWord, err error) {
	for text = strings.TrimSpace(text); text != ""; text = strings.TrimSpace(text) {
		switch c := text[0]; c {
		case '=', ';':
			words, text = append(words, jaasWord{text[:1], true}), text[1:]
		case '"', '\'':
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
				return nil, errors.New("a quotation mark is not closed")
			}
			words, text = append(words, jaasWord{text: value.String()}), text[i+1:]
		default:
			end := strings.IndexAny(text, "=;\"' \t\r\n")
			if end < 0 {
				end = len(text)
			}
			words, text = append(words, jaasWord{text: text[:end]}), text[end:]
		}
	}
	return words, nil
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

// checkJAAS refuses what is no login of Kafka's.
func checkJAAS(text string) error {
	modules, err := ParseJAAS(text)
	if err != nil {
		return err
	}
	for _, m := range modules {
		if m.Class != plainModule && m.Class != scramModule && m.Class != tokenModule && m.Class != kerberosModule {
			return fmt.Errorf("there are the login modules %s, %s and %s, and no class is loaded", plainModule, scramModule, tokenModule)
		}
	}
	return nil
}

// PlainPasswords returns the passwords of users that a JAAS configuration names as user_<name>.
func PlainPasswords(text string) map[string]string {
	passwords := map[string]string{}
	modules, _ := ParseJAAS(text)
	for _, m := range modules {
		for option, value := range m.Options {
			if user, ok := strings.CutPrefix(option, "user_"); ok && m.Class == plainModule {
				passwords[user] = value
			}
		}
	}
	return passwords
}
