package registry

import (
	"cmp"
	"encoding/json"
	"maps"
	"net/http"
	"reflect"
	"slices"

	"github.com/chronik-stream/chronik/internal/coordinator"
	"github.com/chronik-stream/chronik/internal/registry/state"
	"github.com/chronik-stream/chronik/internal/schema"
)

// configUpdate is the body of a request that changes settings, and of its response. It names the level differently than
// the response to a GET does.
type configUpdate struct {
	state.Config
	Compatibility schema.Level `json:"compatibility,omitempty"`
}

// setters returns a function for each setting that copies it from the update. A null removes a setting.
func (u *configUpdate) setters(c *state.Config) map[string]func() {
	setLevel := func() { c.Level = u.Compatibility }
	return map[string]func(){
		"alias":               func() { c.Alias = u.Alias },
		"normalize":           func() { c.Normalize = u.Normalize },
		"validateFields":      func() { c.ValidateFields = u.ValidateFields },
		"validateNames":       func() { c.ValidateNames = u.ValidateNames },
		"validateNewSchemas":  func() { c.ValidateNew = u.ValidateNew },
		"validateRules":       func() { c.ValidateRules = u.ValidateRules },
		"compatibility":       setLevel,
		"compatibilityLevel":  setLevel,
		"compatibilityPolicy": func() { c.Policy = u.Policy },
		"compatibilityGroup":  func() { c.Group = u.Group },
		"defaultMetadata":     func() { c.DefaultMetadata = u.DefaultMetadata },
		"overrideMetadata":    func() { c.OverrideMetadata = u.OverrideMetadata },
		"defaultRuleSet":      func() { c.DefaultRuleSet = u.DefaultRuleSet },
		"overrideRuleSet":     func() { c.OverrideRuleSet = u.OverrideRuleSet },
	}
}

func unsupportedSetting(name, why string) error {
	return state.Errorf(http.StatusUnprocessableEntity, "The setting %.60q is not supported%s.", name, why)
}

// checkUpdate rejects the settings that would have no effect, and an empty level.
func (c *call) checkUpdate(subject string, u *configUpdate, named map[string]json.RawMessage) error {
	names, setters := slices.Sorted(maps.Keys(named)), u.setters(nil)
	if len(names) > 0 && !slices.ContainsFunc(names, func(name string) bool { return setters[name] != nil }) {
		return unsupportedSetting(names[0], "; check its spelling")
	}
	if err := c.rejectUnknown(reflect.TypeFor[configUpdate]()); err != nil {
		return err
	}
	switch {
	case string(named["compatibility"]) == `""` && u.Level == "": // an unset variable in a script must not remove the level
		return state.Errorf(state.CodeInvalidLevel, "The compatibility level is empty; name a level, or send null to remove it.")
	case u.ValidateRules != nil && *u.ValidateRules:
		return unsupportedSetting("validateRules", ", because only clients evaluate rules; remove it, or set it to false")
	case u.Alias != "" && subject == state.Global:
		return unsupportedSetting("alias", " globally; set it for a subject")
	case u.ValidateNames != nil:
		return c.o.RequireLevel("changes of validateNames")
	case u.ValidateNew != nil:
		return c.o.RequireLevel("changes of validateNewSchemas")
	case u.Policy != "":
		return c.o.RequireLevel("changes of compatibilityPolicy")
	}
	return nil
}

func (c *call) updateConfig() (any, error) {
	subject, err := c.writeScope()
	if err != nil {
		return nil, err
	}
	var u configUpdate
	var named map[string]json.RawMessage
	var sent struct{ DefaultMetadata, OverrideMetadata sentMetadata }
	if err := c.decode(&u, &named, &sent); err != nil {
		return nil, err
	}
	sent.DefaultMetadata.removeNulls(u.DefaultMetadata)
	sent.OverrideMetadata.removeNulls(u.OverrideMetadata)
	if err := c.checkUpdate(subject, &u, named); err != nil {
		return nil, err
	}
	u.Compatibility = cmp.Or(u.Compatibility, u.Level)
	if u.Level == "" { // clients with one type for requests and responses send a null
		delete(named, "compatibilityLevel")
	}
	if target, _ := state.ParseSubject(u.Alias); target != state.Global {
		if err := c.guard(target, nil); err != nil {
			return nil, err
		}
	}
	edit := func(config *state.Config) {
		for name, set := range u.setters(config) {
			if named[name] != nil {
				set()
			}
		}
	}
	result := new(configUpdate)
	return result, c.update("alter schema config", subject, func(s *state.State, _ int64) (records []coordinator.Record, err error) {
		result.Config, records, err = s.UpdateConfig(subject, edit)
		result.Compatibility, result.Level = result.Level, ""
		return records, err
	}, "compatibility", string(u.Compatibility), "alias", u.Alias)
}
