package command

import (
	"cmp"
	"os"
	"strconv"
	"strings"

	"github.com/spf13/cobra"

	"github.com/chronik-stream/chronik/internal/config"
	"github.com/chronik-stream/chronik/internal/config/kafkaconf"
	"github.com/chronik-stream/chronik/internal/config/kafkaenv"
	"github.com/chronik-stream/chronik/internal/kafkadata"
	"github.com/chronik-stream/chronik/internal/platform/cgroup"
	"github.com/chronik-stream/chronik/internal/platform/vfs"
)

// Globals holds the flags that every command takes, before or after its name.
type Globals struct {
	*Env
	File    string             // of --config
	Options []string           // of -o, each key=value
	values  map[string]*string // by property
}

// Register adds the global flags: those of properties follow from the table.
func (g *Globals) Register(root *cobra.Command) {
	g.values = map[string]*string{}
	flags := root.PersistentFlags()
	TextVar(flags, &g.File, "config", "", "file", "YAML file or Kafka's server.properties (CHRONIK_CONFIG)")
	flags.Bool("kafka-env", false, "read the KAFKA_* variables of Kafka's container images (CHRONIK_KAFKA_ENV)")
	flags.StringArrayVarP(&g.Options, "option", "o", nil, "set any property, as `key=value`; repeatable")
	for _, p := range config.Properties() {
		if p.Flag == "all" {
			g.values[p.Name] = new(string)
			TextVar(flags, g.values[p.Name], p.FlagName(), "", argument(p), flagUsage(p))
		}
	}
}

// PropertyFlag gives one command the flag of a property that not every command has.
func PropertyFlag(cmd *cobra.Command, name string) {
	p := config.Lookup(name)
	TextVar(cmd.Flags(), new(string), p.FlagName(), "", argument(p), flagUsage(p))
	if p.Type == config.Boolean {
		cmd.Flags().Lookup(p.FlagName()).NoOptDefVal = "true"
	}
}

// flagUsage is the first sentence of a property's documentation, with its default.
func flagUsage(p *config.Property) string {
	usage, _, _ := strings.Cut(p.Doc, ". ")
	usage, _, _ = strings.Cut(strings.TrimSuffix(usage, "."), ": ")
	usage = strings.ToLower(usage[:1]) + usage[1:]
	if p.Default != "" {
		usage += " (default " + p.Default + ")"
	}
	return usage
}

// argument is the word that stands for a flag's value in the help.
func argument(p *config.Property) string {
	switch {
	case p.Type == config.Boolean:
		return "bool" // pflag shows no argument for this word
	case p.Type == config.Int:
		return "n"
	case strings.HasPrefix(p.Limit.Text, "one of: "):
		return strings.ReplaceAll(strings.TrimPrefix(p.Limit.Text, "one of: "), ", ", "|")
	case strings.Contains(p.Limit.Text, "host:port"):
		return p.Limit.Text
	case strings.HasSuffix(p.Name, ".dir"):
		return "dir"
	default:
		return "value"
	}
}

// Settings lists the properties of a node that the command line sets.
func (g *Globals) Settings(cmd *cobra.Command) ([]config.Setting, error) {
	var list []config.Setting
	for _, p := range config.Properties() {
		if f := cmd.Flags().Lookup(p.FlagName()); p.Flag != "" && f != nil && f.Changed {
			list = append(list, config.Setting{Name: p.Name, Value: f.Value.String(), Flag: "--" + f.Name})
		}
	}
	for _, option := range g.Options {
		name, value, ok := strings.Cut(option, "=")
		if name = strings.TrimSpace(name); !ok || name == "" {
			if name = config.ShownName(option); config.Lookup(strings.TrimSuffix(name, "...")) == nil {
				name = "..." // it may be a secret
			}
			return nil, Usagef("-o %s: expected key=value, such as -o num.partitions=3", name)
		}
		list = append(list, config.Setting{Name: name, Value: value, Flag: "-o"})
	}
	return list, nil
}

// configFile is the file that --config names, else the environment.
func (g *Globals) configFile(cmd *cobra.Command) (string, error) {
	if err := Filled(cmd, "config"); err != nil {
		return "", err
	}
	return config.Unquoted(cmp.Or(g.File, g.Getenv("CHRONIK_CONFIG"))), nil
}

// KafkaEnv reports whether --kafka-env or CHRONIK_KAFKA_ENV is enabled.
func (g *Globals) KafkaEnv(cmd *cobra.Command) (bool, error) {
	if cmd.Flags().Changed("kafka-env") {
		return cmd.Flags().GetBool("kafka-env")
	}
	enabled, err := strconv.ParseBool(cmp.Or(config.Unquoted(g.Getenv("CHRONIK_KAFKA_ENV")), "false"))
	if err != nil {
		return false, Usagef("CHRONIK_KAFKA_ENV must be true or false")
	}
	return enabled, nil
}

// Sources returns the flags, the environment and --config as the sources of a configuration.
func (g *Globals) Sources(cmd *cobra.Command, mode config.Mode) (config.Sources, error) {
	file, err := g.configFile(cmd)
	if err != nil {
		return config.Sources{}, err
	}
	kafkaEnv, err := g.KafkaEnv(cmd)
	if err != nil {
		return config.Sources{}, err
	}
	host := kafkaconf.Host{Environ: g.Environ, FS: vfs.OS{}, Mode: mode, File: file}
	host.FromKafka = func(dir string) bool { return kafkadata.FromKafka(host.FS, dir) }
	host.Name, _ = os.Hostname() // without it, the node recognizes itself by its listeners only
	translator := kafkaconf.Translator(host)
	if kafkaEnv {
		host.File = cmp.Or(file, kafkaenv.MountedFile(host.FS))
		translator = kafkaenv.Translator(host)
	}
	settings, err := g.Settings(cmd)
	return config.Sources{
		Mode: mode, Flags: settings, Environ: g.Environ, File: host.File, Translator: translator, FileDataDirWins: g.dataDirIsUnitDefault(),
		MemoryGranted: cgroup.Memory(func(name string) ([]byte, error) { return vfs.ReadFile(vfs.OS{}, name) }),
	}, err
}

// Load makes the configuration of a node that is started in the given mode.
func (g *Globals) Load(cmd *cobra.Command, mode config.Mode) (*config.Config, error) {
	src, err := g.Sources(cmd, mode)
	if err != nil {
		return nil, err
	}
	cfg, err := config.Load(src)
	if err != nil {
		return nil, &exitError{ExitUsage, err}
	}
	return cfg, nil
}
