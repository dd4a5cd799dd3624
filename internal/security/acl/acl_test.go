package acl

import (
	"net/netip"
	"runtime"
	"testing"
	"weak"
)

func subject(user, address string) Subject {
	return Subject{Principal: "User:" + user, Address: netip.MustParseAddr(address)}
}

func TestDecisions(t *testing.T) {
	set := NewSet(
		Binding{Topic, Prefixed, "orders.", "User:alice", "*", Read, Allow},
		Binding{Topic, Literal, "orders.secret", "User:*", "*", All, Deny},
		Binding{Topic, Literal, "*", "User:bob", "10.0.0.0/8", AlterConfigs, Allow},
		Binding{Topic, Literal, "log", "User:*", "::1", Write, Allow},
	)
	a := (&Settings{SuperUsers: []string{"User:admin"}}).Authorizer(set)
	alice, bob, admin := subject("alice", "10.1.2.3"), subject("bob", "::ffff:10.1.2.3"), subject("admin", "10.1.2.3")
	for _, c := range []struct {
		who  Subject
		op   Operation
		name string
		want bool
		rule string
	}{
		{alice, Read, "orders.new", true, `ALLOW READ on PREFIXED TOPIC "orders." for "User:alice" from "*"`},
		{alice, Describe, "orders.new", true, `ALLOW READ on PREFIXED TOPIC "orders." for "User:alice" from "*"`},
		{alice, Write, "orders.new", false, "no ACL allows it"},
		{alice, Read, "orders", false, "no ACL allows it"},
		{alice, Read, "orders.secret", false, `DENY ALL on LITERAL TOPIC "orders.secret" for "User:*" from "*"`},
		{admin, Read, "orders.secret", true, "super user"},
		{bob, DescribeConfigs, "x", true, `ALLOW ALTER_CONFIGS on LITERAL TOPIC "*" for "User:bob" from "10.0.0.0/8"`},
		{subject("bob", "11.1.2.3"), DescribeConfigs, "x", false, "no ACL allows it"},
		{subject("eve", "::1"), Write, "log", true, `ALLOW WRITE on LITERAL TOPIC "log" for "User:*" from "::1"`},
		{subject("eve", "::2"), Write, "log", false, "no ACL allows it"},
	} {
		got, rule := a.Explain(c.who, c.op, Topic, c.name)
		if got != c.want || rule != c.rule || a.Allowed(c.who, c.op, Topic, c.name) != got {
			t.Errorf("%s %s %s: %v, %s; want %v, %s", c.who.Principal, c.op, c.name, got, rule, c.want, c.rule)
		}
	}
	var none *Authorizer
	if !none.Allowed(alice, Write, Topic, "x") || !none.AllowedAny(alice, Write, Topic) {
		t.Error("without an authorizer something is refused")
	}
}

// Each change of the ACLs makes another Set. Those before it go, although it has most of what they have.
func TestEarlierSetsGo(t *testing.T) {
	topic := func(name string) Binding {
		return Binding{Resource: Topic, Pattern: Literal, Name: name, Principal: "User:a", Host: Wildcard, Operation: Read, Permission: Allow}
	}
	settings := &Settings{}
	next, kept, earlier := func() (*Set, *Edition, weak.Pointer[Set]) {
		first := NewSet(topic("a"))
		next := first.Clone()
		next.Add(topic("b"))
		return next, settings.Authorizer(first).Edition(), weak.Make(first)
	}()
	if settings.Authorizer(next).Edition() == kept {
		t.Error("another Set has the same Edition")
	}
	runtime.GC()
	if earlier.Value() != nil {
		t.Error("a Set or an Edition keeps the Set before")
	}
	runtime.KeepAlive(next)
	runtime.KeepAlive(kept)
}
