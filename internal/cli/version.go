package cli

import (
	"fmt"
	"runtime"
	"runtime/debug"

	"github.com/spf13/cobra"

	"github.com/chronik-stream/chronik/internal/cli/command"
)

// kafkaVersion is the Kafka whose API versions the broker serves.
const kafkaVersion = "4.4"

type versionInfo struct {
	Version string `json:"version"`
	Kafka   string `json:"kafka"`
	Go      string `json:"go"`
	OS      string `json:"os"`
	Arch    string `json:"arch"`
	Commit  string `json:"commit,omitempty"`
}

// String returns the version for people.
func (v versionInfo) String() string {
	text := fmt.Sprintf("chronik-server %s, Kafka %s API, %s %s/%s", v.Version, v.Kafka, v.Go, v.OS, v.Arch)
	if v.Commit != "" {
		text += ", commit " + v.Commit
	}
	return text
}

func (g *globals) versionInfo() versionInfo {
	return versionInfo{g.Version, kafkaVersion, runtime.Version(), runtime.GOOS, runtime.GOARCH, builtCommit()}
}

// builtCommit returns the commit that the binary was built from, or "" if the build did not record it.
func builtCommit() string {
	info, ok := debug.ReadBuildInfo()
	if !ok {
		return ""
	}
	var commit, suffix string
	for _, s := range info.Settings {
		switch {
		case s.Key == "vcs.revision":
			commit = s.Value[:min(len(s.Value), 8)]
		case s.Key == "vcs.modified" && s.Value == "true":
			suffix = "-dirty"
		}
	}
	return commit + suffix
}

func (g *globals) version() *cobra.Command {
	var format string
	cmd := &cobra.Command{Use: "version", Short: "Print the version", Args: command.NoArgs}
	command.FormatVar(cmd.Flags(), &format)
	cmd.RunE = func(*cobra.Command, []string) error {
		v := g.versionInfo()
		return command.Result{Value: v, Names: []string{v.Version}, Table: func(t *command.Table) {
			t.Line("%v", v)
		}}.Print(g.Out, format)
	}
	return cmd
}
