package acl

import (
	"cmp"
	"iter"
	"net/netip"
	"slices"
	"strings"
)

// Set holds bindings, each once, sorted by the resources that they name. The zero value is empty, and so is nil.
//
// Only who has made a Set changes it, before others see it. Later changes are made to a Clone.
type Set struct {
	// by resource type; literal patterns and prefixes, each sorted by name.
	literal, prefixed [User + 1][]*resource
	size              int
	mark              *mark // of what only this Set has; nil until it is changed
}

// mark tells Sets apart. A pointer to a Set in its place would keep that Set in memory, and by its resources all those before it.
type mark struct{ _ byte }

// resource has the bindings of one pattern.
type resource struct {
	name  string
	rules []rule // sorted, so that those of a principal stand together
	owner *mark  // of the Set that may change it; every other one that has it makes a copy first
}

// rule is a binding without its pattern.
type rule struct {
	principal  string
	host       string
	network    netip.Prefix // of host; none if it is Wildcard, or neither an address nor a network
	operation  Operation
	permission Permission
}

func (r *rule) compare(o *rule) int {
	return cmp.Or(strings.Compare(r.principal, o.principal), strings.Compare(r.host, o.host), cmp.Compare(r.operation, o.operation), cmp.Compare(r.permission, o.permission))
}

// NewSet returns a Set of the bindings that are valid.
func NewSet(bindings ...Binding) *Set {
	s := &Set{}
	for _, b := range bindings {
		s.Add(b)
	}
	return s
}

// Len returns the number of bindings.
func (s *Set) Len() int {
	if s == nil {
		return 0
	}
	return s.size
}

// Clone returns a Set that may be changed. Later changes of s may show in it. The cost depends on the number of patterns, not of bindings.
func (s *Set) Clone() *Set {
	if s == nil {
		return &Set{}
	}
	c := *s
	c.mark = nil
	for t := range c.literal {
		c.literal[t], c.prefixed[t] = slices.Clone(c.literal[t]), slices.Clone(c.prefixed[t])
	}
	return &c
}

// patterns returns where bindings of the type of resource and pattern are kept, nil if there are no such types.
func (s *Set) patterns(on ResourceType, pattern PatternType) *[]*resource {
	switch {
	case s == nil || on <= AnyResource || on > User:
		return nil
	case pattern == Literal:
		return &s.literal[on]
	case pattern == Prefixed:
		return &s.prefixed[on]
	}
	return nil
}

func find(in []*resource, name string) (int, bool) {
	return slices.BinarySearchFunc(in, name, func(r *resource, name string) int { return strings.Compare(r.name, name) })
}

func (r *resource) find(o *rule) (int, bool) {
	return slices.BinarySearchFunc(r.rules, o, func(r rule, o *rule) int { return r.compare(o) })
}

func (b *Binding) rule() *rule {
	return &rule{principal: b.Principal, host: b.Host, operation: b.Operation, permission: b.Permission}
}

// Has reports whether the binding is in the set.
func (s *Set) Has(b Binding) bool {
	in := s.patterns(b.Resource, b.Pattern)
	if in == nil {
		return false
	}
	at, found := find(*in, b.Name)
	if found {
		_, found = (*in)[at].find(b.rule())
	}
	return found
}

// Matching returns the bindings that a filter chooses, in the order of All.
func (s *Set) Matching(f Filter) (bindings []Binding) {
	choose := func(b Binding) bool {
		if f.Matches(b) {
			bindings = append(bindings, b)
		}
		return true
	}
	if in := s.patterns(f.Resource, f.Pattern); in != nil && f.OfOnePattern() {
		if at, found := find(*in, *f.Name); found {
			each((*in)[at:at+1], f.Resource, f.Pattern, choose)
		}
		return bindings
	}
	s.All()(choose)
	return bindings
}

// Add reports whether the binding was not there yet.
func (s *Set) Add(b Binding) bool {
	in := s.patterns(b.Resource, b.Pattern)
	if in == nil {
		return false
	}
	at, found := find(*in, b.Name)
	if !found {
		*in = slices.Insert(*in, at, &resource{name: b.Name, owner: s.marked()})
	}
	added := b.rule()
	n, found := (*in)[at].find(added)
	if found {
		return false
	}
	added.network = network(b.Host)
	r := s.own(*in, at)
	r.rules = slices.Insert(r.rules, n, *added)
	s.size++
	return true
}

// Remove reports whether the binding was there.
func (s *Set) Remove(b Binding) bool {
	in := s.patterns(b.Resource, b.Pattern)
	if in == nil {
		return false
	}
	at, found := find(*in, b.Name)
	if !found {
		return false
	}
	n, found := (*in)[at].find(b.rule())
	if !found {
		return false
	}
	if r := s.own(*in, at); len(r.rules) > 1 {
		r.rules = slices.Delete(r.rules, n, n+1)
	} else {
		*in = slices.Delete(*in, at, at+1)
	}
	s.size--
	return true
}

func (s *Set) marked() *mark {
	if s.mark == nil {
		s.mark = new(mark)
	}
	return s.mark
}

// own returns the resource at a place, which s may change from then on.
func (s *Set) own(in []*resource, at int) *resource {
	r := in[at]
	if r.owner != s.marked() {
		r = &resource{name: r.name, rules: slices.Clone(r.rules), owner: s.mark}
		in[at] = r
	}
	return r
}

// All runs over the bindings in an order that is the same on every node.
func (s *Set) All() iter.Seq[Binding] {
	return func(yield func(Binding) bool) {
		if s == nil {
			return
		}
		for t := range s.literal {
			if !each(s.literal[t], ResourceType(t), Literal, yield) || !each(s.prefixed[t], ResourceType(t), Prefixed, yield) {
				return
			}
		}
	}
}

func each(in []*resource, on ResourceType, pattern PatternType, yield func(Binding) bool) bool {
	for _, r := range in {
		for i := range r.rules {
			if !yield(r.rules[i].binding(on, pattern, r.name)) {
				return false
			}
		}
	}
	return true
}

func (r *rule) binding(on ResourceType, pattern PatternType, name string) Binding {
	return Binding{Resource: on, Pattern: pattern, Name: name, Principal: r.principal, Host: r.host, Operation: r.operation, Permission: r.permission}
}

// network reads the host of a binding: an address is the network that has it alone.
func network(host string) netip.Prefix {
	if len(host) > longestAddress {
		return netip.Prefix{}
	}
	if a, err := netip.ParseAddr(host); err == nil {
		a = a.Unmap().WithZone("")
		return netip.PrefixFrom(a, a.BitLen())
	}
	p, _ := netip.ParsePrefix(host)
	if p.Addr().Is4In6() && p.Bits() >= 96 {
		return netip.PrefixFrom(p.Addr().Unmap(), p.Bits()-96)
	}
	return p
}
