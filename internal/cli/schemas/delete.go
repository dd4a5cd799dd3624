package schemas

import (
	"context"
	"fmt"
	"net/http"
	"slices"
	"strconv"
	"strings"

	"github.com/spf13/cobra"

	"github.com/chronik-stream/chronik/internal/cli/command"
	"github.com/chronik-stream/chronik/internal/client/subjects"
)

// deletion is the result of schema delete.
type deletion struct {
	Subject   string `json:"subject"`
	Versions  []int  `json:"versions"`
	Permanent bool   `json:"permanent"`
}

func (c connection) delete() *cobra.Command {
	var (
		version        versionFlag
		permanent, yes bool
	)
	cmd := &cobra.Command{
		Use: "delete SUBJECT", Aliases: []string{"rm"},
		Short: "Delete a subject or one of its versions",
		Long: "Soft-deletes a subject or a version. Its schemas stay readable by ID, so consumers can still decode old records.\n" +
			"After --permanent, records that use a schema cannot be decoded, unless another version has the same ID.",
		Example: "  chronik-server schema delete orders-value --version 3\n  chronik-server schema delete orders-value --permanent --yes",
		Args:    command.RangeArgs(1, 1, "a subject"),
	}
	cmd.Flags().Var(&version, "version", "delete only this version")
	cmd.Flags().BoolVar(&permanent, "permanent", false, "delete permanently")
	cmd.Flags().BoolVarP(&yes, "yes", "y", false, "do not ask for confirmation")
	return c.withRegistry(cmd, func(ctx context.Context, registry *subjects.Client, args []string) error {
		if err := c.checkAlias(ctx, registry, args[0], permanent); err != nil {
			return err
		}
		d, err := selectVersions(ctx, registry, args[0], int(version), permanent)
		if err == nil && permanent && !yes {
			err = c.Confirm(ctx, fmt.Sprintf("Permanently delete %s? Records that use these schemas may become undecodable.", d))
		}
		if err == nil {
			err = d.apply(ctx, registry, version == 0)
			status := subjects.Status(err)
			if mayTakeEffect := status == 0 || status >= http.StatusInternalServerError; err != nil && mayTakeEffect && int(version) == subjects.Latest {
				err = fmt.Errorf("%w; the deletion may still take effect, so repeat it with --version %d, not with latest", err, d.Versions[0])
			}
		}
		if err != nil {
			return err
		}
		return c.Print(command.Result{Value: d, Names: []string{d.Subject}, Table: func(t *command.Table) {
			if permanent {
				t.Line("permanently deleted %s", d.String())
			} else {
				t.Line("soft-deleted %s", d.String())
			}
		}})
	})
}

// selectVersions resolves "latest" once, so that both steps of a permanent deletion affect the same version.
func selectVersions(ctx context.Context, registry *subjects.Client, subject string, number int, permanent bool) (*deletion, error) {
	if number == 0 {
		numbers, err := registry.Versions(ctx, subject, permanent)
		return &deletion{subject, numbers, permanent}, err
	}
	v, err := registry.Version(ctx, subject, number, permanent && number != subjects.Latest)
	if err == nil && permanent && number == subjects.Latest {
		err = rejectAmbiguousLatest(ctx, registry, subject, v.Number)
	}
	return &deletion{subject, []int{v.Number}, permanent}, err
}

// checkAlias protects an operator who wants to remove an alias, because the API deletes the versions of its target. A soft
// deletion keeps the records decodable, so scripts may continue to use an alias for it.
func (c connection) checkAlias(ctx context.Context, registry *subjects.Client, subject string, permanent bool) error {
	config, err := registry.Config(ctx, subject, false)
	if subjects.Status(err) == http.StatusForbidden { // other registries grant deletions without access to settings
		return nil
	}
	target, _ := config["alias"].(string)
	if err != nil || target == "" || target == subject {
		return err
	}
	const remedy = "to remove the alias, run 'chronik-server schema config SUBJECT --reset'"
	if permanent {
		return command.Usagef("%q is an alias of %q; name that subject to delete its versions; %s", subject, target, remedy)
	}
	c.Warn(fmt.Sprintf("%q is an alias, so the deletion applies to %q; %s", subject, target, remedy))
	return nil
}

// rejectAmbiguousLatest protects the live version from an operator who has soft-deleted "latest", and repeats that permanently.
func rejectAmbiguousLatest(ctx context.Context, registry *subjects.Client, subject string, live int) error {
	numbers, err := registry.Versions(ctx, subject, true)
	if highest := slices.Max(append(numbers, live)); highest > live {
		return command.Usagef("--version latest can mean the soft-deleted version %d or the live version %d; specify the number", highest, live)
	}
	return err
}

// apply soft-deletes first, which the API requires before a permanent deletion.
func (d *deletion) apply(ctx context.Context, registry *subjects.Client, wholeSubject bool) error {
	step := func(permanent bool) (err error) {
		if wholeSubject {
			d.Versions, err = registry.DeleteSubject(ctx, d.Subject, permanent)
		} else {
			_, err = registry.DeleteVersion(ctx, d.Subject, d.Versions[0], permanent)
		}
		return err
	}
	errSoft := step(false)
	if !d.Permanent || errSoft != nil && !subjects.IsNotFound(errSoft) {
		return errSoft
	}
	soft := d.String()
	err := step(true)
	if err != nil && errSoft == nil {
		return fmt.Errorf("soft-deleted %s, but the permanent deletion failed: %w", soft, err)
	}
	return err
}

func (d *deletion) String() string {
	noun := "version"
	if len(d.Versions) != 1 {
		noun = "versions"
	}
	var numbers []string
	for _, number := range slices.Sorted(slices.Values(d.Versions)) {
		numbers = append(numbers, strconv.Itoa(number))
	}
	return fmt.Sprintf("%s %s of %q", noun, strings.Join(numbers, ", "), d.Subject)
}
