// Package console implements the console command, which serves package console.
package console

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/http"
	"path"
	"regexp"
	"runtime"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/chronik-stream/chronik/internal/cli/command"
	"github.com/chronik-stream/chronik/internal/client"
	"github.com/chronik-stream/chronik/internal/console"
	"github.com/chronik-stream/chronik/internal/platform/clock"
)

const defaultListen = "127.0.0.1:8080"

type options struct {
	client            *command.Client
	schemas           command.SchemaFlags
	config            console.Config
	listen            string
	certFile, keyFile string
	anonymous, signIn bool
}

// Command returns the console command.
func Command(g *command.Globals) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "console",
		Short: "Serve the web console",
		Long: "Serves a web console for a cluster. On a loopback address, it prints a URL with a random token and uses the\n" +
			"credentials of --command-config. On any other address, each user signs in with a SASL user name and password.",
		Example: "  chronik-server console\n" +
			"  chronik-server console -b kafka:9092 --schema-registry http://registry:8081 --read-only\n" +
			"  chronik-server console --listen :8443 --allowed-host console.example.com --tls-cert console.pem",
		Args: command.NoArgs,
	}
	o := &options{client: command.NewClient(g, cmd), listen: defaultListen}
	flags := cmd.Flags()
	command.TextVar(flags, &o.listen, "listen", "", "host:port", "address to serve")
	flags.BoolVar(&o.anonymous, "allow-anonymous", false, "admit everyone without a token or password, with the permissions of --command-config")
	flags.BoolVar(&o.signIn, "sign-in", false, "have users sign in on a loopback address too, as behind a local reverse proxy")
	flags.StringSliceVar(&o.config.AllowedHosts, "allowed-host", nil, "host `name` under which browsers reach the console; repeatable")
	flags.BoolVar(&o.config.ReadOnly, "read-only", false, "reject all changes")
	command.TextVar(flags, &o.config.BasePath, "base-path", "", "path", "serve below this path, for a reverse proxy")
	command.TextVar(flags, &o.certFile, "tls-cert", "", "file", "serve HTTPS with this PEM certificate chain")
	command.TextVar(flags, &o.keyFile, "tls-key", "", "file", "PEM private key, if --tls-cert does not contain it")
	o.schemas.Add(cmd)
	_ = cmd.PersistentFlags().MarkHidden("format")
	cmd.RunE = func(cmd *cobra.Command, _ []string) error { return o.run(cmd) }
	return cmd
}

func (o *options) check(cmd *cobra.Command) (err error) {
	if err := command.Filled(cmd, "listen", "tls-cert", "tls-key"); err != nil {
		return err
	}
	c := &o.config
	c.BasePath = strings.TrimSuffix(path.Clean("/"+c.BasePath), "/")
	host, _, err := net.SplitHostPort(o.listen)
	switch {
	case err != nil:
		return command.Usagef("--listen %s: expected host:port, such as %s", o.listen, defaultListen)
	case o.anonymous && o.signIn:
		return command.Usagef("--allow-anonymous and --sign-in are mutually exclusive")
	case o.keyFile != "" && o.certFile == "":
		return command.Usagef("--tls-key needs --tls-cert")
	case !regexp.MustCompile(`^[\w./~-]*$`).MatchString(c.BasePath):
		return command.Usagef("--base-path: expected a path of letters, digits and . _ ~ -, such as /kafka")
	case slices.ContainsFunc(c.AllowedHosts, func(h string) bool { return h == "" || strings.ContainsAny(h, "/* ") }):
		return command.Usagef("--allowed-host: expected a name without a scheme or wildcard, such as console.example.com")
	case host != "" && host != "localhost" && net.ParseIP(host) == nil:
		c.AllowedHosts = append(c.AllowedHosts, o.listen)
	}
	c.Timeout, c.Version, c.Logger = o.client.Timeout, o.client.Version, slog.New(slog.NewTextHandler(o.client.Err, nil))
	c.Decoder, err = o.schemas.LocalDecoder(cmd)
	return err
}

func (o *options) run(cmd *cobra.Command) error {
	if err := o.check(cmd); err != nil {
		return err
	}
	tlsConfig, err := o.tlsConfig()
	if err != nil {
		return err
	}
	listener, err := net.Listen("tcp", o.listen)
	if err != nil {
		return fmt.Errorf("cannot listen on %s: %w; choose another address with --listen", o.listen, client.Cause(err))
	}
	defer listener.Close()
	addr := listener.Addr().(*net.TCPAddr)
	if err := o.configureAccess(cmd, addr.IP.IsLoopback()); err != nil {
		return err
	}
	handler, err := console.New(o.config)
	if err != nil {
		return err
	}
	defer handler.Close()
	switch o.config.Access {
	case console.ByToken:
		if err := handler.Connect(cmd.Context()); err != nil {
			return err
		}
	case console.Anonymous: // a service may start before its cluster
		go func() {
			for handler.Connect(cmd.Context()) != nil && clock.Sleep(cmd.Context(), 5*time.Second) == nil {
			}
		}()
	}
	fmt.Fprintf(o.client.Out, "Open the console at %s%s\n", o.origin(addr), handler.EntryPath())
	return serve(cmd.Context(), listener, &http.Server{
		Handler: handler, TLSConfig: tlsConfig, ReadHeaderTimeout: 10 * time.Second, IdleTimeout: 2 * time.Minute,
		ErrorLog: slog.NewLogLogger(o.config.Logger.Handler(), slog.LevelWarn),
	})
}

func (o *options) origin(bound *net.TCPAddr) string {
	host, _, _ := net.SplitHostPort(o.listen)
	if bound.IP.IsUnspecified() {
		host = "localhost"
	}
	scheme := "http://"
	if o.certFile != "" {
		scheme = "https://"
	}
	return scheme + net.JoinHostPort(host, strconv.Itoa(bound.Port))
}

func serve(ctx context.Context, listener net.Listener, server *http.Server) (err error) {
	// A search allocates a buffer per fetch and keeps almost nothing, so the collector would run every few fetches. This
	// block is never touched, and spaces the collections out by a fixed amount; a higher GOGC would multiply a large heap.
	ballast := make([]byte, 48<<20)
	defer runtime.KeepAlive(ballast)

	defer context.AfterFunc(ctx, func() { server.Close() })()
	if server.TLSConfig != nil {
		err = server.ServeTLS(listener, "", "")
	} else {
		err = server.Serve(listener)
	}
	if errors.Is(err, http.ErrServerClosed) {
		return nil
	}
	return err
}
