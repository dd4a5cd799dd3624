package cli

import (
	"bytes"
	"io"
	"os"
	"regexp"
	"slices"
	"strings"
	"unicode/utf8"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
	"golang.org/x/term"
)

// hideNodeFlags takes the flags of a node out of the help of commands that talk to a cluster: they are allowed there too, and
// only say which node to begin with.
func hideNodeFlags(cmd *cobra.Command) {
	top := cmd
	for top.HasParent() && top.Parent().HasParent() {
		top = top.Parent()
	}
	without := []string{"version", "cert", "dump-log", "repair-log", "recover-cluster", "fork-cluster", "demo"} // they take none, and talk to no cluster either
	if top.GroupID != "use" && cmd.Flag("bootstrap-server") == nil && !slices.Contains(without, top.Name()) {
		return
	}
	cmd.Root().PersistentFlags().VisitAll(func(f *pflag.Flag) { f.Hidden = true })
}

// wrapHelp makes a command's help fit the terminal that it is written to; elsewhere it is as it stands in the source.
func wrapHelp(help func(*cobra.Command, []string)) func(*cobra.Command, []string) {
	return func(cmd *cobra.Command, args []string) {
		out := cmd.OutOrStdout()
		width := terminalWidth(out)
		if width == 0 {
			help(cmd, args)
			return
		}
		var text bytes.Buffer
		long := cmd.Long
		cmd.Long = joinLines(long)
		cmd.SetOut(&text)
		help(cmd, args)
		cmd.SetOut(out)
		cmd.Long = long
		_, _ = io.WriteString(out, wrap(text.String(), width))
	}
}

// terminalWidth is how many characters a line has, 0 if there is no limit.
func terminalWidth(out io.Writer) int {
	f, ok := out.(*os.File)
	if !ok || !term.IsTerminal(int(f.Fd())) {
		return 0
	}
	width, _, err := term.GetSize(int(f.Fd()))
	if err != nil || width < 40 {
		return 0 // it is better broken anywhere than into single words
	}
	return width
}

// joinLines makes one line of each paragraph.
func joinLines(text string) string {
	paragraphs := strings.Split(text, "\n\n")
	for i, p := range paragraphs {
		paragraphs[i] = strings.ReplaceAll(p, "\n", " ")
	}
	return strings.Join(paragraphs, "\n\n")
}

// column matches a line up to its last column, which is the description of a command or flag.
var column = regexp.MustCompile(`^ +\S.*?\s{2,}\b`)

// wrap breaks lines that are longer than width between words. The rest of a line is aligned with its last column. Examples are not
// broken, because users copy them.
func wrap(text string, width int) string {
	var b strings.Builder
	examples := false
	for line := range strings.Lines(text) {
		line = strings.TrimRight(line, "\n")
		if !strings.HasPrefix(line, " ") && line != "" {
			examples = strings.HasPrefix(line, "Examples:")
		}
		indent := len(line) - len(strings.TrimLeft(line, " "))
		if at := column.FindString(line); at != "" && len(at) < width*2/3 {
			indent = len(at)
		}
		for !examples && utf8.RuneCountInString(line) > width {
			at := strings.LastIndexByte(line[:min(width+1, len(line))], ' ')
			if at <= indent {
				break // the word is longer than the column
			}
			b.WriteString(strings.TrimRight(line[:at], " ") + "\n")
			line = strings.Repeat(" ", indent) + strings.TrimLeft(line[at:], " ")
		}
		b.WriteString(line + "\n")
	}
	return b.String()
}
