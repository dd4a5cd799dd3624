package acl

import (
	"fmt"
	"strings"
)

// Filter chooses bindings. A name that is nil matches all.
type Filter struct {
	Resource   ResourceType
	Pattern    PatternType
	Name       *string // of the resource
	Principal  *string
	Host       *string
	Operation  Operation
	Permission Permission
}

// Check returns an error if the filter has a number that is unknown.
func (f Filter) Check() error {
	if f.Resource >= AnyResource && f.Resource <= User && f.Pattern >= AnyPattern && f.Pattern <= Prefixed &&
		f.Operation >= AnyOperation && f.Operation <= TwoPhaseCommit && f.Permission >= AnyPermission && f.Permission <= Allow {
		return nil
	}
	return fmt.Errorf("invalid ACL filter %s %s on %s %s; use ANY to match any value", f.Permission, f.Operation, f.Pattern, f.Resource)
}

// OfOnePattern reports whether the filter can choose bindings of one pattern alone, as when single ACLs are deleted. Matching looks at all bindings for others.
func (f Filter) OfOnePattern() bool {
	return f.Name != nil && f.Resource > AnyResource && (f.Pattern == Literal || f.Pattern == Prefixed)
}

// Matches reports whether the filter chooses the binding.
func (f Filter) Matches(b Binding) bool {
	return (f.Resource == AnyResource || f.Resource == b.Resource) && f.names(b) && same(f.Principal, b.Principal) && same(f.Host, b.Host) &&
		(f.Operation == AnyOperation || f.Operation == b.Operation) && (f.Permission == AnyPermission || f.Permission == b.Permission)
}

func same(want *string, has string) bool { return want == nil || *want == has }

func (f Filter) names(b Binding) bool {
	switch {
	case f.Pattern != Match:
		return (f.Pattern == AnyPattern || f.Pattern == b.Pattern) && same(f.Name, b.Name)
	case f.Name == nil:
		return true
	case b.Pattern == Prefixed:
		return strings.HasPrefix(*f.Name, b.Name)
	}
	return b.Name == *f.Name || b.Name == Wildcard
}
