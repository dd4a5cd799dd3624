package controller

import (
	"strconv"
	"strings"

	clusterv1 "github.com/chronik-stream/chronik/proto/cluster/v1"

	"github.com/chronik-stream/chronik/internal/security/acl"
)

// createACLs reads ACLs separated by "|": on=2:orders (the number of the type, and the name), prefixed, to=User:alice, from=10.0.0.0/8, op=3.
func createACLs(w words) *clusterv1.CreateAcls {
	c := &clusterv1.CreateAcls{}
	permission := acl.Allow
	if w.verb == "deny" {
		permission = acl.Deny
	}
	for _, w := range w.split() {
		kind, name, _ := strings.Cut(w.get("on", ""), ":")
		n, _ := strconv.Atoi(kind)
		a := &clusterv1.Acl{
			ResourceType: int32(n), PatternType: int32(acl.Literal), Name: name, Principal: w.get("to", "User:*"), Host: w.get("from", "*"),
			Operation: w.int("op", int32(acl.All)), Permission: w.int("permission", int32(permission)),
		}
		if w.has("prefixed") {
			a.PatternType = int32(acl.Prefixed)
		}
		c.Acls = append(c.Acls, a)
	}
	return c
}

// deleteACLs reads filters separated by "|", in the words of createACLs; match is for all that concern the name.
func deleteACLs(w words) *clusterv1.DeleteAcls {
	c := &clusterv1.DeleteAcls{}
	for _, w := range w.split() {
		f := &clusterv1.DeleteAcls_Filter{
			ResourceType: int32(acl.AnyResource), PatternType: int32(acl.AnyPattern), Operation: w.int("op", int32(acl.AnyOperation)), Permission: int32(acl.AnyPermission),
		}
		if kind, name, ok := strings.Cut(w.get("on", ""), ":"); ok {
			n, _ := strconv.Atoi(kind)
			f.ResourceType, f.Name = int32(n), &name
		}
		if to := w.get("to", ""); to != "" {
			f.Principal = &to
		}
		if from := w.get("from", ""); from != "" {
			f.Host = &from
		}
		switch {
		case w.has("match"):
			f.PatternType = int32(acl.Match)
		case w.has("prefixed"):
			f.PatternType = int32(acl.Prefixed)
		}
		c.Filters = append(c.Filters, f)
	}
	return c
}
