package acl

import (
	"fmt"
	"math/rand/v2"
	"net/netip"
	"slices"
	"strings"
	"testing"
)

// naive decides as the documentation of Kafka says it in words, with a look at every binding.
type naive struct {
	bindings []Binding
	settings *Settings
}

func (n *naive) allowed(who Subject, op Operation, on ResourceType, name string) bool {
	if slices.Contains(n.settings.SuperUsers, who.Principal) {
		return true
	}
	named, allowed, denied := false, false, false
	for _, b := range n.bindings {
		if b.Resource != on || b.Pattern == Literal && b.Name != name && b.Name != "*" || b.Pattern == Prefixed && !strings.HasPrefix(name, b.Name) {
			continue
		}
		named = true
		if b.Principal != who.Principal && b.Principal != "User:*" || !hostMatches(b.Host, who.Address) {
			continue
		}
		if b.Permission == Deny {
			denied = denied || b.Operation == op || b.Operation == All
			continue
		}
		implied := map[Operation][]Operation{Describe: {Read, Write, Delete, Alter}, DescribeConfigs: {AlterConfigs}}[op]
		allowed = allowed || b.Operation == op || b.Operation == All || slices.Contains(implied, b.Operation)
	}
	return !denied && (allowed || !named && n.settings.AllowIfNoACL)
}

func hostMatches(host string, a netip.Addr) bool {
	if _, bits, isNetwork := strings.Cut(host, "/"); isNetwork {
		n, width := 0, a.BitLen()
		_, _ = fmt.Sscan(bits, &n)
		base, err := netip.ParseAddr(host[:strings.IndexByte(host, '/')])
		if err != nil || base.BitLen() != width {
			return false
		}
		x, y := base.AsSlice(), a.AsSlice()
		for i := range n {
			if (x[i/8]^y[i/8])>>(7-i%8)&1 != 0 {
				return false
			}
		}
		return true
	}
	return host == "*" || host == a.String()
}

// few draws from small sets, so that patterns meet.
type few struct{ *rand.Rand }

func pick[T any](r few, from ...T) T { return from[r.IntN(len(from))] }

func (r few) name() string {
	s := ""
	for range 1 + r.IntN(5) {
		s += pick(r, "a", "b", ".")
	}
	return s
}

func (r few) binding() Binding {
	return Binding{
		Resource: pick(r, Topic, Topic, Group), Pattern: pick(r, Literal, Prefixed), Name: pick(r, r.name(), r.name(), r.name(), "*"),
		Principal: pick(r, "User:a", "User:b", "User:c", "User:*"), Host: pick(r, "*", "*", "*", "10.0.0.1", "10.0.0.0/8", "10.128.0.0/9", "::1", "2001:db8::/33"),
		Operation: pick(r, All, Read, Write, Describe, Alter, AlterConfigs, DescribeConfigs), Permission: pick(r, Allow, Allow, Allow, Deny),
	}
}

func (r few) subject() Subject {
	return Subject{
		Principal: pick(r, "User:a", "User:b", "User:c", "User:super"),
		Address:   netip.MustParseAddr(pick(r, "10.0.0.1", "10.200.0.1", "11.0.0.1", "::1", "2001:db8::1", "2001:db8:8000::1")),
	}
}

// Random histories of additions and removals are the same to the index and to a list, and so are the decisions. Earlier sets stay as they are.
func TestAgainstANaiveAuthorizer(t *testing.T) {
	for seed := range uint64(60) {
		r := few{rand.New(rand.NewPCG(seed, 1))}
		n := &naive{settings: &Settings{SuperUsers: []string{"User:super"}, AllowIfNoACL: seed%3 == 0}}
		var set, earlier *Set
		var before []Binding
		for range 40 {
			earlier, before = set, slices.Clone(n.bindings)
			set = set.Clone()
			for range r.IntN(8) {
				b := r.binding()
				if len(n.bindings) > 0 && r.IntN(3) == 0 {
					b = pick(r, n.bindings...)
					if !set.Remove(b) || set.Remove(b) || set.Has(b) {
						t.Fatalf("seed %d: %s is not removed once", seed, b)
					}
					n.bindings = slices.DeleteFunc(n.bindings, func(o Binding) bool { return o == b })
					continue
				}
				if there := slices.Contains(n.bindings, b); set.Has(b) != there || set.Add(b) == there {
					t.Fatalf("seed %d: %s was there: %v", seed, b, there)
				} else if !there {
					n.bindings = append(n.bindings, b)
				}
			}
			a := n.settings.Authorizer(set)
			for range 60 {
				who, op, on, name := r.subject(), pick(r, Read, Write, Describe, Alter, DescribeConfigs, Delete), pick(r, Topic, Group), r.name()
				if got, want := a.Allowed(who, op, on, name), n.allowed(who, op, on, name); got != want {
					_, rule := a.Explain(who, op, on, name)
					t.Fatalf("seed %d: %v %s %s %q: %v by %s; want %v by\n%s", seed, who, op, on, name, got, rule, want, n.text())
				}
			}
			n.checkAny(t, r, a)
		}
		if !sameBindings(set, n.bindings) || !sameBindings(earlier, before) {
			t.Fatalf("seed %d: the set has %d bindings, the list %d", seed, set.Len(), len(n.bindings))
		}
	}
}

