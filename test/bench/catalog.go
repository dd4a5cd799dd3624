package main

import (
	"flag"

	"github.com/chronik-stream/chronik/test/bench/accept"
	"github.com/chronik-stream/chronik/test/bench/attack"
	"github.com/chronik-stream/chronik/test/bench/backup"
	"github.com/chronik-stream/chronik/test/bench/cluster"
	"github.com/chronik-stream/chronik/test/bench/endure"
	"github.com/chronik-stream/chronik/test/bench/failover"
	"github.com/chronik-stream/chronik/test/bench/floor"
	"github.com/chronik-stream/chronik/test/bench/groups"
	"github.com/chronik-stream/chronik/test/bench/growth"
	"github.com/chronik-stream/chronik/test/bench/kafkaimport"
	"github.com/chronik-stream/chronik/test/bench/keyed"
	"github.com/chronik-stream/chronik/test/bench/kfake"
	"github.com/chronik-stream/chronik/test/bench/load"
	"github.com/chronik-stream/chronik/test/bench/mirror"
	"github.com/chronik-stream/chronik/test/bench/registry"
	"github.com/chronik-stream/chronik/test/bench/rig"
	"github.com/chronik-stream/chronik/test/bench/share"
	"github.com/chronik-stream/chronik/test/bench/speed"
	"github.com/chronik-stream/chronik/test/bench/tiered"
	"github.com/chronik-stream/chronik/test/bench/txn"
	"github.com/chronik-stream/chronik/test/bench/versus"
	"github.com/chronik-stream/chronik/test/harness/kafka"
	"github.com/chronik-stream/chronik/test/harness/proctest/hosts"
)

// The pages that record results.
const (
	headlines    = top + "/docs/benchmarks.md"
	measurements = top + "/docs/reference/measurements.md"
	unpublished  = "results.md"
)

// benchmark is an entry of the catalog.
type benchmark struct {
	name, takes, needs, measures string

	// define adds the benchmark's own flags.
	define func(*flag.FlagSet) rig.Benchmark
	// jars are the Maven profiles to download before isolate cuts off the network.
	jars []string
	// isolate, if set, restarts the program in new namespaces.
	isolate   func() error
	page      string // empty if the results are only printed
	rounds    int    // the default of -rounds; 0 omits the flag
	scenarios string // the help of -only; empty omits the flag
	baseline  bool   // whether it compares with -baseline
}

const keyedScenarios = `"Slow disk", Neighbor, a load such as "1 MB/s", and with a baseline "20 ms", "Half a core", GOMAXPROCS and Tailing`

