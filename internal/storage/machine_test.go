package storage

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"os"
	"runtime"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/chronik-stream/chronik/internal/platform/clock"
	"github.com/chronik-stream/chronik/internal/platform/vfs"
	"github.com/chronik-stream/chronik/internal/platform/vfs/vfstest"
	"github.com/chronik-stream/chronik/internal/storage/datadir"
)

var (
	oneSeed   = flag.Uint64("seed", 0, "run this seed of a test of crashes alone, with the log")
	seedCount = flag.Int("seeds", 0, "how many seeds of a test of crashes to run; 0: as many as it thinks right")
)

// eachSeed calls run with the seeds 1 to seeds, several at once, and tells how to repeat one that fails. With -short and
// under the race detector there are fewer.
func eachSeed(t *testing.T, seeds int, run func(seed uint64, verbose bool) error) {
	t.Helper()
	if *oneSeed != 0 {
		if err := run(*oneSeed, true); err != nil {
			t.Fatal(err)
		}
		return
	}
	switch {
	case testing.Short() && raceEnabled:
		seeds = 10
	case testing.Short():
		seeds = 40
	case raceEnabled:
		seeds /= 5
	}
	if *seedCount > 0 {
		seeds = *seedCount
	}
	var next atomic.Uint64
	var failures atomic.Int64
	var workers sync.WaitGroup
	for range runtime.GOMAXPROCS(0) {
		workers.Go(func() {
			for {
				seed := next.Add(1)
				if seed > uint64(seeds) || failures.Load() > 3 {
					return
				}
				if err := run(seed, false); err != nil {
					failures.Add(1)
					t.Errorf("seed %d: %v\nrepeat with: go test -tags invariant ./internal/storage -run '%s$' -seed=%d -v", seed, err, t.Name(), seed)
				}
			}
		})
	}
	workers.Wait()
}

// machine is a computer whose power fails and whose processes die, with a data directory on its disk. A test of crashes
// embeds it, does random operations, and knows what was promised about the logs.
type machine struct {
	rng    *rand.Rand
	mem    *vfstest.Mem
	faults *vfstest.Faults // of the disk; dir is reached through it
	clock  *clock.Manual
	logger *slog.Logger
	dir    *Directory
	boot   int
	marker string // of a clean stop: "there", "gone", or "perhaps" after a crash under its removal
	lost   bool   // the power has failed since it was reset

	// crashed is set when the machine is down, from where on the results of the running operation do not count.
	crashed atomic.Bool
	trace   []string
	verbose bool
}

func newMachine(seed, stream uint64, verbose bool) *machine {
	m := &machine{
		rng: rand.New(rand.NewPCG(seed, stream)), mem: vfstest.NewMem(), clock: clock.NewManual(1_700_000_000_000),
		logger: slog.New(slog.DiscardHandler), boot: 1, marker: "gone", verbose: verbose,
	}
	if verbose {
		m.logger = slog.New(slog.NewTextHandler(os.Stderr, &slog.HandlerOptions{Level: slog.LevelDebug, ReplaceAttr: func(_ []string, a slog.Attr) slog.Attr {
			if a.Key == slog.TimeKey {
				return slog.Attr{}
			}
			return a
		}}))
	}
	return m
}

// run lets the machine live several times. In each life operate starts the directory, checks what is there, and works until
// it has enough or the machine has crashed: at a call to the file system that moment chooses, afterwards, or not
// at all. The last life ends with a clean stop.
func (m *machine) run(lives int, moment func() vfstest.Rule, operate func() error) error {
	if err := errors.Join(m.mem.MkdirAll(dataDir), m.mem.SyncDir(".")); err != nil {
		return err
	}
	for life := range lives {
		m.note("--- life %d", life)
		m.list()
		if err := m.live(life == lives-1, moment, operate); err != nil {
			return fmt.Errorf("life %d: %w\n%s", life, err, strings.Join(m.trace[max(0, len(m.trace)-40):], "\n"))
		}
	}
	return nil
}

