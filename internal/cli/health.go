package cli

import (
	"context"
	"errors"
	"net"
	"slices"
	"time"

	"github.com/spf13/cobra"

	"github.com/chronik-stream/chronik/internal/cli/command"
	"github.com/chronik-stream/chronik/internal/client"
	"github.com/chronik-stream/chronik/internal/config"
	"github.com/chronik-stream/chronik/internal/node/adminhttp"
)

func (g *globals) health() *cobra.Command {
	var format string
	var timeout time.Duration
	var exclude []string
	cmd := &cobra.Command{
		Use:   "health [livez|readyz|healthz|safe-to-stop|caught-up]",
		Short: "Check the health of a node or its cluster",
		Long: "Queries the admin port of a node. livez checks that the process is alive, readyz (the default) that the node can\n" +
			"serve clients, and healthz that the cluster is healthy. For rolling restarts, safe-to-stop checks that the quorum\n" +
			"and every min ISR hold without the node, and caught-up that its replicas are in sync.\n\n" +
			"The port comes from the node's configuration: --admin-addr, or --kafka-port + 552. If ACLs are enabled, healthz\n" +
			"may require credentials from --command-config or -X.\n\n" +
			"The exit code is 0 if the check passes and 3 if it fails, so the command can serve as a container health check.",
		Example:   "  chronik-server health\n  chronik-server health healthz --kafka-port 9093\n  chronik-server health safe-to-stop --exclude replication-factor",
		ValidArgs: []string{"livez", "readyz", "healthz", "safe-to-stop", "caught-up"},
		Args: func(cmd *cobra.Command, args []string) error {
			if err := command.RangeArgs(0, 1, "one of livez, readyz, healthz, safe-to-stop, caught-up")(cmd, args); err != nil {
				return err
			}
			if len(args) == 1 && !slices.Contains(cmd.ValidArgs, args[0]) {
				return command.Usagef("unknown endpoint %q; use livez, readyz, healthz, safe-to-stop or caught-up", args[0])
			}
			return nil
		},
	}
	login := command.NewAdminClient(g.Globals, cmd)
	command.FormatVar(cmd.Flags(), &format)
	cmd.Flags().DurationVar(&timeout, "timeout", 5*time.Second, "how long to wait for the response")
	cmd.Flags().StringSliceVar(&exclude, "exclude", nil, "skip this `check`; repeatable")
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		cfg, err := g.Load(cmd, config.ByPeers)
		if err != nil {
			return err
		}
		endpoint := "readyz"
		if len(args) == 1 {
			endpoint = args[0]
		}
		ctx, cancel := context.WithTimeout(cmd.Context(), timeout)
		defer cancel()
		addr := reachable(cfg.AdminAddr)
		port, err := login.AdminPort(cmd, addr, func() []string { return advertisedHosts(ctx, cfg) }, cfg.PortProtocol(config.AdminListener).TLS(), endpoint == "healthz")
		if err != nil {
			return err
		}
		report, err := port.Health(ctx, endpoint, exclude...)
		if errors.As(err, new(command.AdminRefusal)) {
			return err
		}
		if err != nil {
			return command.NotFoundf("no response from the admin port %s: %w; check that the node is running, or select another port with --admin-addr", addr, client.Cause(err))
		}
		if err := healthResult(report).Print(g.Out, format); err != nil {
			return err
		}
		if !report.OK {
			return command.Exit(command.ExitUnhealthy)
		}
		return nil
	}
	return cmd
}

// reachable turns an address to listen on into one to connect to.
func reachable(listen string) string {
	host, port, err := net.SplitHostPort(listen)
	if ip := net.ParseIP(host); err == nil && (host == "" || host == "*" || ip != nil && ip.IsUnspecified()) {
		return net.JoinHostPort("localhost", port)
	}
	return listen
}

// advertisedHosts returns the hosts by which clients know the node.
func advertisedHosts(ctx context.Context, cfg *config.Config) (hosts []string) {
	for _, l := range cfg.Listeners() {
		if e, told := l.Advertised(ctx, config.ThisMachine(), l.Port); told {
			hosts = append(hosts, e.Host)
		}
	}
	return hosts
}

func healthResult(report *adminhttp.Report) command.Result {
	state := map[bool]string{true: "ok", false: "failed"}
	r := command.Result{Value: report, Table: func(t *command.Table) {
		t.Line("%s: %s", report.Endpoint, state[report.OK])
		if len(report.Checks) > 0 {
			t.Head("CHECK", "STATE", "REASON")
		}
		for _, c := range report.Checks {
			t.Row(c.Name, state[c.OK], command.OrDash(c.Error))
		}
	}}
	for _, c := range report.Checks {
		if !c.OK {
			r.Names = append(r.Names, c.Name) // the failed checks
		}
	}
	return r
}
