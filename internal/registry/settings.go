package registry

import (
	"encoding/json"
	"reflect"
	"slices"
	"strconv"

	"github.com/chronik-stream/chronik/internal/coordinator"
	"github.com/chronik-stream/chronik/internal/registry/state"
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
	subject, err := state.ParseSubject(c.vars["subject"])
	if err != nil {
		return "", err
	}
	return subject, c.requireSettings(subject)
}

// writeScope is readScope for a change.
func (c *call) writeScope() (string, error) {
	subject, err := state.ParseSubject(c.vars["subject"])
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
	if c.flag("startupLevel") { // a copy stores this level in subjects
		return state.Config{Level: c.state.StartupLevel()}, c.checkStartupLevel()
	}
	if c.flag("defaultToGlobal") {
		return c.state.Config(subject), nil
	}
	if own, found := c.state.OwnConfig(subject); found {
		if c.flag("ownLevel") && c.state.InheritsLevel(subject) {
			own.Level = ""
		}
		return own, nil
	}
	return nil, state.Errorf(state.CodeNoSubjectConfig, "Subject '%s' does not have subject-level compatibility configured", subject)
}

func (c *call) deleteConfig() (any, error) {
	subject, err := c.writeScope()
	if err != nil {
		return nil, err
	}
	old := new(state.Config)
	return old, c.update("delete schema config", subject, func(s *state.State, _ int64) (records []coordinator.Record, err error) {
		*old, records, err = s.DeleteConfig(subject)
		return records, err
	})
}

type modeBody struct {
	Mode state.Mode `json:"mode,omitempty"`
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
	return nil, state.Errorf(state.CodeNoSubjectMode, "Subject '%s' does not have subject-level mode configured", subject)
}

func (c *call) setMode() (any, error) {
	subject, err := c.writeScope()
	if err != nil {
		return nil, err
	}
	var body modeBody
	var named map[string]json.RawMessage
	if err := c.decode(&body, &named); err != nil {
		return nil, err
	}
	if err := c.rejectUnknown(reflect.TypeFor[modeBody]()); err != nil {
		return nil, err
	}
	if string(named["mode"]) == "null" {
		_, err := c.removeModes(subject, false)
		return struct {
			Mode *state.Mode `json:"mode"`
		}{}, err
	}
	mode, err := state.ParseMode(string(body.Mode))
	if mode == state.Import {
		err = c.require(acl.AlterConfigs, state.Global)
	}
	if err != nil {
		return nil, err
	}
	force := c.flag("force")
	update := c.update
	if subject == state.Global && mode != state.Import { // IMPORT can delete copied versions
		update = c.updateLocal
	}
	return modeBody{mode}, update("alter schema mode", subject, func(s *state.State, _ int64) ([]coordinator.Record, error) {
		return s.SetMode(subject, mode, force)
	}, "mode", string(mode))
}

func (c *call) deleteMode() (any, error) {
	subject, err := c.writeScope()
	if err != nil {
		return nil, err
	}
	recursive := c.flag("recursive")
	if _, found := c.state.OwnMode(subject); !found && !recursive {
		return nil, state.Errorf(state.CodeSubjectNotFound, "Subject '%s' not found.", subject)
	}
	return c.removeModes(subject, recursive)
}

// removeModes removes the mode of a subject, and returns it. For schemas.Global, recursive includes all subjects.
func (c *call) removeModes(subject string, recursive bool) (*modeBody, error) {
	names := []string{subject}
	if recursive && subject == state.Global {
		names = c.state.SubjectsWithMode()
		for _, name := range append(names, subject) { // the audit log names the last rule
			if err := c.require(acl.AlterConfigs, name); err != nil {
				return nil, err
			}
		}
	}
	old := new(modeBody)
	update := c.update
	if subject == state.Global && !recursive {
		update = c.updateLocal
	}
	return old, update("delete schema mode", subject, func(s *state.State, _ int64) ([]coordinator.Record, error) {
		if mode, found := s.OwnMode(subject); found {
			old.Mode = mode
		}
		return s.DeleteModes(names), nil
	}, "recursive", strconv.FormatBool(recursive))
}
