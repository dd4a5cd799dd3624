package console

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"sync"
	"time"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/chronik-stream/chronik/internal/cli/command"
	"github.com/chronik-stream/chronik/internal/client/properties"
	"github.com/chronik-stream/chronik/internal/client/serde"
	"github.com/chronik-stream/chronik/internal/client/subjects"
	"github.com/chronik-stream/chronik/internal/console"
)

func clientOptions() []kgo.Opt {
	// A page shows what the live nodes know, and does not wait for the others.
	return []kgo.Opt{kgo.ClientID("chronik-console"), kgo.RetryTimeout(2 * time.Second)}
}

// configureAccess decides who may use the console, and as which Kafka user.
func (o *options) configureAccess(cmd *cobra.Command, loopback bool) error {
	connector, err := o.client.Connector(cmd)
	if err != nil {
		return err
	}
	c := &o.config
	if o.signIn || !loopback && !o.anonymous {
		if err := checkSASL(cmd.Context(), connector); err != nil {
			return command.Usagef("users cannot sign in: %v; to admit everyone who can reach %s, add --allow-anonymous", err, o.listen)
		}
		if !loopback && o.certFile == "" {
			c.Logger.Warn("browsers send passwords unencrypted", "advice", "set --tls-cert, or terminate TLS in a proxy")
		}
		c.Access = console.ByPassword
		c.SignIn = func(ctx context.Context, user, password string) (*kgo.Client, error) {
			return signIn(ctx, connector, user, password)
		}
		return o.configureRegistry(cmd, connector)
	}
	identity, err := connector.Security()
	if err != nil {
		return err
	}
	c.User = identity.User
	c.Connect = func(ctx context.Context) (*kgo.Client, error) {
		return connector.Connect(ctx, identity, clientOptions()...)
	}
	if o.anonymous {
		c.Access = console.Anonymous
		c.Logger.Warn("admitting everyone who can reach the console", "address", o.listen, "user", c.User, "read_only", c.ReadOnly)
	}
	return o.configureRegistry(cmd, connector)
}

// configureRegistry decides whether users who sign in share one identity at the schema registry.
func (o *options) configureRegistry(cmd *cobra.Command, connector *command.Connector) error {
	c, address := &o.config, o.schemas.Address()
	if address.Value == "" {
		return nil
	}
	if c.Access == console.ByPassword && connector.RegistryInheritsSASL() {
		c.RegistryOf = func(user, password string) (*subjects.Client, error) {
			return connector.RegistryOf(address, user, password)
		}
		_, err := c.RegistryOf("unused", "unused") // reports a wrong URL at startup
		return err
	}
	registry, err := o.client.Registry(cmd, address)
	c.Decoder.Registry = serde.NewRegistry(registry)
	return err
}

// checkSASL fails if no user could ever sign in. A cluster that is down passes.
func checkSASL(ctx context.Context, connector *command.Connector) error {
	identity, err := connector.SecurityOf("unused", "unused")
	if err == nil && connector.AcceptsAnonymous(ctx, identity) {
		return errors.New("the bootstrap server does not use SASL")
	}
	return err
}

func signIn(ctx context.Context, connector *command.Connector, user, password string) (*kgo.Client, error) {
	identity, err := connector.SecurityOf(user, password)
	if err != nil {
		return nil, err
	}
	cl, err := connector.Connect(ctx, identity, clientOptions()...)
	if errors.Is(err, command.ErrWrongPassword) {
		return nil, command.ErrWrongPassword // without the user's name and the advice about flags
	}
	return cl, err
}

// tlsConfig returns nil without a certificate. It rereads the files from time to time, so a renewal needs no restart.
func (o *options) tlsConfig() (*tls.Config, error) {
	const reloadEvery = 10 * time.Second
	if o.certFile == "" {
		return nil, nil
	}
	current, err := o.loadCertificate()
	if err != nil {
		return nil, command.Usagef("cannot load --tls-cert %s: %v", o.certFile, err)
	}
	var mu sync.Mutex
	loaded := time.Now()
	return &tls.Config{GetCertificate: func(*tls.ClientHelloInfo) (*tls.Certificate, error) {
		mu.Lock()
		defer mu.Unlock()
		if time.Since(loaded) > reloadEvery {
			loaded = time.Now()
			if renewed, err := o.loadCertificate(); err != nil {
				o.config.Logger.Warn("keeping the previous certificate", "error", err)
			} else {
				current = renewed
			}
		}
		return current, nil
	}}, nil
}

func (o *options) loadCertificate() (*tls.Certificate, error) {
	chain, errChain := properties.ReadText(o.certFile)
	key, errKey := properties.ReadText(cmp.Or(o.keyFile, o.certFile))
	pair, err := tls.X509KeyPair([]byte(chain), []byte(key))
	return &pair, cmp.Or(errChain, errKey, err)
}
