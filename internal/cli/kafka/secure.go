package kafka

import (
	"errors"
	"fmt"
	"path/filepath"
	"strings"

	"github.com/spf13/cobra"

	"github.com/chronik-stream/chronik/internal/cli/cert"
	"github.com/chronik-stream/chronik/internal/cli/command"
	"github.com/chronik-stream/chronik/internal/config"
	"github.com/chronik-stream/chronik/internal/config/kafkaconf"
	"github.com/chronik-stream/chronik/internal/kafkadata"
	"github.com/chronik-stream/chronik/internal/kafkadata/seed"
	"github.com/chronik-stream/chronik/internal/kafkadata/translate"
	"github.com/chronik-stream/chronik/internal/platform/vfs"
)

func secureCommand(g *command.Globals) *cobra.Command {
	var dir string
	cmd := &cobra.Command{
		Use:   "secure --dir DIR",
		Short: "Create certificates that replace SASL between Kafka's nodes",
		Long: "Chronik's nodes authenticate each other with mutual TLS. This command creates a CA and a certificate for each broker and\n" +
			"controller in Kafka's metadata, and prints the settings for this node. Kafka may be running, and ignores the settings.\n\n" +
			"Run it on one node. Then copy ca.pem and node-N.pem to each other node N, where the same command only prints the settings.",
		Example: "  chronik-server kafka secure --config server.properties --dir /etc/chronik/raft >> server.properties",
		Args:    command.NoArgs,
	}
	command.TextVar(cmd.Flags(), &dir, "dir", "", "dir", "directory for the certificates; it is created if necessary")
	cmd.RunE = func(cmd *cobra.Command, _ []string) error {
		if dir == "" {
			return command.Usagef("kafka secure requires --dir with a directory for the certificates")
		}
		sources, err := g.Sources(cmd, config.RaftCluster) // a sole voter then keeps its Raft port
		if err != nil {
			return err
		}
		absolute, err := filepath.Abs(dir)
		if err != nil {
			return err
		}
		return secure(g, kafkaconf.Salvage(sources), absolute)
	}
	return cmd
}

func secure(g *command.Globals, loaded *kafkaconf.Salvaged, dir string) error {
	if loaded.HasRaftListener() {
		return fmt.Errorf("cannot print the settings: Kafka would apply them to its listener %s, and might not start again; %s",
			config.RaftListener, kafkaconf.RenameAdvice)
	}
	cfg := loaded.Config
	if cfg == nil {
		return loaded.Errors
	}
	if len(cfg.Peers)+len(cfg.Join) == 0 && !cfg.Listed() {
		return errors.New("this node has no controller quorum, so it needs no certificate; if it is part of a cluster, " +
			"specify Kafka's configuration with --config or --kafka-env")
	}
	if !cert.IsCopy(dir, cfg.NodeID) {
		dirs, err := seed.Dirs(vfs.OS{}, cfg)
		if err != nil {
			return err
		}
		log, err := kafkadata.ReadMetadata(vfs.OS{}, dirs)
		if err != nil {
			return fmt.Errorf("read the nodes from Kafka's metadata log: %w; run 'chronik-server kafka check'", err)
		}
		if err := cert.CreateForCluster(g.Err, dir, translate.CertificateHosts(log, cfg)); err != nil {
			return err
		}
		fmt.Fprintln(g.Err, "copy ca.pem and node-N.pem to each other node N, and repeat this command there; move ca.key off the nodes")
	}
	fmt.Fprintln(g.Err, "add these settings to this node's configuration, and repeat 'chronik-server kafka check':")
	settings := loaded.RaftTLSSettings(cert.Stores(dir, cfg.NodeID))
	// The empty line ends the last line of a file to which the output is appended.
	_, err := fmt.Fprintf(g.Out, "\n%s\n", strings.Join(settings, "\n"))
	return err
}
