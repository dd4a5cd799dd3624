package command

import (
	"context"
	"fmt"
	"io"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/sasl"

	"github.com/chronik-stream/chronik/internal/client/properties"
)

// oneToken is a mechanism of any name that sends one token.
type oneToken string

func (m oneToken) Name() string { return string(m) }

func (m oneToken) Authenticate(context.Context, string) (sasl.Session, []byte, error) {
	return m, []byte("token"), nil
}

func (oneToken) Challenge([]byte) (bool, []byte, error) { return true, nil, nil }

// pingThrough runs a command against a node that closes the connection in the authentications that closes selects. They
// are counted from 1.
func pingThrough(t *testing.T, mechanism string, closes func(attempt int32) bool) (notes string, _ error) {
	cluster, err := kfake.NewCluster(kfake.NumBrokers(1))
	if err != nil {
		t.Fatal(err)
	}
	defer cluster.Close()
	var attempts atomic.Int32
	cluster.Control(func(req kmsg.Request) (kmsg.Response, error, bool) {
		cluster.KeepControl()
		key := kmsg.Key(req.Key())
		if key == kmsg.SASLAuthenticate && closes(attempts.Add(1)) {
			return nil, io.EOF, true
		}
		return req.ResponseKind(), nil, key == kmsg.SASLHandshake || key == kmsg.SASLAuthenticate
	})
	var stderr strings.Builder
	cmd := &cobra.Command{Use: "ping", SilenceErrors: true, SilenceUsage: true}
	c := NewClient(&Globals{Env: &Env{Out: io.Discard, Err: &stderr}}, cmd)
	c.security = &properties.Security{Logins: []sasl.Mechanism{oneToken(mechanism)}}
	cmd.RunE = func(cmd *cobra.Command, _ []string) error {
		return c.Run(cmd, false, func(ctx context.Context) error { return c.Kafka.Ping(ctx) })
	}
	cmd.SetArgs([]string{"-b", cluster.ListenAddrs()[0], "--timeout", "1m"})
	err = cmd.ExecuteContext(t.Context())
	return stderr.String(), err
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
