// Java accepts certificates with a negative serial number, so a node that uses the truststore of a Kafka broker must too:
//
//go:debug x509negativeserial=1

// Command chronik-server is a Kafka-compatible broker with its administration tools.
package main

import (
	"context"
	"log/slog"
	"os"

	"github.com/chronik-stream/chronik/internal/cli"
	"github.com/chronik-stream/chronik/internal/config"
	"github.com/chronik-stream/chronik/internal/node"
)

// version is the release number. Between releases, it is the next number with the suffix -dev. A packager can
// override it with -ldflags "-X main.version=...".
var version = "0.5.0-dev"

func main() {
	p := cli.Process(version, func(ctx context.Context, cfg *config.Config, logger *slog.Logger, on cli.Events) error {
		return node.Run(ctx, cfg, node.Env{
			Logger: logger, Version: version, OwnsProcess: true,
			Ready: func(*node.Node) { on.Ready() }, NoQuorum: on.NoQuorum,
		})
	})
	os.Exit(p.MainAs(context.Background(), os.Args[0], os.Args[1:]))
}
