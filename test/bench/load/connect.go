package load

import (
	"context"
	"crypto/tls"
	"net"
	"strings"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/sasl/scram"
)

// anybody is the configuration of a client that trusts every certificate. It keeps no session, so each handshake is a full one.
var anybody = &tls.Config{InsecureSkipVerify: true}

// client returns a franz-go client of the brokers.
func (c *config) client(opts ...kgo.Opt) (*kgo.Client, error) {
	opts = append(opts, kgo.SeedBrokers(c.bootstrap...))
	if c.TLS {
		opts = append(opts, kgo.DialTLSConfig(anybody))
	}
	if user, password, ok := strings.Cut(c.SCRAM, ":"); ok {
		opts = append(opts, kgo.SASL(scram.Auth{User: user, Pass: password}.AsSha256Mechanism()))
	}
	return kgo.NewClient(opts...)
}

// dial connects the raw engine.
func (c *config) dial(addr string) (net.Conn, error) {
	if c.TLS {
		return tls.Dial("tcp", addr, anybody)
	}
	return net.Dial("tcp", addr)
}

// connector opens connections one after the other.
type connector struct {
	made int64
	err  error
}

// connect opens as many connections as there are records, from c.Producers at once. Each asks for ApiVersions and is closed.
func connect(ctx context.Context, c *config, m *meter, res *result) error {
	req := kmsg.NewPtrApiVersionsRequest()
	ask := kmsg.NewRequestFormatter(kmsg.FormatterClientID("load")).AppendRequest(nil, req, 0)
	var all []*connector
	for range c.Producers {
		all = append(all, &connector{})
	}
	if err := m.start(); err != nil {
		return err
	}
	forEach(all, func(o *connector) {
		buf := make([]byte, 64<<10)
		for ; o.err == nil && o.made < c.Count/int64(c.Producers) && ctx.Err() == nil; o.made++ {
			var conn net.Conn
			if conn, o.err = c.dial(c.bootstrap[0]); o.err != nil {
				return
			}
			if _, o.err = conn.Write(ask); o.err == nil {
				_, o.err = readFrame(conn, buf)
			}
			conn.Close()
		}
	})
	if err := m.stop(); err != nil {
		return err
	}
	out := &produced{Seconds: round(m.seconds(), 4)}
	var err error
	for _, o := range all {
		out.Records += o.made
		if o.err != nil {
			out.Errors++
			err = o.err
		}
	}
	out.Batches, out.RecordsPerS = out.Records, round(float64(out.Records)/m.seconds(), 1)
	res.Produce = out
	return err
}
