package command

import (
	"strings"

	"github.com/chronik-stream/chronik/internal/client/properties"
	"github.com/chronik-stream/chronik/internal/config"
	"github.com/chronik-stream/chronik/internal/platform/vfs"
)

const defaultBootstrap = "localhost:9092"

// seeds returns the bootstrap addresses of the cluster, each with a port. The command line goes before the environment: first -b, then
// flags that describe a node, then the properties of a client.
func (c *Client) seeds(client *properties.Properties) ([]string, error) {
	if err := c.checkConfigFlag(); err != nil {
		return nil, err
	}
	if c.cmd.Flags().Changed("bootstrap-server") {
		return parseSeeds("--bootstrap-server", c.bootstrap)
	}
	src, err := c.Sources(c.cmd, config.ByPeers)
	if err != nil {
		return nil, err
	}
	named := c.cmd.Flags().Changed("config")
	where, other := whereabouts(src.Flags)
	env := config.Unquoted(c.Getenv("CHRONIK_BOOTSTRAP_SERVER"))
	servers, from, typed := client.Servers()
	switch {
	case named || where:
	case servers != "" && (typed || env == ""):
		return parseSeeds(from, servers)
	case env != "":
		return parseSeeds("CHRONIK_BOOTSTRAP_SERVER", env)
	case other != "":
		return nil, Usagef("%s configures a node and does not select one, so the command could reach the wrong cluster; use -b host:port or --kafka-port%s",
			other, c.instead(other))
	}
	addr, err := config.ClientAddr(src, !named)
	if err != nil {
		return nil, &exitError{ExitUsage, err}
	}
	return []string{addr}, nil
}

// checkConfigFlag refuses --config key=value, by which kafka-topics configures a topic. Beside -b it would do nothing, without a word.
func (c *Client) checkConfigFlag() error {
	if c.cmd.Flags().Lookup("topic-config") == nil || !strings.Contains(c.File, "=") {
		return nil
	}
	if isFile, _ := vfs.Exists(vfs.OS{}, c.File); isFile {
		return nil
	}
	return Usagef("--config specifies a node's configuration file; set a topic configuration with -c key=value")
}

// whereabouts reports whether a node's settings have its address for clients. other is the flag of a setting that means nothing to a
// client, "" if there is none; settings of the log output are allowed.
func whereabouts(settings []config.Setting) (where bool, other string) {
	for _, s := range settings {
		switch {
		case config.Locates(s.Name):
			where = true
		case s.Name != "log.level" && s.Name != "log.format" && other == "":
			other = s.Flag
			if s.Flag == "-o" {
				other += " " + s.Name
			}
		}
	}
	return where, other
}

// instead returns a hint at the flag that a command has in the place of a node's -o, "" if it has none.
func (c *Client) instead(given string) string {
	if strings.HasPrefix(given, "-o") && c.cmd.Flags().Lookup("topic-config") != nil {
		return "; set a topic configuration with -c"
	}
	return ""
}

// parseSeeds reads a list of addresses.
func parseSeeds(from, text string) ([]string, error) {
	seeds, err := properties.ParseServers(from, text)
	if err != nil {
		return nil, WithCode(ExitUsage, err)
	}
	return seeds, nil
}
