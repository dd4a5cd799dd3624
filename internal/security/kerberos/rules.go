package kerberos

import (
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync"
	"unicode"
	"unicode/utf8"

	"github.com/chronik-stream/chronik/internal/security/javaregexp"
)

// Rules map principals to user names (sasl.kerberos.principal.to.local.rules). The first rule that applies decides:
//
//	DEFAULT                                    the first component of a principal in the default realm
//	RULE:[n:format](filter)s/pattern/text/g/L  for a principal with n components; all after the brackets is optional
//
// In the format, $0 is the realm, and $1 and $2 are the components. The rule applies if the filter matches the whole
// result. It then replaces the first match of the pattern, or all with g, and changes the case with L or U.
type Rules []rule

type rule struct {
	isDefault   bool
	components  int
	format      string
	filter      *javaregexp.Exact // nil: every principal
	pattern     *javaregexp.Exact // nil: no substitution
	replacement javaregexp.Replacement
	global      bool
	letterCase  string // "L", "U" or ""
}

// maxRulesSize bounds the memory of the patterns; see javaregexp.Pattern.Size.
const maxRulesSize = 50_000

var (
	ruleSyntax = sync.OnceValue(func() *regexp.Regexp {
		return regexp.MustCompile(`^RULE:\[(\d{1,9}):([^\]]*)](\([^)]*\))?(s/([^/]*)/([^/]*)/(g)?)?/?([LU])?$`)
	})
	parameter = sync.OnceValue(func() *regexp.Regexp { return regexp.MustCompile(`\$\d*`) })
)

// ParseRules parses the items of the property. It also rejects mistakes that Kafka reports only when it applies a rule.
func ParseRules(items []string) (Rules, error) {
	var rules Rules
	room := maxRulesSize
	compile := func(pattern string) (*javaregexp.Exact, error) {
		compiled, err := javaregexp.CompileExact(pattern, room)
		if err == nil {
			room -= compiled.Size()
		}
		return compiled, err
	}
	for _, item := range items {
		r, err := parseRule(item, compile)
		if err != nil {
			return nil, fmt.Errorf("invalid rule %.200q: %w", item, err)
		}
		rules = append(rules, r)
	}
	return rules, nil
}

func parseRule(text string, compile func(string) (*javaregexp.Exact, error)) (r rule, err error) {
	if text == "DEFAULT" {
		return rule{isDefault: true}, nil
	}
	parts := ruleSyntax().FindStringSubmatch(text)
	if parts == nil {
		return r, errors.New("use DEFAULT or RULE:[n:format](filter)s/pattern/replacement/, without commas in a rule")
	}
	count, format, filter, substitution, pattern, replacement := parts[1], parts[2], parts[3], parts[4], parts[5], parts[6]
	r = rule{format: format, global: parts[7] != "", letterCase: parts[8]}
	r.components, _ = strconv.Atoi(count) // the syntax allows only digits
	for _, reference := range parameter().FindAllString(format, -1) {
		if n, err := strconv.Atoi(reference[1:]); err != nil || n > r.components {
			return r, fmt.Errorf("the format has %s; use $0 to $%d", reference, r.components)
		}
	}
	if filter != "" {
		if r.filter, err = compile(filter[1 : len(filter)-1]); err != nil {
			return r, err
		}
	}
	if substitution == "" {
		return r, nil
	}
	if r.pattern, err = compile(pattern); err != nil {
		return r, err
	}
	r.replacement, err = r.pattern.Replacement(replacement)
	return r, err
}

// user returns the user name of a principal.
func (rules Rules) user(p principal, defaultRealm string) (string, error) {
	parameters := append([]string{p.realm}, p.components...)
	if len(p.components) < 1 || len(p.components) > 2 || slices.ContainsFunc(parameters, isAmbiguous) {
		return "", errors.New("the principal is not of the form name@REALM or name/host@REALM")
	}
	for _, r := range rules {
		name, applies, err := r.apply(parameters, defaultRealm)
		switch {
		case err != nil:
			return "", err
		case !applies:
			continue
		case isAmbiguous(name):
			return "", fmt.Errorf("sasl.kerberos.principal.to.local.rules maps the principal to %q, which is empty or contains / or @", name)
		case name == "*": // Kafka's authorizer fails every request of this user
			return "", errors.New("sasl.kerberos.principal.to.local.rules maps the principal to *, which means all users in an ACL; map it to another name")
		}
		return r.changeCase(name)
	}
	return "", fmt.Errorf("no rule in sasl.kerberos.principal.to.local.rules matches the principal (the default realm is %q)", defaultRealm)
}

// isAmbiguous reports whether a part of a name could make one principal pass for another.
func isAmbiguous(part string) bool {
	return part == "" || !utf8.ValidString(part) || strings.ContainsAny(part, "/@") || strings.ContainsFunc(part, unicode.IsControl)
}

// errInexact rejects a principal that Kafka might map to another user. Skipping the rule could do so too.
var errInexact = errors.New("a rule in sasl.kerberos.principal.to.local.rules might treat the principal's non-ASCII " +
	"characters differently than in Kafka; map the principal with an earlier rule that only spells out its name")

// apply returns the name for the realm and the components of a principal, before a change of case.
func (r *rule) apply(parameters []string, defaultRealm string) (name string, applies bool, _ error) {
	if r.isDefault {
		return parameters[1], parameters[0] == defaultRealm, nil
	}
	if len(parameters)-1 != r.components {
		return "", false, nil
	}
	name = parameter().ReplaceAllStringFunc(r.format, func(reference string) string {
		n, _ := strconv.Atoi(reference[1:]) // parseRule has checked it
		return parameters[n]
	})
	switch {
	case r.filter != nil && !r.filter.IsExactFor(name):
		return "", false, errInexact
	case r.filter != nil && !r.filter.Matches(name):
		return "", false, nil
	case r.pattern == nil:
		return name, true, nil
	case !r.pattern.IsExactFor(name):
		return "", false, errInexact
	case r.global:
		return r.pattern.ReplaceAll(name, r.replacement), true, nil
	}
	return r.pattern.ReplaceFirst(name, r.replacement), true, nil
}

func (r *rule) changeCase(name string) (string, error) {
	convert := javaregexp.ToLower
	switch r.letterCase {
	case "":
		return name, nil
	case "U":
		convert = javaregexp.ToUpper
	}
	converted := convert(name)
	if !javaregexp.IsCaseExact(name, converted) {
		return "", errInexact
	}
	return converted, nil
}

// NeedDefaultRealm reports whether the rules can map no principal without a default realm.
func (rules Rules) NeedDefaultRealm() bool {
	return !slices.ContainsFunc(rules, func(r rule) bool { return !r.isDefault })
}