// checkAny compares AllowedAny with the decisions about all names that can make a difference.
func (n *naive) checkAny(t *testing.T, r few, a *Authorizer) {
	who, op := r.subject(), pick(r, Read, Write)
	names := []string{"other"}
	for _, b := range n.bindings {
		names = append(names, b.Name, b.Name+"~")
	}
	want := slices.ContainsFunc(names, func(name string) bool { return n.allowed(who, op, Topic, name) })
	if got := a.AllowedAny(who, op, Topic); got != want {
		t.Fatalf("%v %s on any topic: %v, want %v by\n%s", who, op, got, want, n.text())
	}
}

func (n *naive) text() string {
	lines := make([]string, 0, len(n.bindings))
	for _, b := range n.bindings {
		lines = append(lines, b.String())
	}
	return strings.Join(lines, "\n")
}

func sameBindings(s *Set, want []Binding) bool {
	got := slices.Collect(s.All())
	return len(got) == s.Len() && len(got) == len(want) && !slices.ContainsFunc(want, func(b Binding) bool { return !slices.Contains(got, b) })
}

// Whatever a filter says, it chooses what it chooses in Kafka: by name, by all that concerns a name, or everything.
func TestFilters(t *testing.T) {
	set := NewSet(
		Binding{Topic, Literal, "orders", "User:a", "*", Read, Allow}, Binding{Topic, Prefixed, "ord", "User:b", "*", Read, Allow},
		Binding{Topic, Literal, "*", "User:c", "10.0.0.1", Write, Deny}, Binding{Group, Literal, "orders", "User:a", "*", Read, Allow},
	)
	any := Filter{Resource: AnyResource, Pattern: AnyPattern, Operation: AnyOperation, Permission: AnyPermission}
	for _, c := range []struct {
		what   string
		change func(*Filter)
		want   string // the names of users
	}{
		{"everything", func(*Filter) {}, "c a b a"},
		{"a type", func(f *Filter) { f.Resource = Topic }, "c a b"},
		{"a name", func(f *Filter) { f.Name = new("orders") }, "a a"},
		{"a prefix", func(f *Filter) { f.Name, f.Pattern = new("ord"), Prefixed }, "b"},
		{"what concerns a topic", func(f *Filter) { f.Resource, f.Name, f.Pattern = Topic, new("orders"), Match }, "c a b"},
		{"what concerns another", func(f *Filter) { f.Resource, f.Name, f.Pattern = Topic, new("order"), Match }, "c b"},
		{"what concerns anything", func(f *Filter) { f.Pattern = Match }, "c a b a"},
		{"a principal", func(f *Filter) { f.Principal = new("User:a") }, "a a"},
		{"a host", func(f *Filter) { f.Host = new("10.0.0.1") }, "c"},
		{"an operation", func(f *Filter) { f.Operation = Write }, "c"},
		{"a permission", func(f *Filter) { f.Permission = Allow }, "a b a"},
	} {
		f := any
		c.change(&f)
		var users []string
		for _, b := range set.Matching(f) {
			users = append(users, strings.TrimPrefix(b.Principal, "User:"))
		}
		if got := strings.Join(users, " "); got != c.want || f.Check() != nil {
			t.Errorf("%s: %s, want %s; %v", c.what, got, c.want, f.Check())
		}
	}
}
