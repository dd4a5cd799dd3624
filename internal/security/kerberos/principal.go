package kerberos

import (
	"errors"
	"slices"
	"strings"

	"github.com/oiweiwei/gokrb5.fork/v9/iana/nametype"
	"github.com/oiweiwei/gokrb5.fork/v9/types"
)

// principal is the name of a user or a service, such as kafka/broker-1.example.com@EXAMPLE.COM.
type principal struct {
	components []string
	realm      string
}

// parsePrincipal parses a configured name, which may omit the default realm.
func parsePrincipal(text, defaultRealm string) (principal, error) {
	name, realm, hasRealm := strings.Cut(text, "@")
	if !hasRealm {
		realm = defaultRealm
	}
	p := principal{components: strings.Split(name, "/"), realm: realm}
	if realm == "" || strings.Contains(realm, "@") || slices.Contains(p.components, "") {
		return p, errors.New("the principal " + text + " is not of the form name@REALM or service/host@REALM")
	}
	return p, nil
}

// String escapes separators within components, so that different principals have different texts.
func (p principal) String() string {
	escape := strings.NewReplacer(`\`, `\\`, "/", `\/`, "@", `\@`).Replace
	escaped := make([]string, len(p.components))
	for i, component := range p.components {
		escaped[i] = escape(component)
	}
	return strings.Join(escaped, "/") + "@" + escape(p.realm)
}

// equal is case-sensitive, unlike the library's comparison.
func (p principal) equal(other principal) bool {
	return p.realm == other.realm && slices.Equal(p.components, other.components)
}

func (p principal) name() types.PrincipalName {
	return types.PrincipalName{NameType: nametype.KRB_NT_PRINCIPAL, NameString: p.components}
}
