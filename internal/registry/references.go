package registry

import (
	"slices"

	"github.com/chronik-stream/chronik/internal/registry/state"
	"github.com/chronik-stream/chronik/internal/security/acl"
)

// readable reports whether the client may read a version. Without the versions that it references, a schema decodes nothing,
// so the permission for a subject extends to them, directly and indirectly. It does not extend to their other versions, and
// an ACL that denies a subject wins.
//
// A client cannot gain a permission this way, because guard lets it reference only what it may already read.
func (c *call) readable(v *state.Version) bool {
	if c.visible(v.Subject) {
		return true
	}
	pending, seen := []*state.Version{v}, map[*state.Version]bool{v: true}
	for i := 0; i < len(pending); i++ {
		if c.denied(pending[i].Subject) {
			continue
		}
		for _, referrer := range c.referrers(pending[i]) {
			if c.visible(referrer.Subject) {
				return true
			}
			if !seen[referrer] {
				pending, seen[referrer] = append(pending, referrer), true
			}
		}
	}
	return false
}

// referrers returns the versions that reference a version, by its subject or by an alias.
func (c *call) referrers(v *state.Version) []*state.Version {
	list := c.referrersBy(v.Subject, v)
	for _, alias := range c.state.AliasesOf(v.Subject) {
		list = append(list, c.referrersBy(alias, v)...)
	}
	return list
}

// referrersBy returns the versions that reference a version by one name, unless an ACL denies that name. It includes the
// soft-deleted ones, which still decode records.
func (c *call) referrersBy(name string, v *state.Version) []*state.Version {
	if c.denied(name) || c.state.Referenced(state.Reference{Subject: name, Version: v.Number}) != v {
		return nil
	}
	return c.state.Referrers(&state.Version{Subject: name, Number: v.Number}, state.All)
}

// guard is a schemas.Guard. Without a version, it requires permission for the whole subject. Its denial does not
// reveal whether the version exists.
func (c *call) guard(subject string, v *state.Version) error {
	if c.visible(subject) || v != nil && c.readable(v) {
		return nil
	}
	return c.require(acl.Describe, subject)
}

// referencedBehindAlias returns the version in the path if a schema references it by a name that is an alias. Clients resolve
// references by that path. If the alias hides a version, the target's version would change the meaning of the schema's ID.
func (c *call) referencedBehindAlias() *state.Version {
	name, errName := state.ParseSubject(c.vars["subject"])
	n, errNumber := c.versionNumber()
	if errName != nil || errNumber != nil || n == state.Latest || c.state.Target(name) == name {
		return nil
	}
	v := c.state.Referenced(state.Reference{Subject: name, Version: n})
	if v == nil || !c.readable(v) {
		return nil
	}
	grantsName := func(referrer *state.Version) bool { return v.Subject == name || c.readable(referrer) }
	if !slices.ContainsFunc(c.referrersBy(name, v), grantsName) {
		return nil
	}
	return v
}

// findVersion runs a search for one version of the subject in the path. Without permission for the subject, the client gets
// a version only if it is readable, and the same denial for every other outcome.
func (c *call) findVersion(search func(subject string) (*state.Version, error)) (*state.Version, error) {
	name, err := state.ParseSubject(c.vars["subject"])
	if err == nil && !c.visible(name) && c.state.Target(name) == name {
		if err := c.takeTurn(); err != nil {
			return nil, err
		}
		if v, err := search(name); err == nil && c.readable(v) {
			return v, nil
		}
	}
	subject, err := c.subject(acl.Describe)
	if err != nil {
		return nil, err
	}
	return search(subject)
}
