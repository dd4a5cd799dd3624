package kafkatools

import (
	"cmp"
	"crypto/sha256"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"path/filepath"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/chronik-stream/chronik/internal/cli/command"
	"github.com/chronik-stream/chronik/internal/cluster"
	"github.com/chronik-stream/chronik/internal/config"
	"github.com/chronik-stream/chronik/internal/metadata"
	"github.com/chronik-stream/chronik/internal/platform/vfs"
	"github.com/chronik-stream/chronik/internal/sasl"
	"github.com/chronik-stream/chronik/internal/storage/datadir"
)

// formatFile passes the arguments of "kafka-storage format" to the node, which prepares its data directory itself. It
// is in that directory because an init container may have written it. It exists until the node is first ready.
const formatFile = "kafka-storage.json"

type formatArgs struct {
	ClusterID string   `json:"clusterId"`
	Users     []string `json:"users,omitempty"`
}

func storageCommand(t *tool) *cobra.Command {
	t.cmd.Use += " random-uuid|format"
	t.cmd.Args = cobra.ArbitraryArgs
	t.cmd.ResetFlags() // it does not connect
	var args formatArgs
	flags := t.cmd.Flags()
	flags.StringVarP(&t.File, "config", "c", "", "the node's properties `file`")
	flags.StringVarP(&args.ClusterID, "cluster-id", "t", "", "the `id` of the new cluster, unless the node's settings have one")
	flags.StringArrayVarP(&args.Users, "add-scram", "S", nil, "an initial `user`, as in SCRAM-SHA-256=[name=alice,password=secret]; repeatable")
	flags.BoolP("ignore-formatted", "g", false, "succeed if the directory is already formatted")
	flags.BoolP("standalone", "s", false, "no effect: the node's settings determine the voters")
	flags.BoolP("no-initial-controllers", "N", false, "no effect")
	flags.StringP("initial-controllers", "I", "", "ignored with a warning; set KAFKA_INITIAL_CONTROLLERS to these `voters`")
	flags.StringP("release-version", "r", "", "ignored with a warning: a new cluster has the features of the latest `version`")
	flags.StringArrayP("feature", "f", nil, "ignored with a warning: every feature starts at its highest `level`")
	t.cmd.RunE = func(_ *cobra.Command, words []string) error {
		switch strings.Join(words, " ") {
		case "random-uuid":
			_, err := fmt.Fprintln(t.Out, cluster.NewClusterID())
			return err
		case "format":
			return t.formatStorage(vfs.OS{}, args)
		}
		return t.unsupported("the only subcommands are random-uuid and format")
	}
	return t.cmd
}

func (t *tool) formatStorage(fsys vfs.FS, args formatArgs) error {
	if t.File == "" || args.ClusterID == "" {
		return command.Usagef("format needs --config FILE and --cluster-id ID")
	}
	if err := args.saltPasswords(); err != nil {
		return command.Usagef("--add-scram: %w", err)
	}
	if t.given("initial-controllers") {
		t.Warn("ignoring --initial-controllers; the voters follow from controller.quorum.* or KAFKA_INITIAL_CONTROLLERS")
	}
	if t.given("release-version", "feature") {
		t.Warn("ignoring --release-version and --feature; a new cluster has all features")
	}
	src, err := t.Sources(t.cmd, config.ByPeers)
	if err != nil {
		return err
	}
	src.Flags = append(src.Flags, config.Setting{Name: "cluster.id", Value: args.ClusterID, Flag: "--cluster-id"})
	cfg, err := config.Load(src)
	if err != nil {
		return err
	}
	// One formatted directory suffices, because the node formats the directories that it gains.
	for _, dir := range slices.Concat(cfg.LogDirs, []string{cfg.MetadataDir}) {
		switch formatted, err := isFormatted(fsys, dir, cfg.KafkaImport); {
		case err != nil:
			return err
		case formatted && t.given("ignore-formatted"):
			_, err := fmt.Fprintln(t.Out, "All of the log directories are already formatted.")
			return err
		case formatted:
			return fmt.Errorf("the directory %s is already formatted; add --ignore-formatted to continue", dir)
		}
	}
	fmt.Fprintf(t.Out, "Formatting metadata directory %s.\n", cfg.MetadataDir)
	if err := args.save(fsys, cfg.MetadataDir); err != nil {
		return fmt.Errorf("cannot format %s: %w; make the directory writable for this user", cfg.MetadataDir, err)
	}
	return nil
}

