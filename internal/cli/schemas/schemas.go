// Package schemas implements the schema commands. They use Confluent's HTTP API, and so work with other registries too.
package schemas

import (
	"context"
	"slices"
	"strconv"
	"strings"

	"github.com/spf13/cobra"

	"github.com/chronik-stream/chronik/internal/cli/command"
	"github.com/chronik-stream/chronik/internal/client/subjects"
)

// client has the flags that all schema commands share.
type connection struct{ *command.Client }

// Command returns the schema command.
func Command(g *command.Globals) *cobra.Command {
	cmd := &cobra.Command{
		Use: "schema", Aliases: []string{"schemas"},
		Short: "Manage the subjects of a schema registry",
		Long: "Manages a schema registry through Confluent's HTTP API. The ssl.* client properties apply to an HTTPS URL.\n" +
			"With the prefix schema.registry., a key store or trust store applies only to the registry.\n" +
			"Credentials come from the URL, basic.auth.user.info or the bearer.auth properties of Confluent's clients.\n" +
			"With -X basic.auth.credentials.source=SASL_INHERIT, the registry gets the SASL credentials instead.",
	}
	c := connection{command.NewRegistryClient(g, cmd)}
	return command.WithSubcommands(cmd, c.list(), c.get(), c.register(), c.check(), c.delete(), c.config(), c.copy())
}

// withRegistry completes a command that works on one registry, and whose first argument is a subject.
func (c connection) withRegistry(cmd *cobra.Command, run func(ctx context.Context, registry *subjects.Client, args []string) error) *cobra.Command {
	var address command.RegistryAddress
	address.Add(cmd)
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		if slices.Contains(args, "") {
			return command.Usagef("%s got an empty argument: %s", command.Path(cmd), cmd.UseLine())
		}
		registry, err := c.Registry(cmd, address)
		if err != nil {
			return err
		}
		defer registry.Close()
		return c.ExplainRegistry(run(cmd.Context(), registry, args))
	}
	return cmd
}

// versionFlag is a version number, subjects.Latest, or 0 if the flag is absent.
type versionFlag int

func (v *versionFlag) String() string { return strconv.Itoa(int(*v)) }

// Type implements pflag.Value.
func (*versionFlag) Type() string { return "n|latest" }

// Set implements pflag.Value.
func (v *versionFlag) Set(text string) error {
	if strings.EqualFold(text, "latest") {
		*v = subjects.Latest
		return nil
	}
	n, err := strconv.ParseInt(text, 10, 32)
	if *v = versionFlag(n); err != nil || n < 1 {
		return command.Usagef("must be a positive number or latest")
	}
	return nil
}
