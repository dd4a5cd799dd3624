package registry

import (
	"encoding/json"
	"slices"

	"github.com/chronik-stream/chronik/internal/coordinator"
	"github.com/chronik-stream/chronik/internal/coordinator/schemas"
	"github.com/chronik-stream/chronik/internal/schema"
	"github.com/chronik-stream/chronik/internal/security/acl"
)

// requireSettings returns an error unless the client may read the settings of a subject. A client that may change them can.
func (c *call) requireSettings(subject string) error {
	if c.allowed(acl.DescribeConfigs, subject) {
		return nil
	}
	return c.require(acl.Describe, subject)
}

// readScope returns the subject whose settings a request reads, or schemas.Global. Settings do not follow aliases.
func (c *call) readScope() (string, error) {
	subject, err := schemas.ParseSubject(c.vars["subject"])
	if err != nil {
		return "", err
	}
	return subject, c.requireSettings(subject)
}

// writeScope is readScope for a change.
func (c *call) writeScope() (string, error) {
	subject, err := schemas.ParseSubject(c.vars["subject"])
	if err != nil {
		return "", err
	}
	return subject, c.require(acl.AlterConfigs, subject)
}

func (c *call) listConfiguredSubjects() (any, error) {
	return page(c, where(slices.Values(c.state.ConfiguredSubjects()), c.visible), unlimited)
}

func (c *call) getConfig() (any, error) {
	subject, err := c.readScope()
	if err != nil {
		return nil, err
	}
	if c.flag("defaultToGlobal") {
		return c.state.Config(subject), nil
	}
	if own, found := c.state.OwnConfig(subject); found {
		return own, nil
	}
	return nil, schemas.Errorf(schemas.CodeNoSubjectConfig, "Subject '%s' does not have subject-level compatibility configured", subject)
}

// configUpdate is the body of a request that changes settings. It names the level differently than a response does.
type configUpdate struct {
	schemas.Config
	Compatibility schema.Level `json:"compatibility,omitempty"`
}

// apply changes the settings that the body names. A null removes a setting.
func (u *configUpdate) apply(c *schemas.Config, named map[string]json.RawMessage) {
	for name, set := range map[string]func(){
		"alias":              func() { c.Alias = u.Alias },
		"normalize":          func() { c.Normalize = u.Normalize },
		"validateFields":     func() { c.ValidateFields = u.ValidateFields },
		"validateRules":      func() { c.ValidateRules = u.ValidateRules },
		"compatibility":      func() { c.Level = u.Compatibility },
		"compatibilityGroup": func() { c.Group = u.Group },
		"defaultMetadata":    func() { c.DefaultMetadata = u.DefaultMetadata },
		"overrideMetadata":   func() { c.OverrideMetadata = u.OverrideMetadata },
		"defaultRuleSet":     func() { c.DefaultRuleSet = u.DefaultRuleSet },
		"overrideRuleSet":    func() { c.OverrideRuleSet = u.OverrideRuleSet },
	} {
		if named[name] != nil {
			set()
		}
	}
}

func (c *call) updateConfig() (any, error) {
	subject, err := c.writeScope()
	if err != nil {
		return nil, err
	}
	var u configUpdate
	var named map[string]json.RawMessage
	if err := c.decode(&u, &named); err != nil {
		return nil, err
	}
	u.Level = "" // ignored, so the response must not confirm it
	if target, _ := schemas.ParseSubject(u.Alias); target != schemas.Global {
		if err := c.guard(target, nil); err != nil {
			return nil, err
		}
	}
	return u, c.update("alter schema config", subject, func(s *schemas.State, _ int64) ([]coordinator.Record, error) {
		_, records, err := s.UpdateConfig(subject, func(config *schemas.Config) { u.apply(config, named) })
		return records, err
	}, "compatibility", string(u.Compatibility), "alias", u.Alias)
}

func (c *call) deleteConfig() (any, error) {
	subject, err := c.writeScope()
	if err != nil {
		return nil, err
	}
	old := new(schemas.Config)
	return old, c.update("delete schema config", subject, func(s *schemas.State, _ int64) (records []coordinator.Record, err error) {
		*old, records, err = s.DeleteConfig(subject)
		return records, err
	})
}

type modeBody struct {
	Mode schemas.Mode `json:"mode"`
}

func (c *call) getMode() (any, error) {
	subject, err := c.readScope()
	if err != nil {
		return nil, err
	}
	if c.flag("defaultToGlobal") {
		return modeBody{c.state.Mode(subject)}, nil
	}
	if own, found := c.state.OwnMode(subject); found {
		return modeBody{own}, nil
	}
	return nil, schemas.Errorf(schemas.CodeNoSubjectMode, "Subject '%s' does not have subject-level mode configured", subject)
}

func (c *call) setMode() (any, error) {
	subject, err := c.writeScope()
	if err != nil {
		return nil, err
	}
	var body modeBody
	if err := c.decode(&body); err != nil {
		return nil, err
	}
	mode, err := schemas.ParseMode(string(body.Mode))
	if mode == schemas.Import {
		err = c.require(acl.AlterConfigs, schemas.Global)
	}
	if err != nil {
		return nil, err
	}
	force := c.flag("force")
	return modeBody{mode}, c.update("alter schema mode", subject, func(s *schemas.State, _ int64) ([]coordinator.Record, error) {
		return s.SetMode(subject, mode, force)
	}, "mode", string(mode))
}

func (c *call) deleteMode() (any, error) {
	subject, err := c.writeScope()
	if err != nil {
		return nil, err
	}
	old := new(modeBody)
	return old, c.update("delete schema mode", subject, func(s *schemas.State, _ int64) (records []coordinator.Record, err error) {
		old.Mode, records, err = s.DeleteMode(subject)
		return records, err
	})
}
