package command

import (
	"context"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/chronik-stream/chronik/internal/client/properties"
	"github.com/chronik-stream/chronik/internal/platform/vfs"
	"github.com/chronik-stream/chronik/internal/security/certs"
)

// Connector creates Kafka clients for a command that runs indefinitely, possibly for several users.
type Connector struct {
	flags    *Client
	settings *properties.Properties
	seeds    []string
}

// Connector reads the client's flags and properties. It does not contact the cluster.
func (c *Client) Connector(cmd *cobra.Command) (*Connector, error) {
	if c.Timeout <= 0 {
		return nil, Usagef("--timeout %v: must be greater than 0", c.Timeout)
	}
	c.cmd = cmd
	settings, err := c.properties()
	if err != nil {
		return nil, err
	}
	seeds, err := c.seeds(settings)
	return &Connector{c, settings, seeds}, err
}

// Security returns the configured identity. It may prompt for a password.
func (c *Connector) Security() (*properties.Security, error) {
	s, err := c.settings.Security(c.flags.askLogin)
	if err != nil {
		return nil, WithCode(ExitUsage, err)
	}
	return s, nil
}

// SecurityOf returns the identity of another user, with the configured TLS settings and mechanism.
func (c *Connector) SecurityOf(user, password string) (*properties.Security, error) {
	return c.settings.SecurityOf(user, password)
}

// Connect returns a client after a bootstrap server has accepted the identity.
func (c *Connector) Connect(ctx context.Context, identity *properties.Security, opts ...kgo.Opt) (*kgo.Client, error) {
	client := c.client(identity)
	ctx, cancel := context.WithTimeout(ctx, client.Timeout)
	defer cancel()
	if _, err := client.findReachable(ctx, c.seeds); err != nil {
		return nil, err
	}
	return client.NewKafkaClient(opts)
}

// AcceptsAnonymous reports whether a bootstrap server serves a client that has the TLS settings of identity and does
// not use SASL.
func (c *Connector) AcceptsAnonymous(ctx context.Context, identity *properties.Security) bool {
	client := c.client(&properties.Security{TLS: identity.TLS})
	ctx, cancel := context.WithTimeout(ctx, client.Timeout)
	defer cancel()
	_, err := client.findReachable(ctx, c.seeds)
	return err == nil
}

func (c *Connector) client(identity *properties.Security) *Client {
	client := &Client{Globals: c.flags.Globals, Timeout: c.flags.Timeout, cmd: c.flags.cmd, security: identity, reachable: c.seeds}
	client.stores = rereadable(c.settings)
	client.observer.stop = func() {} // one user's rejected credentials do not end the command
	return client
}

// rereadable returns a copy of the properties that rejects stores in pipes, which can be read only once.
func rereadable(p *properties.Properties) *properties.Properties {
	p = new(*p)
	p.ReadFile = func(name string) ([]byte, error) { return vfs.ReadNamed(vfs.OS{}, name, certs.MaxStore) }
	return p
}
