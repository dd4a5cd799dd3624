package surface

import (
	"bytes"
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"testing"

	"github.com/chronik-stream/chronik/test/harness/proctest"
)

// The commands run in order. $DATA is the data directory of node 1, $KEYS a directory of certificates, $ADMIN the
// admin address of node 1, $SASL its listener with authentication, and $BROKERS the bootstrap servers.
const (
	// setup runs once per line, because the commands change the cluster.
	setup = `
topic create orders -p 3 -r 3 -c segment.ms=1
topic create spare -p 1 -r 3
topic create orders
topic add-partitions spare --add 1
topic alter orders -c retention.bytes=1000000
produce orders -p 0 -k k -H h=v one two three
produce orders -p 0 four
group reset billing --topic orders --to-earliest --execute
group reset gone --topic orders --to-earliest --execute
group delete gone --yes
user create alice
user passwd alice
user create bob
user delete bob --yes
acl create --allow alice --consumer --topic orders --group billing
acl create --allow bob --producer --topic orders
acl delete --allow bob --yes
quota set producer_byte_rate=1000000 --client reports
config set log.retention.ms=86400000
config unset retention.bytes --topic orders
topic delete spare --yes
topic list -b $SASL -X ssl.ca.location=$KEYS/ca.pem -X sasl.username=alice -X sasl.password=wrong
topic create denied -b $SASL -X ssl.ca.location=$KEYS/ca.pem -X sasl.username=alice -X sasl.password=password
bench produce -n 10
cluster status --exit-when-healthy --timeout 1m`

	// queries run once as JSON and once as a table.
	queries = `
version
cluster status
cluster api-versions
cluster disk
cluster disk --partitions --topic orders
cluster upgrade --dry-run
cluster unregister 2
cluster balance --dry-run
node list
node remove 3 --dry-run
txn list
txn describe missing
txn find-hanging
topic list
topic describe orders --all-configs
topic describe missing
topic offsets orders --at -1h
topic truncate orders --before 1 -p 0 --dry-run
topic alter orders --replication-factor 2 --dry-run
topic delete orders
partition list
partition move orders --to 1,2 --dry-run
partition elect --all --dry-run
partition cancel --all --dry-run
consume orders -p 0 -n 1
group list
group describe billing
group describe billing --members
group describe missing
group reset billing --to-latest
group offset-delete billing --topic orders --dry-run
user list
acl list
acl test alice read --topic orders
acl test alice write --topic orders
quota list
quota delete producer_byte_rate --client reports --dry-run
config get num.partitions
config list --topic orders --synonyms
config show num.partitions --origin
cert show $KEYS/node-1.pem
health healthz --admin-addr $ADMIN
topic list --no-such-flag
no-such-command`

	// offline runs like queries, after the nodes have shut down.
	offline = `
dump-log $DATA/orders-0 --records
dump-log $DATA/orders-0 --verify
repair-log $DATA
recover-cluster $DATA --dry-run
topic list --timeout 50ms
health --admin-addr $ADMIN --timeout 50ms`
)

// run is one use of a cluster, which adds what it observes to a surface.
type run struct {
	surface
	t    *testing.T
	bin  string
	vars map[string]string
}

// addCluster runs three nodes with TLS, SASL and ACLs, and adds what they and the commands emit.
func (s surface) addCluster(t *testing.T, bin string) {
	keys := t.TempDir()
	r := &run{s, t, bin, map[string]string{"KEYS": keys}}
	for _, line := range []string{"ca", "node --id 1 --host 127.0.0.1,localhost", "client alice"} {
		r.command("cert " + line + " --dir $KEYS")
	}
	r.files("files of cert", keys)
	r.command("standalone -o no.such.property=1")
	cluster := proctest.Run(t, proctest.Config{Bin: bin, Nodes: 3, Listeners: []string{"SASL_SSL"}, Args: []string{
		"--log-format", "json", "-o", "offsets.topic.num.partitions=3", "-o", "ssl.keystore.location=" + filepath.Join(keys, "node-1.pem"),
		"-o", "sasl.enabled.mechanisms=SCRAM-SHA-256,SCRAM-SHA-512", "-o", "super.users=User:ANONYMOUS",
		"-o", "authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer",
	}})
	first := cluster.Nodes[0]
	r.vars["DATA"], r.vars["ADMIN"] = first.DataDir, fmt.Sprintf("%s:%d", first.Host, first.AdminPort)
	r.vars["SASL"], r.vars["BROKERS"] = cluster.BootstrapOf("SASL_SSL")[0], first.Addr()

	for line := range strings.Lines(strings.TrimSpace(setup)) {
		r.asJSON(strings.TrimSpace(line))
	}
	r.inBothFormats(queries)
	for _, endpoint := range []string{"/livez", "/readyz", "/healthz", "/safe-to-stop", "/caught-up"} {
		r.jsonPaths("JSON of "+endpoint, r.get(endpoint+"?format=json"))
	}
	for _, n := range cluster.Nodes {
		metrics, err := n.Metrics(t.Context())
		if err != nil {
			t.Fatal(err)
		}
		r.metrics(metrics)
	}
	if err := first.Stop(); err != nil {
		t.Fatal(err)
	}
	cluster.Kill()
	for _, n := range cluster.Nodes {
		r.logLines(n.Log())
	}
	r.files("files of a node", first.DataDir)
	r.inBothFormats(offline)
}

