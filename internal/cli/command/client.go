package command

import (
	"context"
	"errors"
	"fmt"
	"net"
	"strings"
	"sync/atomic"
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/chronik-stream/chronik/internal/client"
	"github.com/chronik-stream/chronik/internal/client/properties"
)

// RetryPause is how long after one try the next one comes.
const RetryPause = 50 * time.Millisecond

// Client has the flags of a command for a cluster, and its connection once that is open.
type Client struct {
	*Globals
	bootstrap string
	settings  string        // of --command-config
	options   []string      // of -X
	Format    string        // of --format
	Timeout   time.Duration // of --timeout
	Alters    bool          // the command changes what it first has the cluster describe: the right to alter is enough for both
	Needs     string        // the rights that the command needs together, as flags of 'acl create'; "": those of its requests

	cmd       *cobra.Command
	fixed     *properties.Properties // replace those of the command, unless nil
	mechanism atomic.Int32           // which of the logins the cluster takes
	silent    bool                   // nobody can be asked
	security  *properties.Security   // how to connect and log in
	stores    *properties.Properties // name the TLS stores to read again for each connection, unless nil
	observer  observer
	obstacles obstacles
	reachable []string     // addresses that answer
	Kafka     *kgo.Client  // open while the function given to Run runs
	Admin     *kadm.Client // over the same connections
}

// NewClient gives a command, and those below it, the flags of a client.
func NewClient(g *Globals, cmd *cobra.Command) *Client {
	c := &Client{Globals: g}
	c.AddFlags(cmd)
	return c
}

// AddFlags adds --bootstrap-server, --command-config, -X, --format and --timeout.
func (c *Client) AddFlags(cmd *cobra.Command) {
	flags := cmd.PersistentFlags()
	c.addLoginFlags(cmd)
	c.AddBootstrapFlag(flags)
	FormatVar(flags, &c.Format)
	flags.DurationVar(&c.Timeout, "timeout", 10*time.Second, "how long to wait for the cluster")
	_ = cmd.RegisterFlagCompletionFunc("format", cobra.FixedCompletions(formats, cobra.ShellCompDirectiveNoFileComp))
}

// AddBootstrapFlag adds --bootstrap-server.
func (c *Client) AddBootstrapFlag(flags *pflag.FlagSet) {
	TextVar(flags, &c.bootstrap, "bootstrap-server", "b", "host:port,...", "bootstrap servers (CHRONIK_BOOTSTRAP_SERVER; default "+defaultBootstrap+")")
}

// WithProperties returns a client with the same flags that connects with other properties than those of the command.
func (c *Client) WithProperties(p *properties.Properties) *Client {
	return &Client{Globals: c.Globals, bootstrap: c.bootstrap, Format: c.Format, Timeout: c.Timeout, fixed: p}
}

// addLoginFlags adds --command-config and -X.
func (c *Client) addLoginFlags(cmd *cobra.Command) {
	flags := cmd.PersistentFlags()
	TextVar(flags, &c.settings, "command-config", "", "file", "Kafka client properties for TLS and authentication (CHRONIK_COMMAND_CONFIG)")
	flags.StringArrayVarP(&c.options, "client-option", "X", nil, "client property as `key=value`; librdkafka and rpk names work too; repeatable")
	_ = cmd.RegisterFlagCompletionFunc("client-option", completeOptions)
}

// Run connects and calls do. The context ends after the command's timeout, or, with endless, only with the command.
func (c *Client) Run(cmd *cobra.Command, endless bool, do func(ctx context.Context) error, opts ...kgo.Opt) error {
	connector, err := c.Connector(cmd)
	if err != nil {
		return err
	}
	if c.security == nil { // else a person would be asked again, and an identity provider
		if c.security, err = connector.Security(); err != nil {
			return err
		}
	}
	ctx := cmd.Context()
	limited, cancel := context.WithTimeout(ctx, c.Timeout)
	defer cancel()
	reachable, err := c.findReachable(limited, connector.seeds)
	if err != nil {
		return err
	}
	if !endless {
		ctx = limited
	}
	c.observer.certificate.Store(nil) // it may have been renewed since the last call
	ctx, c.observer.stop = context.WithCancel(ctx)
	defer c.observer.stop()
	if err := c.open(reachable, opts); err != nil {
		return err
	}
	defer c.Kafka.Close()
	c.prefetchTickets(limited)
	err = do(ctx)
	c.noteObstacles(err)
	if at := c.observer.lost.Load(); at != nil {
		_, mechanism := c.Login()
		return c.loginRefused(*at, mechanism)
	}
	return c.Explain(err)
}

// Login returns the user as whom this client logs in, and with which mechanism; "" if it does not, or if a token names the user.
func (c *Client) Login() (user, mechanism string) {
	if len(c.security.Logins) == 0 {
		return "", ""
	}
	return c.security.User, c.security.Logins[c.mechanism.Load()].Name()
}

// Context is that of the command, which ends when a person says stop.
func (c *Client) Context() context.Context { return c.cmd.Context() }

// open makes the client; nothing is dialled yet.
func (c *Client) open(seeds []string, opts []kgo.Opt) error {
	c.reachable = seeds
	cl, err := c.NewKafkaClient(opts)
	if err != nil {
		return err
	}
	c.Kafka, c.Admin = cl, kadm.NewClient(cl)
	c.Admin.SetTimeoutMillis(int32(min(c.Timeout.Milliseconds(), 1<<31-1)))
	return nil
}

