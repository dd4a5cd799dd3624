package schemas

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/chronik-stream/chronik/internal/cli/command"
	"github.com/chronik-stream/chronik/internal/client/subjects"
)

// configChange has the flags of schema config.
type configChange struct {
	compatibility, mode, alias string
	normalize, force, reset    bool
}

func (c connection) config() *cobra.Command {
	var change configChange
	cmd := &cobra.Command{
		Use:   "config [SUBJECT]",
		Short: "Show or change the compatibility level, mode and other settings",
		Long: "Applies the given changes, and prints the settings of a subject, or without a subject the global settings.\n" +
			"The compatibility levels are NONE, BACKWARD, FORWARD and FULL, the last three also with _TRANSITIVE.",
		Example: "  chronik-server schema config\n" +
			"  chronik-server schema config orders-value --compatibility FULL_TRANSITIVE\n" +
			"  chronik-server schema config orders-value --reset\n" +
			"  chronik-server schema config --mode READONLY",
		Args: command.RangeArgs(0, 1, "a subject"),
	}
	flags := cmd.Flags()
	command.TextVar(flags, &change.compatibility, "compatibility", "", "level", "compatibility level of new versions")
	command.TextVar(flags, &change.mode, "mode", "", "mode", "READWRITE, READONLY, READONLY_OVERRIDE or IMPORT")
	command.TextVar(flags, &change.alias, "alias", "", "subject", "make the subject an alias of this one")
	flags.BoolVar(&change.normalize, "normalize", false, "normalize schemas before they are registered or looked up")
	flags.BoolVar(&change.force, "force", false, "set the mode IMPORT although schemas exist")
	flags.BoolVar(&change.reset, "reset", false, "first remove the subject's own settings and mode")
	return c.withRegistry(cmd, func(ctx context.Context, registry *subjects.Client, args []string) error {
		subject := subjects.Global
		if len(args) == 1 {
			subject = args[0]
		} else if change.reset || change.alias != "" {
			return command.Usagef("--reset and --alias need a subject")
		}
		if err := command.Filled(cmd, "compatibility", "mode", "alias"); err != nil {
			return err
		}
		if err := change.check(); err != nil {
			return err
		}
		if err := change.apply(ctx, registry, subject, flags.Changed("normalize")); err != nil {
			return err
		}
		return c.printConfig(ctx, registry, subject)
	})
}

// check rejects a misspelled value before the first request, because a change may take several.
func (c configChange) check() error {
	levels := []string{"NONE", "BACKWARD", "FORWARD", "FULL", "BACKWARD_TRANSITIVE", "FORWARD_TRANSITIVE", "FULL_TRANSITIVE"}
	modes := []string{"READWRITE", "READONLY", "READONLY_OVERRIDE", "IMPORT"}
	return cmp.Or(checkChoice("--compatibility", c.compatibility, levels), checkChoice("--mode", c.mode, modes))
}

func checkChoice(flag, value string, choices []string) error {
	if value == "" || slices.Contains(choices, strings.ToUpper(value)) {
		return nil
	}
	return command.Usagef("%s %s: must be one of %s", flag, value, strings.Join(choices, ", "))
}

func (c configChange) apply(ctx context.Context, registry *subjects.Client, subject string, setsNormalize bool) error {
	config := subjects.Config{"compatibility": strings.ToUpper(c.compatibility), "alias": c.alias}
	maps.DeleteFunc(config, func(_ string, value any) bool { return value == "" })
	if setsNormalize {
		config["normalize"] = c.normalize
	}
	if strings.EqualFold(c.mode, subjects.Import) && !c.force {
		if err := checkNoSchemas(ctx, registry, subject); err != nil {
			return err
		}
	}
	mode := strings.ToUpper(c.mode)
	changeSettings := func(ctx context.Context) error {
		switch {
		case c.reset && len(config) > 0:
			return replaceConfig(ctx, registry, subject, config)
		case c.reset:
			return registry.ResetConfig(ctx, subject)
		case len(config) == 0:
			return nil
		}
		return registry.UpdateConfig(ctx, subject, config)
	}
	switch {
	case c.reset || mode != "" && len(config) > 0:
		return c.changeBoth(ctx, registry, subject, mode, changeSettings)
	case mode != "":
		return setMode(ctx, registry, subject, mode)
	}
	return changeSettings(ctx)
}

// replaceConfig takes two requests. If one fails, it restores the settings, which can have metadata and rules that no flag sets.
func replaceConfig(ctx context.Context, registry *subjects.Client, subject string, config subjects.Config) error {
	before, err := registry.OwnConfig(ctx, subject)
	if err != nil {
		return err
	}
	ctx = context.WithoutCancel(ctx)
	err = registry.ResetConfig(ctx, subject)
	if err == nil {
		err = registry.UpdateConfig(ctx, subject, config)
	} else if !subjects.IsTemporary(err) { // otherwise, the deletion may have taken effect
		return err
	}
	if err == nil || len(before) == 0 {
		return err
	}
	if errRestore := registry.UpdateConfig(ctx, subject, before); errRestore != nil {
		return command.WithCode(command.ExitFailed, // keeps the text after an interruption
			fmt.Errorf("%w; the settings were %s, and cannot be restored: %w; check them with 'chronik-server schema config'",
				err, subjects.SettingText(before), errRestore))
	}
	return err
}

