package subjects

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"strconv"

	"github.com/chronik-stream/chronik/internal/schema"
)

// Global is the subject whose settings are the defaults of the registry.
const Global = ""

// The modes of a registry or a subject.
const (
	ReadWrite        = "READWRITE"
	ReadOnly         = "READONLY"
	ReadOnlyOverride = "READONLY_OVERRIDE"
	Import           = "IMPORT"
)

// Config holds settings by the names under which the API updates them, such as compatibility and alias.
type Config map[string]any

// SettingText formats the value of a setting for an operator.
func SettingText(value any) string {
	if text, ok := value.(string); ok {
		return text
	}
	encoded, _ := json.Marshal(value) // it was decoded from JSON
	return string(encoded)
}

// ConfigPath returns the path of a subject's settings.
func ConfigPath(subject string) string { return subjectPath("/config", subject) }

// asSettings decodes a response that is empty or has a known setting.
func asSettings(result any) *recognized {
	return &recognized{result: result, mayBeEmpty: true, members: []string{
		"compatibilityLevel", "compatibility", "compatibilityGroup", "compatibilityPolicy", "alias", "aliasForDeks", "normalize",
		"validateFields", "validateNames", "validateNewSchemas", "validateRules",
		"defaultMetadata", "overrideMetadata", "defaultRuleSet", "overrideRuleSet",
	}}
}

// Config returns the settings of a subject, which may be empty. With inherit, global settings replace missing ones.
func (c *Client) Config(ctx context.Context, subject string, inherit bool) (Config, error) {
	config := Config{}
	err := c.do(ctx, http.MethodGet, ConfigPath(subject), nil, asSettings(&config), "defaultToGlobal", strconv.FormatBool(inherit))
	return ConfigOf(config), ignoreNotFound(err)
}

// OwnConfig is Config without inheritance, except that Chronik also omits a compatibility level that the subject inherits. Other
// registries ignore that request.
func (c *Client) OwnConfig(ctx context.Context, subject string) (Config, error) {
	config := Config{}
	err := c.do(ctx, http.MethodGet, ConfigPath(subject), nil, asSettings(&config), "defaultToGlobal", "false", "ownLevel", "true")
	return ConfigOf(config), ignoreNotFound(err)
}

// StartupLevel returns the compatibility level that applies while no global one is set. Other registries than Chronik ignore that
// request, and return their global level.
func (c *Client) StartupLevel(ctx context.Context) (string, error) {
	var config struct{ CompatibilityLevel string }
	err := c.do(ctx, http.MethodGet, "/config", nil, asSettings(&config), "defaultToGlobal", "true", "startupLevel", "true")
	return config.CompatibilityLevel, err
}

// ConfigOf converts settings from the form in which a registry returns and stores them.
func ConfigOf(stored map[string]any) Config {
	config := Config{}
	for name, value := range stored {
		if name == "compatibilityLevel" {
			name = "compatibility"
		}
		if value != nil {
			config[name] = schema.WithoutNulls(value)
		}
	}
	return config
}

// UpdateConfig changes the given settings, and keeps the others.
func (c *Client) UpdateConfig(ctx context.Context, subject string, config Config) error {
	var result any
	if config["compatibility"] != nil { // the only setting that every registry has, and confirms
		result = withMember(new(struct{}), "compatibility", "compatibilityLevel")
	}
	return c.do(ctx, http.MethodPut, ConfigPath(subject), config, result)
}

// DeleteConfig removes all settings of a subject, if it has any.
func (c *Client) DeleteConfig(ctx context.Context, subject string) error {
	return ignoreNotFound(c.do(ctx, http.MethodDelete, ConfigPath(subject), nil, nil))
}

// ResetConfig is DeleteConfig, but checks a response that the subject has no settings, with which Karapace also denies access.
func (c *Client) ResetConfig(ctx context.Context, subject string) error {
	err := c.do(ctx, http.MethodDelete, ConfigPath(subject), nil, nil)
	if !IsNotFound(err) {
		return err
	}
	remaining, err := c.OwnConfig(ctx, subject)
	if len(remaining) > 0 {
		return fmt.Errorf("the registry has not removed the settings of %q (HTTP 404); check that your user may change them", subject)
	}
	return err
}

type modeBody struct {
	Mode string `json:"mode"`
}

// Mode returns the mode of a subject, or "" if it has none. With inherit, it then returns the global mode.
func (c *Client) Mode(ctx context.Context, subject string, inherit bool) (string, error) {
	var body modeBody
	err := c.doOptional(ctx, http.MethodGet, subjectPath("/mode", subject), nil, withMember(&body, "mode"),
		"defaultToGlobal", strconv.FormatBool(inherit))
	if isUnsupported(err) { // the subject has no mode, or the registry has no modes
		return "", nil
	}
	return body.Mode, err
}

// SetMode sets the mode of a subject, or removes it if mode is "". Without force, IMPORT requires an empty subject.
func (c *Client) SetMode(ctx context.Context, subject, mode string, force bool) error {
	path := subjectPath("/mode", subject)
	if mode == "" {
		return ignoreNotFound(c.do(ctx, http.MethodDelete, path, nil, nil))
	}
	return c.do(ctx, http.MethodPut, path, modeBody{mode}, withMember(new(struct{}), "mode"), "force", strconv.FormatBool(force))
}

func ignoreNotFound(err error) error {
	if IsNotFound(err) {
		return nil
	}
	return err
}
