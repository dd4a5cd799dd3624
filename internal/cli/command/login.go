package command

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"strings"

	"github.com/spf13/cobra"
	"golang.org/x/term"

	"github.com/chronik-stream/chronik/internal/client/properties"
	"github.com/chronik-stream/chronik/internal/config"
)

// properties gathers how to connect and log in: -X goes before the file of --command-config, and that before the environment.
func (c *Client) properties() (*properties.Properties, error) {
	const variable = "CHRONIK_COMMAND_CONFIG"
	if c.fixed != nil {
		return c.fixed, nil
	}
	p := &properties.Properties{}
	fromFlag := c.cmd.Flags().Changed("command-config")
	if err := Filled(c.cmd, "command-config"); err != nil {
		return nil, err
	}
	var err error
	if file := config.Unquoted(c.Getenv(variable)); file != "" && !fromFlag {
		err = p.File(variable, file, c.Environ)
	}
	if err == nil {
		err = p.Environment(c.Environ)
	}
	if err == nil && fromFlag {
		err = p.File("--command-config", c.settings, c.Environ)
	}
	if err == nil {
		err = p.Options("-X", c.options)
	}
	if err != nil {
		return nil, &exitError{ExitUsage, err}
	}
	return p, nil
}

func completeOptions(_ *cobra.Command, _ []string, prefix string) ([]cobra.Completion, cobra.ShellCompDirective) {
	var list []string
	for _, name := range properties.Names() {
		if strings.HasPrefix(name, prefix) {
			list = append(list, name+"=")
		}
	}
	return list, cobra.ShellCompDirectiveNoFileComp | cobra.ShellCompDirectiveNoSpace
}

// askLogin asks for the password with which a user logs in.
func (c *Client) askLogin(user string) (string, error) {
	if c.silent || !c.AtTerminal() {
		return "", Usagef("no password for %s, and standard input is not a terminal; set CHRONIK_CLIENT_SASL_PASSWORD, or sasl.password in the --command-config file", user)
	}
	return c.AskSecret(c.cmd.Context(), fmt.Sprintf("password for %s: ", user))
}

// AtTerminal reports whether a person can be asked.
func (e *Env) AtTerminal() bool {
	in, ok := e.In.(*os.File)
	return ok && term.IsTerminal(int(in.Fd()))
}

// AskSecret asks the person at the terminal for what nobody else should see. Nothing that is typed is shown, from before the question on.
func (e *Env) AskSecret(ctx context.Context, question string) (string, error) {
	at := int(e.In.(*os.File).Fd())
	before, err := term.MakeRaw(at)
	if err != nil {
		return "", fmt.Errorf("cannot prompt for a password on this terminal: %w", err)
	}
	defer func() { _ = term.Restore(at, before) }()
	if e.terminal == nil { // kept, because it may have read more than a line
		e.terminal = term.NewTerminal(struct {
			io.Reader
			io.Writer
		}{e.In, e.Err}, "")
	}
	type answer struct {
		text string
		err  error
	}
	answers := make(chan answer, 1)
	go func() { // ends with the process if that is told to stop
		text, err := e.terminal.ReadPassword(question)
		answers <- answer{text, err}
	}()
	select {
	case a := <-answers:
		if a.err != nil {
			fmt.Fprint(e.Err, "\r\n")
		}
		if a.text == "" {
			return "", Usagef("no password was entered")
		}
		return a.text, nil
	case <-ctx.Done():
		return "", errors.New("interrupted")
	}
}
