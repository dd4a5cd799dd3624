package acl

import (
	"crypto/sha256"
	"fmt"
	"slices"
	"strings"
	"sync/atomic"
)

// Settings are those of a node on which its decisions depend. A nil *Settings is that of a node without an authorizer.
type Settings struct {
	SuperUsers   []string // principals that may do everything
	AllowIfNoACL bool     // allow.everyone.if.no.acl.found

	last atomic.Pointer[Authorizer]
}

// Authorizer returns the authorizer of a node with these settings while the cluster has the ACLs of set. It is the same one until the set is another.
func (s *Settings) Authorizer(set *Set) *Authorizer {
	if s == nil {
		return nil
	}
	a := s.last.Load()
	if a == nil || a.set != set {
		a = &Authorizer{settings: s, set: set, edition: new(Edition)}
		s.last.Store(a)
	}
	return a
}

// Digest is equal for settings that mean the same; empty without an authorizer.
func (s *Settings) Digest() string {
	if s == nil {
		return ""
	}
	sum := sha256.Sum256(fmt.Appendf(nil, "%q %t", slices.Compact(slices.Sorted(slices.Values(s.SuperUsers))), s.AllowIfNoACL))
	return fmt.Sprintf("%x", sum[:8])
}

// SuperUsers reads super.users: principals with semicolons or the ends of lines between them, because the names of certificates contain commas.
func SuperUsers(list string) (principals []string, err error) {
	for p := range strings.FieldsFuncSeq(list, func(r rune) bool { return r == ';' || r == '\n' || r == '\r' }) {
		if p = strings.TrimSpace(p); p == "" {
			continue
		}
		kind, name, typed := strings.Cut(p, ":")
		switch {
		case !typed || name == "":
			return nil, fmt.Errorf("invalid principal %q; use User:%s", p, strings.TrimSuffix(p, ":"))
		case kind != "User":
			return nil, fmt.Errorf("unsupported principal type in %q; use User:%s", p, name)
		case p == Everyone:
			return nil, fmt.Errorf("%q is not a wildcard here; list the users by name", p)
		case strings.Contains(p, ",User:"):
			return nil, fmt.Errorf("separate super users with semicolons, because names can contain commas: %s", strings.ReplaceAll(p, ",User:", ";User:"))
		}
		principals = append(principals, p)
	}
	return principals, nil
}
