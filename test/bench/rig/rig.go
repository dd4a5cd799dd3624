// Package rig is what benchmarks run on: the brokers that are compared, their load, and the report.
//
// Every broker is a process of its own on a free port of loopback, with its files in the rig's directory.
package rig

import (
	"context"
	"encoding/json"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/chronik-stream/chronik/test/bench/events"
	"github.com/chronik-stream/chronik/test/harness/proctest"
)

// Rig starts brokers and loads, and keeps everything in one scratch directory.
type Rig struct {
	Bin  string // chronik-server
	Dir  string // scratch; Close removes it
	Self string // this program, whose subcommands are the load tool and the other brokers

	volume string // holds the brokers' directories: Dir, or a mount below it
	made   *int   // brokers so far, for the names of their directories
}

// New returns a rig for measurements of the binary bin.
func New(bin string) (*Rig, error) {
	bin, err := filepath.Abs(bin)
	if err != nil {
		return nil, err
	}
	self, err := os.Executable()
	if err != nil {
		return nil, err
	}
	dir, err := os.MkdirTemp("", "chronik-bench-")
	if err != nil {
		return nil, err
	}
	return &Rig{Bin: bin, Dir: dir, Self: self, volume: dir, made: new(int)}, nil
}

// Close removes the scratch directory.
func (r *Rig) Close() {
	if r.volume != r.Dir {
		_ = syscall.Unmount(r.volume, syscall.MNT_DETACH)
	}
	_ = os.RemoveAll(r.Dir)
}

// WithBinary returns a view of the rig that runs another binary of Chronik. The view needs no Close.
func (r *Rig) WithBinary(bin string) (view *Rig, err error) {
	view = new(*r)
	view.Bin, err = filepath.Abs(bin)
	return view, err
}

// Broker is a running broker, or a cluster of them.
type Broker struct {
	Name  string
	Addr  string // host:port, of each node, with commas
	Pid   int
	TLS   bool
	Nodes []*proctest.Node // of a cluster of chronik
	// SecureAddr is like Addr, for the listener with TLS and SCRAM. It is empty if there is none.
	SecureAddr string

	dir  string
	data string // the directories with the logs, as a pattern
	stop func()
	pids func() []int // the processes that the load is charged to
}

// Stop kills the broker, waits for its end, and removes its files: what it has not written back yet, and the page cache that
// they take, would be a burden on who is measured next.
func (b *Broker) Stop() {
	b.stop()
	_ = os.RemoveAll(b.dir)
}

// Client returns a client of the broker or cluster. Who has it closes it.
func (b *Broker) Client(opts ...kgo.Opt) (*kgo.Client, error) {
	return kgo.NewClient(append(opts, kgo.SeedBrokers(strings.Split(b.Addr, ",")...))...)
}

// running returns the process ids of the nodes that run.
func running[N interface{ Pid() int }](nodes []N) (pids []int) {
	for _, n := range nodes {
		if pid := n.Pid(); pid != 0 {
			pids = append(pids, pid)
		}
	}
	return pids
}

// Chronik starts a single node with options as of -o.
func (r *Rig) Chronik(ctx context.Context, options ...string) (*Broker, error) {
	return r.Cluster(ctx, 1, options...)
}

// Cluster starts as many nodes with options as of -o. They give the files of a deleted topic back at once:
// page cache that grows into memory which a virtual machine has handed back to its host costs a second
// CPU-second a GB, and would be charged to whoever deletes late.
func (r *Rig) Cluster(ctx context.Context, nodes int, options ...string) (*Broker, error) {
	return r.cluster(ctx, proctest.Config{Nodes: nodes}, options)
}

// Secure is Chronik with TLS.
func (r *Rig) Secure(ctx context.Context, options ...string) (*Broker, error) {
	keys, err := r.certificate(ctx)
	if err != nil {
		return nil, err
	}
	b, err := r.cluster(ctx, proctest.Config{Nodes: 1, Listeners: []string{"SSL"}}, append([]string{"ssl.keystore.location=" + keys}, options...))
	if err != nil {
		return nil, err
	}
	b.Addr, b.TLS = fmt.Sprintf("%s:%d", b.Nodes[0].Host, b.Nodes[0].Ports["SSL"]), true
	return b, nil
}

// SecureFloor is Floor with TLS, and with the same certificate as Secure.
func (r *Rig) SecureFloor(ctx context.Context, flags ...string) (*Broker, error) {
	keys, err := r.certificate(ctx)
	if err != nil {
		return nil, err
	}
	b, err := r.Floor(ctx, append([]string{"-tls", keys}, flags...)...)
	if err == nil {
		b.TLS = true
	}
	return b, err
}

// certificate returns the file with a key and a certificate for this machine. It makes them once.
func (r *Rig) certificate(ctx context.Context) (string, error) {
	keys := filepath.Join(r.Dir, "node-1.pem")
	if _, err := os.Stat(keys); err == nil {
		return keys, nil
	}
	for _, args := range [][]string{{"cert", "ca"}, {"cert", "node", "--id", "1", "--host", "127.0.0.1"}} {
		if out, err := exec.CommandContext(ctx, r.Bin, append(args, "--dir", r.Dir)...).CombinedOutput(); err != nil {
			return "", fmt.Errorf("%v: %w: %s", args, err, out)
		}
	}
	return keys, nil
}

