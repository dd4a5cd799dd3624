package acl

import (
	"iter"
	"slices"
	"strings"
)

// Authorizer decides what clients may do. It is immutable; nil allows everything.
type Authorizer struct {
	settings *Settings
	set      *Set
	edition  *Edition
}

// Edition stands for an Authorizer. Who keeps it does not keep the ACLs in memory, of which there may be many.
type Edition struct{ _ byte }

// Edition returns what no other Authorizer has; nil for nil.
func (a *Authorizer) Edition() *Edition {
	if a == nil {
		return nil
	}
	return a.edition
}

// Allowed reports whether who may do op on the resource of that type and name. Describe follows from Read, Write, Delete and Alter, and
// DescribeConfigs from AlterConfigs. A binding that denies wins over all that allow.
func (a *Authorizer) Allowed(who Subject, op Operation, on ResourceType, name string) bool {
	return a == nil || a.decide(&who, op, on, name).allowed
}

// Denied reports whether a binding denies an operation. If no binding applies, the operation is not denied in this sense.
func (a *Authorizer) Denied(who Subject, op Operation, on ResourceType, name string) bool {
	if a == nil {
		return false
	}
	d := a.decide(&who, op, on, name)
	return !d.allowed && d.rule != nil
}

// Explain is Allowed with the rule that decided, on one line.
func (a *Authorizer) Explain(who Subject, op Operation, on ResourceType, name string) (allowed bool, rule string) {
	if a == nil {
		return true, "there is no authorizer"
	}
	d := a.decide(&who, op, on, name)
	switch {
	case d.super:
		return true, "super user"
	case d.rule != nil:
		return d.allowed, d.rule.binding(on, d.pattern, d.resource.name).String()
	case d.allowed:
		return true, "allow.everyone.if.no.acl.found: the resource has no ACL"
	}
	return false, "no ACL allows it"
}

// AllowedAny reports whether there can be a resource of the type on which who may do op.
func (a *Authorizer) AllowedAny(who Subject, op Operation, on ResourceType) bool {
	if a == nil {
		return true
	}
	const noName = "\x00" // begins no name, so only the wildcard and the settings count
	d := a.decide(&who, op, on, noName)
	if d.allowed || d.rule != nil { // else the wildcard neither allows nor denies it
		return d.allowed
	}
	// allowed looks for a name that a pattern allows and nothing denies.
	allowed := func(in *[]*resource, suffix string) bool {
		return in != nil && slices.ContainsFunc(*in, func(r *resource) bool {
			rule := r.decides(&who, op)
			return rule != nil && rule.permission == Allow && a.decide(&who, op, on, r.name+suffix).allowed
		})
	}
	return allowed(a.set.patterns(on, Literal), "") || allowed(a.set.patterns(on, Prefixed), noName)
}

// Somebody reports whether anybody may do op on the resource, from whatever address. It asks exists for each principal who may, and for Everyone.
func (a *Authorizer) Somebody(op Operation, on ResourceType, name string, exists func(principal string) bool) bool {
	if a == nil || slices.ContainsFunc(a.settings.SuperUsers, exists) {
		return true
	}
	if exists(Everyone) && a.decide(&Subject{}, op, on, name).allowed {
		return true
	}
	for b := range a.set.All() {
		if b.Permission == Allow && b.Resource == on && exists(b.Principal) {
			who := Subject{Principal: b.Principal, Address: network(b.Host).Addr()}
			if a.decide(&who, op, on, name).allowed {
				return true
			}
		}
	}
	return false
}

// decision is what was decided, and by which rule.
type decision struct {
	allowed, super bool
	rule           *rule // nil if no binding allows or denies it
	pattern        PatternType
	resource       *resource
}

func (a *Authorizer) decide(who *Subject, op Operation, on ResourceType, name string) decision {
	if slices.Contains(a.settings.SuperUsers, who.Principal) {
		return decision{allowed: true, super: true}
	}
	d, named := decision{}, false
	consider := func(r *resource, pattern PatternType) (denied bool) {
		named = true
		rule := r.decides(who, op)
		if rule == nil {
			return false
		}
		if denied = rule.permission == Deny; denied || d.rule == nil {
			d = decision{allowed: !denied, rule: rule, pattern: pattern, resource: r}
		}
		return denied
	}
	if in := a.set.patterns(on, Literal); in != nil {
		for _, name := range [...]string{name, Wildcard} {
			if at, found := find(*in, name); found && consider((*in)[at], Literal) {
				return d
			}
		}
	}
	if in := a.set.patterns(on, Prefixed); in != nil {
		for r := range prefixesOf(*in, name) {
			if consider(r, Prefixed) {
				return d
			}
		}
	}
	if !named {
		d.allowed = a.settings.AllowIfNoACL
	}
	return d
}

// prefixesOf runs over the resources whose names name begins with, from the longest on. The last resource up to name is the longest prefix, or shows how
// much of name a prefix can have at most.
func prefixesOf(in []*resource, name string) iter.Seq[*resource] {
	return func(yield func(*resource) bool) {
		for len(in) > 0 && name != "" {
			at, found := find(in, name)
			if found {
				at++
			}
			if at == 0 {
				return
			}
			r := in[at-1]
			in = in[:at-1]
			n := 0
			for n < len(name) && n < len(r.name) && name[n] == r.name[n] {
				n++
			}
			if n == len(r.name) && !yield(r) {
				return
			}
			name = name[:n]
		}
	}
}

// decides returns a rule by which the operation is denied, else one by which it is allowed, else nil.
func (r *resource) decides(who *Subject, op Operation) (allows *rule) {
	for _, principal := range [...]string{who.Principal, Everyone} {
		at, _ := slices.BinarySearchFunc(r.rules, principal, func(r rule, principal string) int { return strings.Compare(r.principal, principal) })
		for ; at < len(r.rules) && r.rules[at].principal == principal; at++ {
			rule := &r.rules[at]
			if !rule.covers(op) || !rule.from(who) {
				continue
			}
			if rule.permission == Deny {
				return rule
			}
			allows = rule
		}
	}
	return allows
}

// covers reports whether the rule is about the operation. What is allowed brings the right to see it.
func (r *rule) covers(op Operation) bool {
	if r.operation == op || r.operation == All {
		return true
	}
	if r.permission != Allow {
		return false
	}
	switch op {
	case Describe:
		return r.operation == Read || r.operation == Write || r.operation == Delete || r.operation == Alter
	case DescribeConfigs:
		return r.operation == AlterConfigs
	}
	return false
}

func (r *rule) from(who *Subject) bool {
	return r.host == Wildcard || r.network.IsValid() && r.network.Contains(who.Address.Unmap().WithZone(""))
}