func isFormatted(fsys vfs.FS, dir string, importing bool) (bool, error) {
	if err := datadir.CheckNotKafka(fsys, dir); err != nil && !importing {
		return false, err
	}
	if _, err := datadir.LoadMeta(fsys, dir); !errors.Is(err, datadir.ErrNoMeta) {
		return true, nil // if the file is corrupt, the node reports that with its remedy
	}
	return vfs.Exists(fsys, filepath.Join(dir, formatFile))
}

// saltPasswords rewrites the users so that no password is stored as plain text.
func (a *formatArgs) saltPasswords() error {
	users, err := config.ParseInitialUsers(strings.Join(a.Users, ","))
	if err != nil {
		return err
	}
	a.Users = nil
	for _, u := range users {
		if len(u.Salt) == 0 {
			// All nodes of a cluster derive the same salt. Otherwise they would report that their passwords differ.
			sum := sha256.Sum256([]byte(a.ClusterID + " " + u.Mechanism + " " + u.Name))
			u.Salt = sum[:]
		}
		if u.Password != "" {
			mechanism := metadata.ScramSHA256
			if u.Mechanism == metadata.ScramSHA512.String() {
				mechanism = metadata.ScramSHA512
			}
			u.SaltedPassword = sasl.Salted(mechanism, u.Password, u.Salt, int(u.Iterations))
		}
		if !strings.Contains(u.Name, `"`) { // the syntax has no escapes
			u.Name = `"` + u.Name + `"`
		}
		encode := base64.StdEncoding.EncodeToString
		a.Users = append(a.Users, fmt.Sprintf("%s=[name=%s,iterations=%d,salt=%s,saltedpassword=%s]",
			u.Mechanism, u.Name, u.Iterations, encode(u.Salt), encode(u.SaltedPassword)))
	}
	return nil
}

func (a *formatArgs) save(fsys vfs.FS, dir string) error {
	content, err := json.Marshal(a)
	if err != nil {
		return err
	}
	if err := vfs.MkdirAllDurable(fsys, dir); err != nil {
		return err
	}
	if len(a.Users) > 0 { // a salted password suffices to authenticate
		fsys = privateFS{fsys}
	}
	return vfs.ReplaceFileDurable(fsys, filepath.Join(dir, formatFile), content)
}

// privateFS restricts a new file to its owner before anything is written to it.
type privateFS struct{ vfs.FS }

// Create implements vfs.FS.
func (p privateFS) Create(name string) (vfs.File, error) {
	file, err := p.FS.Create(name)
	if err != nil {
		return nil, err
	}
	if err := p.Protect(name); err != nil {
		return nil, errors.Join(err, file.Close())
	}
	return file, nil
}

// ApplyFormat adds the cluster ID and the users of a preceding "kafka-storage format" to a node's configuration. Call
// the returned function when the node is ready: it deletes the record, with its credentials.
func ApplyFormat(fsys vfs.FS, cfg *config.Config, logger *slog.Logger) (done func(), err error) {
	path := filepath.Join(cfg.MetadataDir, formatFile)
	if found, _ := vfs.Exists(fsys, path); !found { // the node reports a directory that it cannot access
		return func() {}, nil
	}
	var args formatArgs
	content, err := vfs.ReadFile(fsys, path)
	if err == nil {
		err = json.Unmarshal(content, &args)
	}
	if err != nil {
		return nil, fmt.Errorf("cannot read %s: %w; delete it, and run kafka-storage format as the node's user", path, err)
	}
	if cfg.ClusterID = cmp.Or(cfg.ClusterID, args.ClusterID); cfg.ClusterID != args.ClusterID {
		logger.Warn("ignoring the cluster id of kafka-storage format", "ignored", args.ClusterID, "configured", cfg.ClusterID)
	}
	if cfg.InitialUsers == "" && cfg.InitialUsersFile == "" {
		cfg.InitialUsers = strings.Join(args.Users, ",")
	} else if len(args.Users) > 0 {
		logger.Warn("ignoring the users of kafka-storage format", "advice", "add them to the configured initial users")
	}
	return func() {
		if err := fsys.Remove(path); err != nil {
			logger.Warn("cannot delete the arguments of kafka-storage format", "file", path, "error", err)
		}
	}, nil
}