func (r *Rig) cluster(ctx context.Context, c proctest.Config, options []string) (*Broker, error) {
	args := []string{"-o", "log.segment.delete.delay.ms=0"}
	for _, o := range options {
		args = append(args, "-o", o)
	}
	dir := r.newDir("chronik")
	c.Bin, c.Dir, c.Args = r.Bin, dir, args
	cl, err := proctest.New(c)
	if err != nil {
		return nil, err
	}
	if err := cl.Start(); err != nil {
		return nil, err
	}
	if err := cl.WaitReady(ctx); err != nil {
		cl.Kill()
		return nil, err
	}
	b := &Broker{
		Name: "chronik", Addr: strings.Join(cl.Bootstrap(), ","), Pid: cl.Nodes[0].Pid(), Nodes: cl.Nodes,
		dir: dir, data: filepath.Join(dir, "node-*"), stop: cl.Kill, pids: func() []int { return running(cl.Nodes) },
	}
	if slices.Contains(c.Listeners, secureListener) {
		b.SecureAddr = strings.Join(cl.BootstrapOf(secureListener), ",")
	}
	return b, nil
}

// Floor starts the floor broker, the least that a Kafka broker can do here.
func (r *Rig) Floor(ctx context.Context, flags ...string) (*Broker, error) {
	return r.other(ctx, "floor", flags...)
}

// Kfake starts franz-go's kfake with its file mode.
func (r *Rig) Kfake(ctx context.Context) (*Broker, error) { return r.other(ctx, "kfake") }

func (r *Rig) other(ctx context.Context, name string, flags ...string) (*Broker, error) {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		return nil, err
	}
	addr := l.Addr().String()
	l.Close()
	dir := r.newDir(name)
	cmd := exec.Command(r.Self, append([]string{name, "-addr", addr, "-dir", dir}, flags...)...)
	cmd.Stderr = os.Stderr
	if err := cmd.Start(); err != nil {
		return nil, err
	}
	b := &Broker{Name: name, Addr: addr, Pid: cmd.Process.Pid, dir: dir, data: dir, stop: func() {
		_ = cmd.Process.Kill()
		_ = cmd.Wait()
	}, pids: func() []int { return []int{cmd.Process.Pid} }}
	for {
		c, err := net.Dial("tcp", addr)
		if err == nil {
			c.Close()
			return b, nil
		}
		if ctx.Err() != nil {
			b.Stop()
			return nil, ctx.Err()
		}
		time.Sleep(5 * time.Millisecond)
	}
}

func (r *Rig) newDir(name string) string {
	*r.made++
	return filepath.Join(r.volume, fmt.Sprintf("%s-%d", name, *r.made))
}

// Latency is a distribution in milliseconds.
type Latency struct {
	P50 float64 `json:"p50"`
	P90 float64 `json:"p90"`
	P99 float64 `json:"p99"`
}

// Result is what of load's output is used; GB are 1e9 bytes.
type Result struct {
	Produce *struct {
		Records   int64   `json:"records"`
		Batches   int64   `json:"batches"`
		WireBytes int64   `json:"wire_bytes"`
		Seconds   float64 `json:"seconds"`
		MBPerS    float64 `json:"mb_per_s"`
		Ack       Latency `json:"ack_ms"`
		Histogram []byte  `json:"histogram"` // of the latencies in ns, with -histogram
	} `json:"produce"`
	Consume *struct {
		Records   int64   `json:"records"`
		WireBytes int64   `json:"wire_bytes"`
		Seconds   float64 `json:"seconds"`
		Fetch     Latency `json:"fetch_ms"` // of -engine raw
	} `json:"consume"`
	E2E    *Latency `json:"e2e_ms"`
	Broker []struct {
		User    float64 `json:"cpu_user_s"`
		Sys     float64 `json:"cpu_sys_s"`
		RSSPeak float64 `json:"rss_peak_mb"`
		RSSEnd  float64 `json:"rss_end_mb"`
	} `json:"broker"`
	CPUPerGB float64       `json:"broker_cpu_s_per_gb"` // of values, in both directions
	Events   events.Counts `json:"broker_events"`       // with -events
	Error    string        `json:"error"`
}

// CPU is the CPU-seconds that the broker has used.
func (r *Result) CPU() float64 {
	sum := 0.0
	for _, b := range r.Broker {
		sum += b.User + b.Sys
	}
	return sum
}

// Resident is the resident memory of all processes at the end, in MB.
func (r *Result) Resident() float64 {
	sum := 0.0
	for _, b := range r.Broker {
		sum += b.RSSEnd
	}
	return sum
}

// Load runs the load tool against a broker.
func (r *Rig) Load(ctx context.Context, b *Broker, args ...string) (Result, error) {
	var res Result
	pids := strings.Trim(fmt.Sprint(b.pids()), "[]")
	args = append([]string{"load", "-bootstrap", b.Addr, "-pid", pids, "-dir", b.data}, args...)
	if b.TLS {
		args = append(args, "-tls")
	}
	out, err := exec.CommandContext(ctx, r.Self, args...).CombinedOutput()
	if err != nil {
		return res, fmt.Errorf("load on %s: %w\n%s", b.Name, err, out)
	}
	i := strings.IndexByte(string(out), '{')
	if i < 0 {
		return res, fmt.Errorf("load on %s: %s", b.Name, out)
	}
	if err := json.Unmarshal(out[i:], &res); err != nil {
		return res, fmt.Errorf("load on %s: %w\n%s", b.Name, err, out)
	}
	if res.Error != "" || len(res.Broker) == 0 {
		return res, fmt.Errorf("load on %s: %s", b.Name, out)
	}
	return res, nil
}