// command runs a command line, adds its exit code, and returns its standard output.
func (r *run) command(line string, more ...string) []byte {
	args := strings.Fields(line)
	for i := range args {
		args[i] = os.Expand(args[i], func(name string) string { return r.vars[name] })
	}
	cmd := exec.CommandContext(r.t.Context(), r.bin, append(args, more...)...)
	cmd.Dir, cmd.Stdin = r.t.TempDir(), strings.NewReader("password\n")
	cmd.Env = []string{"CHRONIK_BOOTSTRAP_SERVER=" + r.vars["BROKERS"]}
	out, err := cmd.Output()
	if exit := (*exec.ExitError)(nil); errors.As(err, &exit) {
		r.t.Logf("%s: %v: %s", line, err, exit.Stderr)
	} else if err != nil {
		r.t.Fatal(err)
	}
	r.add("output of "+line, "exit="+strconv.Itoa(cmd.ProcessState.ExitCode()))
	return out
}

func (r *run) asJSON(line string) {
	r.jsonPaths("output of "+line, r.command(line, "--format", "json"))
}

var (
	tableHead = regexp.MustCompile(`(?m)^[A-Z][A-Z-]*(?: [A-Z-]+)*(?:   +[A-Z][A-Z-]*(?: [A-Z-]+)*)+$`)
	columnGap = regexp.MustCompile(`   +`)
)

// inBothFormats adds the JSON fields of each command, and the columns of its tables with their positions.
func (r *run) inBothFormats(lines string) {
	for line := range strings.Lines(strings.TrimSpace(lines)) {
		line = strings.TrimSpace(line)
		r.asJSON(line)
		for _, head := range tableHead.FindAllString(string(r.command(line)), -1) {
			for i, column := range columnGap.Split(head, -1) {
				r.add("output of "+line, fmt.Sprintf("%d:%s", i+1, column))
			}
		}
	}
}

// jsonPaths adds the path and type of every value in a stream of JSON documents.
func (r *run) jsonPaths(subject string, text []byte) {
	var walk func(path string, v any)
	walk = func(path string, v any) {
		switch v := v.(type) {
		case map[string]any:
			for key, child := range v {
				walk(path+"."+key, child)
			}
		case []any:
			r.add(subject, cmp.Or(path, ".")+"[]")
			for _, child := range v {
				walk(path+"[]", child)
			}
		case nil:
		default:
			r.add(subject, fmt.Sprintf("%s:%s", path, strings.Replace(fmt.Sprintf("%T", v), "float64", "number", 1)))
		}
	}
	for d := json.NewDecoder(bytes.NewReader(text)); d.More(); {
		var v any
		if err := d.Decode(&v); err != nil {
			r.t.Fatalf("%s: %v\n%s", subject, err, text)
		}
		walk("", v)
	}
}

func (r *run) get(path string) []byte {
	resp, err := http.Get("http://" + r.vars["ADMIN"] + path)
	if err != nil {
		r.t.Fatal(err)
	}
	defer resp.Body.Close()
	body, err := io.ReadAll(resp.Body)
	if err != nil {
		r.t.Fatal(err)
	}
	return body
}

var (
	metricSample = regexp.MustCompile(`(?m)^((?:chronik|kafka)_\w+)(\{.*\})? `)
	metricLabel  = regexp.MustCompile(`(\w+)="`)
)

func (r *run) metrics(text string) {
	for _, sample := range metricSample.FindAllStringSubmatch(text, -1) {
		r.add("metrics", sample[1])
		for _, label := range metricLabel.FindAllStringSubmatch(sample[2], -1) {
			r.add("metric labels", sample[1]+"{"+label[1]+"}")
		}
	}
}

var (
	electionLine = regexp.MustCompile(`^(Raft gRPC server started on|became (candidate|leader) at term|(sent|received) RequestVote(Response)?|Elected as Raft leader)\b`)
	number       = regexp.MustCompile(`\b\d+\b`)
	transient    = regexp.MustCompile(`\.tmp$|^spare-|^chronik-bench|/committed$|^shared\.wal`) // deleted, or written on a timer or under load
)

// logLines adds the level and fields of audit lines and of the lines of a Raft election.
func (r *run) logLines(log string) {
	for line := range strings.Lines(log) {
		var entry struct{ Level, Msg, Logger, Action string }
		if err := json.Unmarshal([]byte(line), &entry); err != nil {
			r.t.Fatalf("%v: %s", err, line)
		}
		subject := ""
		if election := electionLine.FindString(entry.Msg); election != "" {
			subject = "log line " + election
		} else if entry.Logger == "audit" {
			subject = "audit line " + entry.Msg + " " + entry.Action
		} else {
			continue
		}
		r.add(subject, entry.Level)
		r.jsonPaths(subject, []byte(line))
	}
}

// files adds the names of the lasting files below a directory, with N for each number.
func (r *run) files(subject, dir string) {
	err := fs.WalkDir(os.DirFS(dir), ".", func(path string, d fs.DirEntry, err error) error {
		if err == nil && !d.IsDir() && !transient.MatchString(path) {
			r.add(subject, number.ReplaceAllString(path, "N"))
		}
		return err
	})
	if err != nil {
		r.t.Fatal(err)
	}
}
