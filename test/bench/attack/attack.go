package attack

import (
	"bufio"
	"context"
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"io"
	"os"
	"os/exec"
	"slices"
	"strconv"
	"sync"

	"github.com/chronik-stream/chronik/test/bench/rig"
)

// attack is a process of attackers. Those of a real one have machines of their own. Here they are not threads of the process that
// measures, which would wait for its turn among them, and they take the processors when nobody else wants them.
type attack struct {
	cmd  *exec.Cmd
	in   io.WriteCloser
	out  *bufio.Reader
	done []done
}

// done is what attackers of one kind have done.
type done struct {
	Name                  string
	Workers               int
	Connections, Requests int64
}

// startAttack starts a process of attackers, which waits for begin.
func startAttack(ctx context.Context, self, victim string, scale int, only string, secured bool) (a *attack, err error) {
	a = &attack{cmd: exec.CommandContext(ctx, "nice", "-n", "10", self, "attackers",
		"-victim", victim, "-scale", strconv.Itoa(scale), "-only", only, "-secured="+strconv.FormatBool(secured))}
	a.cmd.Stderr = os.Stderr
	if a.in, err = a.cmd.StdinPipe(); err != nil {
		return nil, err
	}
	out, err := a.cmd.StdoutPipe()
	if err != nil {
		return nil, err
	}
	a.out = bufio.NewReader(out)
	if err := a.cmd.Start(); err != nil {
		return nil, err
	}
	if _, err := a.out.ReadString('\n'); err != nil { // the bombs are made
		a.stop()
		return nil, fmt.Errorf("the attackers have not started: %w", err)
	}
	return a, nil
}

func (a *attack) begin() error {
	_, err := a.in.Write([]byte("\n"))
	return err
}

// end calls the attackers back and hears what they have done.
func (a *attack) end() error {
	a.in.Close()
	err := json.NewDecoder(a.out).Decode(&a.done)
	return errors.Join(err, a.cmd.Wait())
}

func (a *attack) stop() {
	if a.cmd.ProcessState == nil {
		_ = a.cmd.Process.Kill()
		_ = a.cmd.Wait()
	}
}

// Attackers is the subcommand that attacks a benchmark's node until standard input closes.
func Attackers(args []string) error {
	flags := flag.NewFlagSet("attackers", flag.ExitOnError)
	victim := flags.String("victim", "", "the address of the node")
	scale := flags.Int("scale", 1, "multiplies the attackers")
	secured := flags.Bool("secured", false, "whether the listener has TLS and SASL")
	var only rig.Filter
	flags.Var(&only, "only", "run the kinds of attackers whose names match this regular expression")
	_ = flags.Parse(args) // it exits on an error
	if *victim == "" {
		return errors.New("-victim is required")
	}
	return hostile(context.Background(), attackers(*victim, *scale, &only, *secured))
}

// hostile is the process of the attackers: it says that it is ready, begins with a line of standard input, and ends with that.
func hostile(ctx context.Context, kinds []*kind) error {
	workers := 0
	for _, k := range kinds {
		workers += k.workers
	}
	if err := raiseFiles(uint64(workers) + 100); err != nil {
		return err
	}
	if slices.ContainsFunc(kinds, func(k *kind) bool { return k.from == 0 }) {
		madeBombs()
	}
	fmt.Println("ready")
	in := bufio.NewReader(os.Stdin)
	if _, err := in.ReadByte(); err != nil {
		return err
	}
	ctx, cancel := context.WithCancel(ctx)
	go func() {
		_, _ = io.Copy(io.Discard, in)
		cancel()
	}()
	var wg sync.WaitGroup
	for _, k := range kinds {
		for i := range k.workers {
			wg.Go(func() { k.run(ctx, i) })
		}
	}
	wg.Wait()
	all := make([]done, 0, len(kinds))
	for _, k := range kinds {
		all = append(all, done{k.name, k.workers, k.connections.Load(), k.requests.Load()})
	}
	return json.NewEncoder(os.Stdout).Encode(all)
}