// NewKafkaClient makes one more client of the nodes that were reached.
func (c *Client) NewKafkaClient(opts []kgo.Opt) (*kgo.Client, error) {
	all := append([]kgo.Opt{
		kgo.SeedBrokers(c.reachable...),
		kgo.ClientID("chronik-server"),
		kgo.SoftwareNameAndVersion("chronik-server", softwareVersion(c.Version)),
		kgo.DialTimeout(min(c.Timeout, 5*time.Second)),
		kgo.RetryTimeout(c.Timeout),
		kgo.RequestTimeoutOverhead(min(max(c.Timeout, time.Second), 15*time.Minute)), // the library allows no more
		kgo.MetadataMinAge(RetryPause),                                               // a command must see the topics that it has just made
		kgo.DisableFetchSessions(),                                                   // a command is over before one pays, and ending it would take one more request
		kgo.DisableClientMetrics(),
		kgo.WithHooks(&c.observer, obstacleHook{c}),
	}, opts...)
	switch {
	case c.security.TLS != nil:
		all = append(all, kgo.Dialer(c.security.WatchTickets(c.dialTLS)))
	case c.security.Kerberos != nil:
		dial := func(ctx context.Context, _, address string) (net.Conn, error) { return c.dial(ctx, address) }
		all = append(all, kgo.Dialer(c.security.WatchTickets(dial)))
	}
	if len(c.security.Logins) > 0 {
		all = append(all, kgo.SASL(observedLogin{c.security.Logins[c.mechanism.Load()], c}))
	}
	if v, ok := c.values["log.level"]; ok && strings.EqualFold(*v, "debug") {
		all = append(all, kgo.WithLogger(kgo.BasicLogger(c.Err, kgo.LogLevelDebug, nil)))
	}
	return kgo.NewClient(all...)
}

// BriefOffsetRetries is for commands that show missing offsets as such. A leader that is restoring a partition returns a
// retriable error for long, which would leave no time for their other requests.
func (c *Client) BriefOffsetRetries() kgo.Opt {
	return kgo.RetryTimeoutFn(func(key int16) time.Duration {
		if key == int16(kmsg.ListOffsets) {
			return c.Timeout / 5
		}
		return c.Timeout
	})
}

// softwareVersion makes a version fit for ApiVersions, which allows few characters.
func softwareVersion(v string) string {
	clean := strings.Map(func(r rune) rune {
		if r >= '0' && r <= '9' || r >= 'a' && r <= 'z' || r >= 'A' && r <= 'Z' || r == '.' || r == '-' {
			return r
		}
		return '-'
	}, v)
	if clean = strings.Trim(clean, ".-"); clean == "" {
		return "unknown"
	}
	return clean
}

// Explain turns an error of the client library into one that says how to mend it.
func (c *Client) Explain(err error) error {
	var coded *exitError
	var ke *kerr.Error
	var shards *kadm.ShardErrors
	switch {
	case err == nil || errors.Is(err, ErrReported) || errors.As(err, &coded):
		return err
	case c.cmd.Context().Err() != nil:
		return errors.New("interrupted")
	case c.observer.certificate.Load() != nil && !errors.As(err, &ke):
		return *c.observer.certificate.Load()
	case errors.Is(err, context.DeadlineExceeded):
		return fmt.Errorf("no response within %v; check 'chronik-server cluster status', or raise --timeout", c.Timeout)
	case errors.As(err, &shards) && len(shards.Errs) > 0:
		return c.Explain(shards.Errs[0].Err)
	case errors.As(err, &ke):
		return errors.New(c.KafkaErrorText(err, "") + client.Remedy(ke))
	case client.Unserved(err):
		return errors.New("the cluster does not support a request that this command needs; 'chronik-server cluster api-versions' lists the supported APIs; " +
			"once every node runs this version, 'chronik-server cluster upgrade' enables the rest")
	default:
		return err
	}
}

// Print writes a result to standard output.
func (c *Client) Print(r Result) error { return r.Print(c.Out, c.Format) }

// Notef writes a note for the user to standard error.
func (c *Client) Notef(format string, args ...any) {
	c.obstacles.mu.Lock()
	defer c.obstacles.mu.Unlock()
	c.note(fmt.Sprintf(format, args...))
}

// AllowPartial lets a request to all brokers pass that some of them answered, and says which did not.
func (c *Client) AllowPartial(err error, what string) error {
	var shards *kadm.ShardErrors
	if !errors.As(err, &shards) || shards.AllFailed {
		return err
	}
	c.NoteSilentNodes(err, what)
	return nil
}

// NoteSilentNodes reports why brokers have not responded to a request that went to several of them.
func (c *Client) NoteSilentNodes(err error, what string) {
	shards, ok := errors.AsType[*kadm.ShardErrors](err)
	if !ok {
		return
	}
	for _, s := range shards.Errs {
		if s.Broker.NodeID < 0 {
			continue // there is no broker to ask; the caller reports missing partitions
		}
		c.Notef("chronik-server: node %d did not %s: %s; the result is incomplete", s.Broker.NodeID, what, client.ErrorText(s.Err, ""))
	}
}

// Failf reports one of several errors, and returns the error with which the command ends.
func (c *Client) Failf(format string, args ...any) error {
	c.Notef("chronik-server: "+format, args...)
	return ErrReported
}
