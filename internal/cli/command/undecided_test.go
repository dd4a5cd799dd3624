package command

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/sasl"

	"github.com/chronik-stream/chronik/internal/client/properties"
	"github.com/chronik-stream/chronik/internal/testutil/wait"
)

// oneToken is a mechanism of any name that sends one token.
type oneToken string

func (m oneToken) Name() string { return string(m) }

func (m oneToken) Authenticate(context.Context, string) (sasl.Session, []byte, error) {
	return m, []byte("token"), nil
}

func (oneToken) Challenge([]byte) (bool, []byte, error) { return true, nil, nil }

// noProvider is a mechanism that cannot reach its identity provider.
type noProvider struct{ oneToken }

func (noProvider) Authenticate(context.Context, string) (sasl.Session, []byte, error) {
	return nil, nil, fmt.Errorf("cannot get a token: %w", &net.OpError{Op: "dial", Err: errors.New("connection refused")})
}

func TestAnUnreachableIdentityProviderIsNamed(t *testing.T) {
	never := func(kmsg.Key, int32) bool { return false }
	err := runThrough(t, noProvider{"OAUTHBEARER"}, never, io.Discard, func(ctx context.Context, c *Client) error { return c.Kafka.Ping(ctx) })
	if err == nil || !strings.Contains(err.Error(), "cannot get a token") {
		t.Errorf("got %v", err)
	}
}

// pingThrough runs a command against a node that closes the connection in the authentications that closes selects. They
// are counted from 1.
func pingThrough(t *testing.T, mechanism string, closes func(attempt int32) bool) (notes string, _ error) {
	var stderr strings.Builder
	err := runThrough(t, oneToken(mechanism), inAuthentication(closes), &stderr, func(ctx context.Context, c *Client) error { return c.Kafka.Ping(ctx) })
	return stderr.String(), err
}

func inAuthentication(closes func(attempt int32) bool) func(kmsg.Key, int32) bool {
	return func(key kmsg.Key, attempt int32) bool { return key == kmsg.SASLAuthenticate && closes(attempt) }
}

// runThrough runs a command against a node that closes the connection at the requests that closes selects.
func runThrough(t *testing.T, login sasl.Mechanism, closes func(key kmsg.Key, attempts int32) bool, stderr io.Writer, do func(context.Context, *Client) error) error {
	cluster, err := kfake.NewCluster(kfake.NumBrokers(1))
	if err != nil {
		t.Fatal(err)
	}
	defer cluster.Close()
	var attempts atomic.Int32
	cluster.Control(func(req kmsg.Request) (kmsg.Response, error, bool) {
		cluster.KeepControl()
		key := kmsg.Key(req.Key())
		if key == kmsg.SASLAuthenticate {
			attempts.Add(1)
		}
		if closes(key, attempts.Load()) {
			return nil, io.EOF, true
		}
		return req.ResponseKind(), nil, key == kmsg.SASLHandshake || key == kmsg.SASLAuthenticate
	})
	cmd := &cobra.Command{Use: "ping", SilenceErrors: true, SilenceUsage: true}
	c := NewClient(&Globals{Env: &Env{Out: io.Discard, Err: stderr}}, cmd)
	c.security = &properties.Security{Logins: []sasl.Mechanism{login}}
	cmd.RunE = func(cmd *cobra.Command, _ []string) error {
		return c.Run(cmd, false, func(ctx context.Context) error { return do(ctx, c) })
	}
	cmd.SetArgs([]string{"-b", cluster.ListenAddrs()[0], "--timeout", "1m"})
	return cmd.ExecuteContext(t.Context())
}

func TestCommandRetriesAnUndecidedAuthentication(t *testing.T) {
	for mechanism, want := range map[string]string{
		properties.ByKerberos: "<nil>",
		properties.ByToken:    "<nil>",
		"PLAIN":               "authentication with PLAIN failed",
	} {
		notes, err := pingThrough(t, mechanism, func(attempt int32) bool { return attempt <= 2 })
		if notes != "" || !strings.Contains(fmt.Sprint(err), want) {
			t.Errorf("%s: got the error %v and the notes %q, want %s", mechanism, err, notes, want)
		}
	}
}

func TestCommandNamesANodeThatIsUndecidedAfterTheProbe(t *testing.T) {
	notes, err := pingThrough(t, properties.ByKerberos, func(attempt int32) bool { return attempt > 1 })
	if err == nil || strings.Count(notes, "its keytab may lack the current key") != 1 {
		t.Errorf("got the error %v and the notes %q", err, notes)
	}
}

// expiring is a mechanism whose credentials suffice only for the probe.
type expiring struct {
	oneToken
	used atomic.Bool
}

func (m *expiring) Authenticate(ctx context.Context, address string) (sasl.Session, []byte, error) {
	if m.used.Swap(true) {
		return nil, nil, errors.New("the ticket has expired")
	}
	return m.oneToken.Authenticate(ctx, address)
}

// lines receives each note separately.
type lines chan string

func (l lines) Write(p []byte) (int, error) {
	l <- string(p)
	return len(p), nil
}

func TestRunningCommandReportsWhyItCannotAuthenticate(t *testing.T) {
	for want, login := range map[string]sasl.Mechanism{
		"the ticket has expired":              &expiring{oneToken: properties.ByKerberos},
		"its keytab may lack the current key": oneToken(properties.ByKerberos),
	} {
		t.Run(want, func(t *testing.T) {
			t.Parallel()
			notes := make(lines, 10)
			err := runThrough(t, login, inAuthentication(func(attempt int32) bool { return attempt > 1 }), notes, func(ctx context.Context, c *Client) error {
				wait.For(t, "a note", func() error {
					if err := c.Kafka.Ping(ctx); len(notes) == 0 {
						return fmt.Errorf("there is none, and the request returns %w", err)
					}
					return nil
				})
				return nil
			})
			if note := <-notes; err != nil || !strings.Contains(note, want) || len(notes) > 0 {
				t.Errorf("got the error %v, the note %q and %d more", err, note, len(notes))
			}
		})
	}
}

func TestCommandReportsAMissingTicketOnce(t *testing.T) {
	for name, c := range map[string]struct {
		handle func(*Client, error) error
		notes  int
	}{
		"ignored":  {func(*Client, error) error { return nil }, 1},
		"noted":    {func(c *Client, err error) error { return c.Failf("no offsets: %v", err) }, 1},
		"returned": {func(_ *Client, err error) error { return err }, 0},
	} {
		var stderr strings.Builder
		_ = runThrough(t, &expiring{oneToken: properties.ByKerberos}, func(kmsg.Key, int32) bool { return false }, &stderr,
			func(ctx context.Context, client *Client) error { return c.handle(client, client.Kafka.Ping(ctx)) })
		if strings.Count(stderr.String(), "the ticket has expired") != c.notes {
			t.Errorf("%s: got the notes %q, want %d", name, &stderr, c.notes)
		}
	}
}

func TestCommandExplainsAnUnmappedPrincipalInKafka(t *testing.T) {
	afterAuthentication := func(key kmsg.Key, attempts int32) bool { return attempts > 0 && key != kmsg.SASLAuthenticate }
	err := runThrough(t, oneToken(properties.ByKerberos), afterAuthentication, io.Discard,
		func(ctx context.Context, c *Client) error { return c.Kafka.Ping(ctx) })
	if !strings.Contains(fmt.Sprint(err), "sasl.kerberos.principal.to.local.rules") {
		t.Errorf("got the error %v", err)
	}
}
