package acl

import (
	"fmt"
	"testing"
)

// many has 10,000 ACLs for 1,000 topics: prefixes of teams, names, and some for everybody.
func many() *Set {
	s := &Set{}
	for topic := range 1000 {
		name := fmt.Sprintf("team-%02d.orders.%03d", topic%50, topic)
		for user := range 8 {
			s.Add(Binding{Topic, Literal, name, fmt.Sprintf("User:CN=service-%d-%d,O=Example", topic%100, user), "*", Read, Allow})
		}
		s.Add(Binding{Topic, Prefixed, name[:7+topic%12], fmt.Sprintf("User:CN=service-%d,O=Example", topic), "10.0.0.0/8", All, Allow})
		s.Add(Binding{Topic, Literal, name, Everyone, "192.168.0.0/16", Write, Deny})
	}
	return s
}

// A decision that nobody has kept takes at most 10 us.
func BenchmarkAllowed(b *testing.B) {
	set := many()
	a := (&Settings{SuperUsers: []string{"User:admin", "User:root"}}).Authorizer(set)
	names := make([]string, 1000)
	for topic := range names {
		names[topic] = fmt.Sprintf("team-%02d.orders.%03d", topic%50, topic)
	}
	who := subject("CN=service-7-3,O=Example", "10.1.2.3")
	b.ReportAllocs()
	for i := 0; b.Loop(); i++ {
		a.Allowed(who, Read, Topic, names[i*331%1000])
	}
	b.ReportMetric(float64(set.Len()), "ACLs")
}

func BenchmarkAllowedAny(b *testing.B) {
	a := (&Settings{}).Authorizer(many())
	who := subject("CN=service-999-3,O=Example", "10.1.2.3")
	for b.Loop() {
		a.AllowedAny(who, Write, Topic)
	}
}

// One more ACL costs the same however many there are for a topic.
func BenchmarkChange(b *testing.B) {
	set := many()
	added := Binding{Topic, Literal, "team-07.orders.007", "User:new", "*", Read, Allow}
	for b.Loop() {
		next := set.Clone()
		next.Add(added)
	}
}
