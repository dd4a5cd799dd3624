package admin

import (
	"context"

	"github.com/spf13/cobra"
)

// consent holds the flags of a command that may lower redundancy or discard data.
type consent struct{ yes, dryRun bool }

func (f *consent) add(cmd *cobra.Command, dryRunUsage string) {
	cmd.Flags().BoolVar(&f.dryRun, "dry-run", false, dryRunUsage)
	cmd.Flags().BoolVarP(&f.yes, "yes", "y", false, "do not ask or warn if the change lowers redundancy or discards data")
}

// runRisky calls assess, reports the risks that it returns, and calls apply unless the user declines. Each call has
// its own --timeout, which does not run while the user decides.
func (c *connection) runRisky(cmd *cobra.Command, f consent, assess func(context.Context) ([]string, error), apply func(context.Context) error) error {
	return c.Run(cmd, true, func(untimed context.Context) error {
		ctx, cancel := context.WithTimeout(untimed, c.Timeout)
		defer cancel()
		risks, err := assess(ctx)
		switch {
		case err != nil || f.yes:
		case f.dryRun:
			c.Warn(risks...)
		default:
			err = c.Caution(untimed, risks...)
		}
		if err != nil {
			return err
		}
		ctx, cancel = context.WithTimeout(untimed, c.Timeout)
		defer cancel()
		return apply(ctx)
	})
}
