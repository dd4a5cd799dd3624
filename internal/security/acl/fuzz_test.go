package acl

import (
	"net/netip"
	"strings"
	"testing"

	"github.com/chronik-stream/chronik/internal/testutil/alloctest"
)

// Any binding that Check lets through can be added, found, used and removed, with little memory.
func FuzzBinding(f *testing.F) {
	f.Add(int8(2), int8(4), "orders.", "User:alice", "10.0.0.0/8", int8(3), int8(3), "orders.new")
	f.Add(int8(2), int8(3), "*", "User:*", "::ffff:10.0.0.0/104", int8(2), int8(2), "a")
	f.Add(int8(4), int8(3), "kafka-cluster", ":", "fe80::1%eth0", int8(9), int8(3), "\xff")
	f.Add(int8(2), int8(3), "*", "User:*", "::ffff:"+strings.Repeat("\xef", 4000)+"/104", int8(2), int8(3), "a")
	f.Fuzz(func(t *testing.T, on, pattern int8, name, principal, host string, op, permission int8, asked string) {
		b := Binding{ResourceType(on), PatternType(pattern), name, principal, host, Operation(op), Permission(permission)}
		who := Subject{Principal: principal, Address: netip.MustParseAddr("10.0.0.1")}
		var (
			err     error
			set     *Set
			allowed bool
			rule    string
		)
		used := alloctest.Bytes(func() {
			err, set = b.Check(), NewSet(b)
			allowed, rule = (&Settings{}).Authorizer(set).Explain(who, b.Operation, b.Resource, asked)
		})
		if input := len(name) + len(principal) + len(host) + len(asked); used > alloctest.Allowed(input) {
			t.Errorf("%d bytes for an input of %d", used, input)
		}
		if strings.ContainsAny(rule, "\n\r\x1b") {
			t.Errorf("a rule of several lines: %q", rule)
		}
		if err != nil {
			return
		}
		matches := name == asked || name == Wildcard && b.Pattern == Literal || b.Pattern == Prefixed && strings.HasPrefix(asked, name)
		if b.Host == Wildcard && allowed != (matches && b.Permission == Allow) {
			t.Errorf("%s: %q is allowed: %v", b, asked, allowed)
		}
		if !set.Has(b) || set.Add(b) || !set.Remove(b) || set.Len() != 0 {
			t.Errorf("%s is not there once", b)
		}
	})
}