// setMode always forces IMPORT, because otherwise the registry permanently deletes all soft-deleted versions.
func setMode(ctx context.Context, registry *subjects.Client, subject, mode string) error {
	if mode == subjects.Import {
		if err := registry.CheckQueries(ctx); err != nil {
			return err
		}
	}
	err := registry.SetMode(ctx, subject, mode, mode == subjects.Import)
	isReadOnly := strings.HasPrefix(mode, subjects.ReadOnly)
	if subjects.Status(err) == http.StatusUnprocessableEntity && isReadOnly {
		if isKarapace, _ := registry.IsKarapace(ctx); isKarapace { // a release with the mode IMPORT
			return missingInKarapace(mode)
		}
	}
	if subjects.Status(err) != http.StatusMethodNotAllowed {
		return err
	}
	switch isKarapace, errHealth := registry.IsKarapace(ctx); {
	case !isKarapace:
		return fmt.Errorf("cannot change the mode: %w", errors.Join(err, errHealth))
	case mode == "" || mode == subjects.ReadWrite:
		return nil
	}
	return missingInKarapace(mode)
}

func missingInKarapace(mode string) error {
	return fmt.Errorf("cannot set the mode %s, because Karapace lacks it; "+
		"to stop changes, stop the clients that register schemas, or revoke their write permissions", mode)
}

// changeBoth changes the settings, and sets or removes the mode. If a step fails, the subject keeps its mode.
func (c configChange) changeBoth(ctx context.Context, registry *subjects.Client, subject, mode string,
	changeSettings func(context.Context) error,
) error {
	before, err := restorableMode(ctx, registry, subject)
	if err != nil {
		return err
	}
	// A read-only mode rejects changes of the settings, and so may the global mode that a reset exposes.
	during := before
	if mode == subjects.ReadWrite || mode == subjects.Import {
		during = mode
	} else if c.reset && strings.HasPrefix(before, subjects.ReadOnly) {
		during = ""
	}
	if during == before {
		if err := changeSettings(ctx); err != nil {
			return err
		}
		return setMode(ctx, registry, subject, mode)
	}
	ctx = context.WithoutCancel(ctx) // an interruption between the steps would leave a read-only subject writable
	err = setMode(ctx, registry, subject, during)
	if err == nil {
		err = changeSettings(ctx)
	} else if !subjects.IsTemporary(err) { // otherwise, the mode may have changed
		return err
	}
	if err == nil && mode != during {
		err = setMode(ctx, registry, subject, mode)
	}
	if err == nil {
		return nil
	}
	if errRestore := setMode(ctx, registry, subject, before); errRestore != nil {
		return command.WithCode(command.ExitFailed, // keeps the text after an interruption
			fmt.Errorf("%w; the mode was %s, and cannot be restored: %w; check it with 'chronik-server schema config'",
				err, cmp.Or(before, "inherited"), errRestore))
	}
	return err
}

// restorableMode returns the subject's own mode, or an error if Confluent may have reported the global override instead.
func restorableMode(ctx context.Context, registry *subjects.Client, subject string) (string, error) {
	own, err := registry.Mode(ctx, subject, false)
	if own != subjects.ReadOnlyOverride || strings.TrimPrefix(subject, ":.:") == subjects.Global {
		return own, err
	}
	switch global, err := registry.Mode(ctx, subjects.Global, true); {
	case subjects.Status(err) == http.StatusForbidden: // permissions on the subject are enough for the change
		return own, nil
	case global == own:
		return "", fmt.Errorf("cannot change the settings of %q, because the global mode is %s; change that mode first", subject, global)
	default:
		return own, err
	}
}

// checkNoSchemas returns an error if a subject has versions, including soft-deleted ones. Global stands for all subjects.
func checkNoSchemas(ctx context.Context, registry *subjects.Client, subject string) error {
	subject = strings.TrimPrefix(subject, ":.:") // the list omits the default context
	names, err := registry.Subjects(ctx, true)
	if slices.Contains(names, subject) || subject == subjects.Global && len(names) > 0 {
		return command.Usagef("schemas exist, and imports skip the compatibility check; confirm the mode IMPORT with --force")
	}
	return err
}

type setting struct {
	Name   string `json:"name"`
	Value  any    `json:"value"`
	Source string `json:"source"` // subject or global
}

func (c connection) printConfig(ctx context.Context, registry *subjects.Client, subject string) error {
	own, errOwn := registry.OwnConfig(ctx, subject)
	effective, errEffective := registry.Config(ctx, subject, true)
	ownMode, errOwnMode := registry.Mode(ctx, subject, false)
	mode, errMode := registry.Mode(ctx, subject, true)
	if err := cmp.Or(errOwn, errEffective, errOwnMode, errMode); err != nil {
		return err
	}
	if mode != "" {
		effective["mode"] = mode
	}
	if ownMode == mode { // the global READONLY_OVERRIDE hides the subject's mode
		own["mode"] = ownMode
	}
	if target, _ := own["alias"].(string); target != "" && target != subject {
		c.Notef("chronik-server: %q is an alias, so its schemas follow the settings and the mode of %q instead", subject, target)
	}
	names, settings := slices.Sorted(maps.Keys(effective)), []setting{}
	for _, name := range names {
		s := setting{name, effective[name], "global"}
		if _, ok := own[name]; ok && subject != subjects.Global {
			s.Source = "subject"
		}
		settings = append(settings, s)
	}
	return c.Print(command.Result{Value: settings, Names: names, Table: func(t *command.Table) {
		t.Head("NAME", "VALUE", "SOURCE")
		for _, s := range settings {
			t.Row(s.Name, subjects.SettingText(s.Value), s.Source)
		}
	}})
}