func (m *machine) live(last bool, moment func() vfstest.Rule, operate func() error) error {
	m.faults = vfstest.NewFaults(m.mem)
	m.crashed.Store(false)
	ending, kill := m.rng.IntN(10), m.rng.IntN(3) == 0
	if last || ending >= 8 {
		if err := operate(); err != nil {
			return err
		}
		return m.stop()
	}
	done := make(chan error, 1)
	var crash <-chan struct{}
	var at *vfstest.Injection
	if ending < 6 {
		rule := moment()
		rule.Stall = true
		at = m.faults.Inject(rule)
		crash = at.First()
	}
	go func() { done <- operate() }()
	select {
	case <-crash:
		m.end(kill)
		m.crashed.Store(true)
		at.Heal()
		<-done // of a process that is dead, or without power
		return nil
	case err := <-done:
		m.end(kill)
		return err
	}
}

// end takes the power away, or the process.
func (m *machine) end(kill bool) {
	m.note("end, by a kill: %v", kill)
	if kill {
		m.mem = m.mem.Kill()
		return
	}
	m.mem = m.mem.Crash(m.rng)
	m.boot++
	m.lost = true
}

// stop is a clean stop, with the marker. The power may go right after it.
func (m *machine) stop() error {
	m.note("clean stop")
	m.faults.Heal()
	err := m.dir.Close(context.Background())
	if err == nil {
		err = datadir.WriteCleanShutdown(m.mem, dataDir, 1)
	}
	if err != nil {
		return fmt.Errorf("clean stop: %w", err)
	}
	m.end(m.rng.IntN(2) == 0)
	m.marker = "there"
	return nil
}

// open opens the directory, as a node does, and recovers it. The options are those that matter to the test.
func (m *machine) open(o DirectoryOptions) error {
	_, clean, err := datadir.LoadCleanShutdown(m.faults, dataDir)
	if err != nil {
		return err
	}
	if m.marker != "perhaps" && clean != (m.marker == "there") {
		return fmt.Errorf("marker of a clean stop: %v, it should be %s", clean, m.marker)
	}
	if clean {
		m.marker = "perhaps"
	}
	if err := datadir.RemoveCleanShutdown(m.faults, dataDir); err != nil || m.crashed.Load() {
		return err
	}
	m.marker = "gone"
	o.FS, o.Path, o.Clock, o.Logger = m.faults, dataDir, m.clock, m.logger
	o.Clean, o.BootID = clean, fmt.Sprintf("boot-%d", m.boot)
	o.Defaults.IndexIntervalBytes = testInterval
	o.FlushThreads, o.RecoveryThreads, o.MaxOpenFiles, o.VolumeSyncLogs = 1, 1, 1+m.rng.IntN(8), 1+m.rng.IntN(5)
	o.TailBytes, o.WALBytes = 16<<(10+m.rng.IntN(4)), 32<<(10+m.rng.IntN(2))
	if m.dir, err = OpenDirectory(o); err != nil {
		return err
	}
	if m.rng.IntN(4) > 0 {
		m.dir.EnableWAL()
	}
	return m.dir.Recover(context.Background())
}

// testInterval is the index interval of all logs: indexes are compared with a scan.
const testInterval = 300

func (m *machine) note(format string, args ...any) {
	s := fmt.Sprintf(format, args...)
	m.trace = append(m.trace, s)
	if m.verbose {
		fmt.Fprintln(os.Stderr, s)
	}
}

// list shows the files, in a verbose run.
func (m *machine) list() {
	if !m.verbose {
		return
	}
	infos, _ := m.mem.ReadDir(dataDir)
	for _, info := range infos {
		files, _ := m.mem.ReadDir(dataDir + "/" + info.Name)
		fmt.Fprint(os.Stderr, "  ", info.Name, ":")
		for _, f := range files {
			fmt.Fprintf(os.Stderr, " %s=%d", strings.TrimLeft(f.Name, "0"), f.Size)
		}
		fmt.Fprintln(os.Stderr)
	}
	if p, err := vfs.ReadFile(m.mem, dataDir+"/"+checkpointName); err == nil {
		fmt.Fprint(os.Stderr, string(p))
	}
}
