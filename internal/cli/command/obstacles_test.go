package command

import (
	"context"
	"io"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/sasl"

	"github.com/chronik-stream/chronik/internal/client/properties"
	"github.com/chronik-stream/chronik/internal/security/kerberos"
)

func TestLookupsSkipABrokerThatRejectsTheTicket(t *testing.T) {
	cluster, err := kfake.NewCluster(kfake.NumBrokers(2))
	if err != nil {
		t.Fatal(err)
	}
	defer cluster.Close()
	var rejections atomic.Int32
	cluster.Control(func(req kmsg.Request) (kmsg.Response, error, bool) {
		cluster.KeepControl()
		resp := req.ResponseKind()
		result, isToken := resp.(*kmsg.SASLAuthenticateResponse)
		if isToken && cluster.CurrentNode() == 1 {
			rejections.Add(1)
			result.ErrorCode = kerr.SaslAuthenticationFailed.Code
		}
		return resp, nil, isToken || kmsg.Key(req.Key()) == kmsg.SASLHandshake
	})
	var notes strings.Builder
	cmd := &cobra.Command{Use: "lookup", SilenceErrors: true, SilenceUsage: true}
	c := NewClient(&Globals{Env: &Env{Out: io.Discard, Err: &notes}}, cmd)
	c.security = &properties.Security{Logins: []sasl.Mechanism{oneToken(properties.ByKerberos)}, Kerberos: &kerberos.Client{}}
	cmd.RunE = func(cmd *cobra.Command, _ []string) error {
		return c.Run(cmd, false, func(ctx context.Context) error {
			for rejections.Load() < 2 { // the client picks a random broker for each lookup
				if _, err := c.Kafka.Request(ctx, kmsg.NewPtrMetadataRequest()); err != nil {
					return err
				}
			}
			return nil
		})
	}
	brokers := cluster.ListenAddrs()
	cmd.SetArgs([]string{"-b", brokers[0], "--timeout", "1m"})
	err = cmd.ExecuteContext(t.Context())
	if err != nil || strings.Count(notes.String(), brokers[1]+" rejected the Kerberos ticket") != 1 {
		t.Errorf("got the error %v and the notes %q", err, &notes)
	}
}