var benchmarks = []benchmark{
	{
		name: "speed", takes: "20 min", measures: "throughput and latency of one node, beside a minimal broker and kfake",
		define: speed.Define, isolate: rig.OwnNetwork, page: measurements, rounds: 5, baseline: true,
		scenarios: "produce-16k, fetch-1m, round-trip, tls-, connections and others",
	},
	{
		name: "keyed", takes: "12 min", needs: "root, tracefs, JDK, mvn, strace", measures: "everyday loads on three nodes, beside Apache Kafka",
		define: keyed.Define, isolate: rig.OwnNetwork, page: headlines, rounds: 3, baseline: true, scenarios: keyedScenarios,
		jars: []string{kafka.Server},
	},
	{
		name: "journal", takes: "12 min", needs: "root, tracefs, JDK, mvn, strace", measures: "the same on a loop-mounted ext4 with a journal",
		define: keyed.DefineJournal, isolate: rig.OwnNetwork, rounds: 3, baseline: true, scenarios: keyedScenarios,
		jars: []string{kafka.Server},
	},
	{
		name: "versus", takes: "6 min", needs: "JDK, mvn", measures: "one node, beside Apache Kafka with equal flush settings",
		define: versus.Define, isolate: rig.OwnNetwork, page: measurements, rounds: 3, scenarios: "record, fetch, produce-16k and others",
		jars: []string{kafka.Server},
	},
	{
		name: "versus-cluster", takes: "10 min", needs: "JDK, mvn", measures: "the same on three nodes, and the pause after a leader is killed",
		define: versus.DefineCluster, isolate: rig.OwnNetwork, page: measurements, rounds: 3, scenarios: "record, fetch, produce-16k, kill and others",
		jars: []string{kafka.Server},
	},
	{
		name: "failover", takes: "12 min", needs: "root", measures: "how long writes pause when a leader fails",
		define: failover.Define, isolate: hosts.Isolate, page: headlines, scenarios: `a fault such as SIGSTOP, or "slow followers"`,
	},
	{
		name: "txn", takes: "7 min", needs: "JDK, mvn", measures: "transactions on three nodes, beside Apache Kafka",
		define: txn.Define, isolate: rig.OwnNetwork, page: measurements, rounds: 3, scenarios: "latency, throughput, consume",
		jars: []string{kafka.Server},
	},
	{
		name: "groups", takes: "4 min", needs: "JDK, mvn", measures: "a consumer group of 500 members, beside Apache Kafka",
		define: groups.Define, isolate: rig.OwnNetwork, page: measurements, rounds: 3,
		jars: []string{kafka.Server},
	},
	{
		name: "share", takes: "5 min", needs: "JDK, mvn", measures: "a share group on three nodes, beside Apache Kafka",
		define: share.Define, isolate: rig.OwnNetwork, page: measurements, rounds: 3, baseline: true,
		jars: []string{kafka.Server},
	},
	{
		name: "import", takes: "4 min", needs: "JDK, mvn", measures: "the import of 5 GiB, beside a restart of Apache Kafka; BENCH_DIR keeps the data",
		define: kafkaimport.Define, page: measurements,
		jars: []string{kafka.Server},
	},
	{
		name: "mirror", takes: "5 min", needs: "JDK, mvn", measures: "a mirror on three nodes, beside MirrorMaker 2",
		define: mirror.Define, isolate: rig.OwnNetwork, page: measurements, rounds: 3,
		jars: []string{kafka.Server, kafka.MirrorMaker},
	},
	{
		name: "tiered", takes: "4 min", needs: "JDK, mvn", measures: "cold reads beside Apache Kafka, and produce with a hanging object store",
		define: tiered.Define, isolate: rig.OwnNetwork, page: measurements, rounds: 3, scenarios: "read, produce",
		jars: []string{kafka.Server, kafka.TieredPlugin},
	},
	{
		name: "backup", takes: "6 min", measures: "the cost of continuous backup on three nodes",
		define: backup.Define, isolate: rig.OwnNetwork, page: measurements, rounds: 3, scenarios: "overhead, requests",
	},
	{
		name: "registry", takes: "3 min", measures: "the cost of schema validation",
		define: registry.Define, isolate: rig.OwnNetwork, page: measurements, rounds: 3, baseline: true,
		scenarios: "validation; with a baseline also produce, startup, memory",
	},
	{
		name: "accept", takes: "2 min", measures: "startup, controller failover and idle memory, with and without TLS",
		define: accept.Define, isolate: rig.OwnNetwork, page: measurements, rounds: 5,
		scenarios: "demo, formation, failover, start-empty, start-full, memory, tls-",
	},
	{
		name: "growth", takes: "5 min", measures: "5,000 partitions, large fetch sessions and ten million commits",
		define: growth.Define, page: measurements, scenarios: "partitions, sessions, offsets",
	},
	{
		name: "cluster", takes: "10 min", measures: "the cost of replication, catching up and reassignment",
		define: cluster.Define, isolate: rig.OwnNetwork, page: unpublished, rounds: 5,
		scenarios: "produce-, durable-16k, record-, partitions, away, raise",
	},
	{
		name: "attack", takes: "2 min", measures: "latency and memory beside hostile clients",
		define: attack.Define, page: unpublished, scenarios: `a kind of attacker, such as "garbage"`,
	},
	{
		name: "endure", takes: "80 min", needs: "JDK, mvn, strace", measures: "slow disks beside Apache Kafka, 1,000 restarts on busy cores, and full load",
		define: endure.Define, page: unpublished, scenarios: "disks, restarts, steady",
		jars: []string{kafka.Server},
	},
}

// helpers are the subcommands that benchmarks start as separate processes. Only their CPU time and latency are
// reported, so the size of this binary affects no figure.
var helpers = map[string]func(args []string) error{
	"load":      load.Main,
	"floor":     floor.Main,
	"kfake":     kfake.Main,
	"attackers": attack.Attackers,
}
