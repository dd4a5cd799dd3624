package registry

import (
	"slices"
	"strconv"

	"github.com/chronik-stream/chronik/internal/coordinator"
	"github.com/chronik-stream/chronik/internal/registry/state"
	"github.com/chronik-stream/chronik/internal/security/acl"
)

func (c *call) listSubjects() (any, error) {
	return page(c, where(c.state.Subjects(c.subjectPrefix(), c.listFilter()), c.visible), unlimited)
}

func (c *call) listVersions() (any, error) {
	subject, err := c.subject(acl.Describe)
	if err != nil {
		return nil, err
	}
	var numbers []int32
	for _, v := range c.state.Versions(subject, c.listFilter()) {
		if v.Deleted && c.flag("deletedAsNegative") {
			numbers = append(numbers, -v.Number)
		} else {
			numbers = append(numbers, v.Number)
		}
	}
	exists := c.filter()
	if c.flag("deletedOnly") { // a subject without soft-deleted versions has an empty list
		exists = state.All
	}
	if err := c.state.CheckSubject(subject, exists); err != nil {
		return nil, err
	}
	return page(c, slices.Values(numbers), unlimited)
}

// version returns the version in the path.
func (c *call) version(f state.Filter) (*state.Version, error) {
	if v := c.referencedBehindAlias(); v != nil {
		return c.state.Version(v.Subject, v.Number, f)
	}
	return c.findVersion(func(subject string) (*state.Version, error) {
		n, err := c.versionNumber()
		if err != nil {
			return nil, err
		}
		return c.state.Version(subject, n, f)
	})
}

// found formats the result of a search.
func (c *call) found(v *state.Version, err error) (*entity, error) {
	if err != nil {
		return nil, err
	}
	return c.formatted(v, c.state.SchemaOf(v))
}

func (c *call) getVersion() (any, error) { return c.found(c.version(c.filter())) }

func (c *call) getVersionText() (any, error) { return textOf(c.found(c.version(c.filter()))) }

func (c *call) getLatestWithMetadata() (any, error) {
	subject, err := c.subject(acl.Describe)
	if err != nil {
		return nil, err
	}
	keys, values, properties := c.query["key"], c.query["value"], map[string]string{}
	for i := range min(len(keys), len(values)) {
		properties[keys[i]] = values[i]
	}
	if err := c.takeTurn(); err != nil {
		return nil, err
	}
	return c.found(c.state.LatestWith(subject, properties, c.filter()))
}

func (c *call) listReferrers() (any, error) {
	v, err := c.version(state.All)
	if err != nil {
		return nil, err
	}
	var ids []int32
	for _, referrer := range c.state.Referrers(v, c.filter()) {
		if c.visible(referrer.Subject) {
			ids = append(ids, referrer.ID)
		}
	}
	return page(c, slices.Values(slices.Compact(ids)), unlimited)
}

func (c *call) deleteSubject() (any, error) {
	subject, err := c.subject(acl.Delete)
	if err != nil {
		return nil, err
	}
	permanent := c.flag("permanent")
	var numbers []int32
	err = c.update("delete subject", subject, func(s *state.State, _ int64) (records []coordinator.Record, err error) {
		numbers, records, err = s.DeleteSubject(subject, permanent)
		return records, err
	}, "permanent", strconv.FormatBool(permanent))
	return &numbers, err
}

func (c *call) deleteVersion() (any, error) {
	subject, err := c.subject(acl.Delete)
	if err != nil {
		return nil, err
	}
	n, err := c.versionNumber()
	if err != nil {
		return nil, err
	}
	permanent := c.flag("permanent")
	var deleted int32
	err = c.update("delete schema version", subject, func(s *state.State, _ int64) (records []coordinator.Record, err error) {
		deleted, records, err = s.DeleteVersion(subject, n, permanent)
		return records, err
	}, "version", c.vars["version"], "permanent", strconv.FormatBool(permanent))
	return &deleted, err
}
