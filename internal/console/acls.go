package console

import (
	"cmp"
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/chronik-stream/chronik/internal/client"
	"github.com/chronik-stream/chronik/internal/security/acl"
)

type aclsPage struct {
	list[acl.Binding]
	Disabled   bool // the cluster has no authorizer
	Operations []acl.Operation
	Resources  []acl.ResourceType
	Test       *verdict
}

func (r *request) acls() (any, error) {
	all, err := client.AllACLs(r.ctx, r.kafka)
	if errors.Is(err, kerr.SecurityDisabled) {
		return aclsPage{Disabled: true}, nil
	}
	if err != nil {
		return nil, err
	}
	slices.SortStableFunc(all, func(a, b acl.Binding) int { return cmp.Compare(a.Principal, b.Principal) })
	p := aclsPage{
		list: filter(r, all, acl.Binding.String),
		Operations: []acl.Operation{
			acl.Read, acl.Write, acl.Describe, acl.Create, acl.Delete, acl.Alter, acl.DescribeConfigs, acl.AlterConfigs,
			acl.ClusterAction, acl.IdempotentWrite, acl.TwoPhaseCommit,
		},
		Resources: []acl.ResourceType{acl.Topic, acl.Group, acl.TransactionalID, acl.Cluster},
	}
	if r.get("user") != "" {
		if p.Test, err = r.testACL(); err != nil {
			p.Test = &verdict{"warn", "Cannot test this access.", []string{explain(err).Message}}
		}
	}
	return p, nil
}

func (r *request) testACL() (_ *verdict, err error) {
	b := r.binding()
	b.Pattern, b.Permission = acl.Literal, acl.Allow
	if err := b.Check(); err != nil {
		return nil, err
	}
	who := acl.Subject{Principal: b.Principal}
	if b.Host != acl.Wildcard {
		if who.Address, err = netip.ParseAddr(b.Host); err != nil {
			return nil, client.Invalidf("the host must be an IP address, such as 10.0.0.7")
		}
	}
	var notes []string
	authorizer, err := client.Authorizer(r.ctx, r.kafka, func(settings string, why error) {
		notes = append(notes, fmt.Sprintf("ignoring %s, which cannot be read: %s", settings, client.ErrorText(why, "")))
	})
	if err != nil {
		return nil, err
	}
	allowed, rule := authorizer.Explain(who, b.Operation, b.Resource, b.Name)
	if allowed {
		return &verdict{"good", "Allowed: " + rule, notes}, nil
	}
	return &verdict{"bad", "Denied: " + rule, notes}, nil
}

// binding returns the ACL that the parameters specify. It may be invalid.
func (r *request) binding() acl.Binding {
	b := acl.Binding{
		Principal: cmp.Or(r.form.Get("principal"), client.Principal(r.get("user"))), Host: cmp.Or(r.get("host"), acl.Wildcard),
		Resource: named(r.get("resource"), acl.Topic, acl.User), Name: r.form.Get("name"), Pattern: named(r.get("pattern"), acl.Literal, acl.Prefixed),
		Operation: named(r.get("operation"), acl.All, acl.TwoPhaseCommit), Permission: named(r.get("permission"), acl.Deny, acl.Allow),
	}
	if b.Resource == acl.Cluster {
		b.Name = acl.ClusterName
	}
	return b
}

// named returns the constant from first to last that has a name, or 0.
func named[E ~int8](name string, first, last E) E {
	for e := first; e <= last; e++ {
		if fmt.Sprint(e) == name {
			return e
		}
	}
	return 0
}

func (r *request) createACL() (outcome, error) {
	b := r.binding()
	if err := b.Check(); err != nil {
		return outcome{}, client.Invalidf("%v", err)
	}
	results, err := client.CreateACLs(r.ctx, r.kafka, []acl.Binding{b})
	if err != nil {
		return outcome{}, err
	}
	return noticef("Created an ACL for %s", b.Principal), client.KafkaError(results[0].ErrorCode, results[0].ErrorMessage)
}

func (r *request) deleteACL() (outcome, error) {
	b := r.binding()
	if err := r.confirm(strings.TrimPrefix(b.Principal, "User:"), "Delete ACL", fmt.Sprintf("This deletes the rule %s.", b)); err != nil {
		return outcome{}, err
	}
	results, err := client.DeleteACLs(r.ctx, r.kafka, []acl.Binding{b})
	if err != nil {
		return outcome{}, err
	}
	return noticef("Deleted an ACL of %s", b.Principal), client.KafkaError(results[0].ErrorCode, results[0].ErrorMessage)
}
