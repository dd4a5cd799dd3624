package cli

import (
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/chronik-stream/chronik/internal/testutil/wait"
)

// backedUp is a node with a directory as its object store.
type backedUp struct {
	*secured
	store   string
	environ []string
}

func startBackedUp(t *testing.T, store, listener string, pairs ...string) *backedUp {
	t.Helper()
	b := &backedUp{secured: &secured{t: t, dir: t.TempDir()}, store: store}
	log, err := os.Create(filepath.Join(b.dir, "log"))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { log.Close() })
	b.logger = slog.New(slog.NewTextHandler(log, nil))
	b.start(append(pairs, "listeners", listener+"://127.0.0.1:0", "remote.storage.url", b.url(),
		"group.initial.rebalance.delay.ms", "0", "offsets.topic.num.partitions", "1")...)
	b.environ = []string{"CHRONIK_BOOTSTRAP_SERVER=" + b.at[listener]}
	return b
}

func (b *backedUp) url() string {
	return "file:///" + strings.TrimPrefix(filepath.ToSlash(b.store), "/")
}

// withoutCluster returns a view whose commands have no bootstrap server that they could use.
func (b *backedUp) withoutCluster() *backedUp {
	return &backedUp{b.secured, b.store, []string{"CHRONIK_BOOTSTRAP_SERVER=:invalid:"}}
}

// expect runs a command line, checks its exit code and that its output matches a pattern, and returns standard output.
func (b *backedUp) expect(code int, pattern, line string, args ...string) string {
	b.t.Helper()
	got, out, errs := b.run("", b.environ, append(strings.Fields(line), args...)...)
	if got != code || !regexp.MustCompile(pattern).MatchString(out+errs) {
		b.t.Fatalf("%s %q: exit code %d:\n%s%s\nwant %d and %q", line, args, got, out, errs, code, pattern)
	}
	return out
}

func (b *backedUp) decode(into any, code int, line string, args ...string) {
	b.t.Helper()
	if err := json.Unmarshal([]byte(b.expect(code, "", line, append(args, "--format", "json")...)), into); err != nil {
		b.t.Fatalf("%s: %v", line, err)
	}
}

// create writes a point and returns its ID.
func (b *backedUp) create() string {
	b.t.Helper()
	return strings.TrimSpace(b.expect(0, `^\d+\n`, "backup create --format name --timeout 2m"))
}

// objects returns the files of the store whose names match a pattern.
func (b *backedUp) objects(pattern string) []string {
	b.t.Helper()
	files, err := filepath.Glob(filepath.Join(b.store, "*", "backup", pattern))
	if err != nil || len(files) == 0 {
		b.t.Fatalf("the store has no %s: %v", pattern, err)
	}
	return files
}

func TestBackupCommands(t *testing.T) {
	t.Parallel()
	b := startBackedUp(t, t.TempDir(), "PLAINTEXT")
	b.expect(0, `disabled(?s:.*)interval: 1m, retention: 7d\nnewest complete point: none`, "backup status")
	b.expect(0, `^\[\]\n.*no restore points`, "backup list --format json")
	b.withoutCluster().expect(3, "has no restore points", "backup list --store", b.url())
	if out := b.expect(0, "", "cluster status"); strings.Contains(out, "backup") {
		t.Errorf("a cluster without backups reports them:\n%s", out)
	}

	b.expect(0, "", "topic create orders")
	b.expect(0, "", "produce orders a b")
	b.expect(0, "", "consume orders -g billing")
	first := b.create()
	b.expect(0, "", "produce orders c")
	second := b.create()
	b.expect(0, "newest complete point: "+second+" at ", "backup status")
	b.expect(0, `backup: the newest complete restore point is \w+ old \(ID `+second, "cluster status")

	file := b.write("node.yaml", fmt.Appendf(nil, "remote.storage.url: %q\n", b.url()))
	for _, format := range []string{"table", "json"} {
		listed := regexp.QuoteMeta(b.expect(0, first+"(?s:.*)"+second, "backup list --format "+format))
		b.withoutCluster().expect(0, "^"+listed+"$", "backup list --format "+format, "--store", b.url())
		b.withoutCluster().expect(0, "^"+listed+"$", "backup list --format "+format, "--config", file)
	}
	b.expect(0, "^"+second+"\n$", "backup list --limit 1 --format name")
	b.withoutCluster().expect(0, "and 1 older point", "backup list --limit 1 --store", b.url())

	b.expect(1, "already exists", "backup restore orders")
	b.expect(1, "no such restore point", "backup restore orders --as other --point 999999")
	b.expect(3, "", "topic describe other")
	b.expect(0, "restored topic old from point "+first, "backup restore orders --as old --point "+first)
	b.expect(0, "^a\nb\n$", "consume old")
	b.expect(0, "", "topic delete orders --yes")
	b.expect(0, "restored topic orders from point "+second+"(?s:.*)billing", "backup restore orders --offsets")
	b.expect(0, "^c\n", "consume orders -g billing")
	b.expect(0, `old +\S+ +`+first+" +restored; retention is paused until", "backup status")

	b.expect(0, "^kept restore point "+first+"\n$", "backup keep "+first)
	b.expect(0, first+" .* kept\n"+second+" .* -\n", "backup list")
	b.withoutCluster().expect(0, first+" .* kept\n"+second+" .* -\n", "backup list --store", b.url())
	b.expect(1, "because it is kept", "backup delete --yes "+first)
	b.expect(2, "confirm with --yes", "backup release "+first)
	b.expect(0, "^released restore point "+first+"\n$", "backup release --yes "+first)

	b.expect(2, "confirm with --yes", "backup delete "+first)
	b.expect(3, "point 999999 does not exist, so nothing was deleted", "backup delete --yes 999999 "+first)
	b.expect(0, "^deleted restore point "+first+"\n$", "backup delete --yes "+first, first)
	b.expect(0, "^"+second+"\n$", "backup list --format name")
}

func TestBackupUsageErrors(t *testing.T) {
	b := (&backedUp{secured: &secured{t: t}}).withoutCluster()
	for line, want := range map[string]string{
		"backup verify":                          "specify --store URL, or a node's configuration",
		"backup verify yesterday":                "neither a point ID nor a time",
		"backup verify --store=":                 "--store is empty",
		"backup list --store /mnt/backup":        "must be s3://BUCKET/PREFIX",
		"backup list --limit -1":                 "must not be negative",
		"backup delete newest":                   "not the ID of a restore point",
		"backup list --clusters --from east":     "cannot be combined",
		"backup delete-cluster":                  "needs the ID of a cluster",
		"backup restore":                         "needs a topic",
		"backup restore orders --as=":            "--as is empty",
		"backup restore orders --point=":         "--point is empty",
		"backup restore orders --point tomorrow": "neither a point ID nor a time",
	} {
		b.expect(2, regexp.QuoteMeta(want), line)
	}
}

func TestBackupVerify(t *testing.T) {
	t.Parallel()
	b := startBackedUp(t, t.TempDir(), "PLAINTEXT")
	var point string
	for _, topic := range []string{"orders", "payments", "intact"} { // each gets a separate object
		b.expect(0, "", "topic create "+topic)
		b.expect(0, "", "produce "+topic+" value-of-"+topic)
		point = b.create()
	}
	b = b.withoutCluster()
	b.expect(0, "complete restore point "+point+" of cluster .* is intact", "backup verify --store", b.url())
	b.expect(3, "no such restore point", "backup verify 999999 --store", b.url())
	b.expect(3, "no such restore point", "backup verify 2001-01-01T00:00:00Z --store", b.url())

	want := map[string]string{} // the affected partition, by object
	for _, file := range b.objects("objects/*") {
		content, err := os.ReadFile(file)
		switch text := string(content); {
		case err != nil:
		case strings.Contains(text, "value-of-orders"):
			want[filepath.Base(file)], err = "orders-0", os.Remove(file)
		case strings.Contains(text, "value-of-payments"):
			want[filepath.Base(file)], err = "payments-0", os.WriteFile(file, []byte(strings.Replace(text, "value", "VALUE", 1)), 0o600)
		}
		if err != nil {
			t.Fatal(err)
		}
	}
	b.expect(3, "has 2 missing or corrupt objects:\n.* is missing; it affects orders-0\n.* it affects payments-0\n", "backup verify --store", b.url())
	var result struct {
		Intact bool
		Faults []struct {
			Object     string
			Partitions []string
		}
	}
	b.decode(&result, 3, "backup verify "+point+" --store", b.url())
	for _, f := range result.Faults {
		if !slices.Equal(f.Partitions, []string{want[filepath.Base(f.Object)]}) {
			t.Errorf("fault %+v; want those of %v", f, want)
		}
	}
	if result.Intact || len(result.Faults) != len(want) {
		t.Errorf("got %+v; want the faults %v", result, want)
	}

	roots := b.objects("points/*")
	if err := os.WriteFile(roots[len(roots)-1], []byte("not a root"), 0o600); err != nil {
		t.Fatal(err)
	}
	b.expect(0, point+` +\S+ +unreadable`, "backup list --store", b.url())
	b.expect(3, "it affects the whole point", "backup verify --store", b.url())
}

func TestBackupsOfSeveralClusters(t *testing.T) {
	t.Parallel()
	store := t.TempDir()
	east, west := startBackedUp(t, store, "PLAINTEXT", "cluster.id", "east"), startBackedUp(t, store, "PLAINTEXT", "cluster.id", "west")
	east.expect(0, "", "topic create orders")
	east.expect(0, "", "produce orders a")
	point := east.create()
	west.expect(0, "no restore points; --from selects another cluster: east", "backup list")
	west.expect(0, "^"+point+"\n$", "backup list --from east --format name")
	west.expect(3, `"north" has no restore points`, "backup list --from north")
	west.expect(0, "restored topic orders", "backup restore orders --from east")
	west.expect(0, "^a\n$", "consume orders")
	west.create()
	offline := west.withoutCluster()
	const both = `east \(newest point at \S+Z\), west \(newest point at \S+Z\)`
	offline.expect(2, "choose one with --from: "+both, "backup verify --store", west.url())
	offline.expect(3, "--from selects another cluster: "+both, "backup verify --from north --store", west.url())
	offline.expect(0, "of cluster east .* is intact", "backup verify --from east --store", west.url())

	east.expect(0, "it is kept until", "backup create --keep")
	listed := west.expect(0, `east +2 +\S+Z +\S+Z +-\nwest +1 `, "backup list --clusters")
	offline.expect(0, "^"+regexp.QuoteMeta(listed)+"$", "backup list --clusters --store", west.url())
	west.expect(3, "may still be running(?s:.*)--delete-kept", "backup delete-cluster east --yes")
	west.expect(1, `no objects of cluster "north"`, "backup delete-cluster north --yes")
	const forced = "backup delete-cluster east --inactive-for 0 --delete-kept"
	west.expect(0, "has 2 restore points .* 1 of them kept(?s:.*)nothing was deleted", forced+" --dry-run")
	west.expect(2, "confirm with --yes", forced)
	west.expect(0, "^east\nwest\n$", "backup list --clusters --format name")
	west.expect(0, "deleted cluster east: 2 restore points", forced+" --yes")
	west.expect(0, "^west\n$", "backup list --clusters --format name")
}

func TestBackupStatusOfARestoredCluster(t *testing.T) {
	t.Parallel()
	source := startBackedUp(t, t.TempDir(), "PLAINTEXT", "cluster.id", "east")
	source.expect(0, "", "topic create orders")
	source.expect(0, "", "produce orders a")
	point := source.create()
	restored := startBackedUp(t, t.TempDir(), "PLAINTEXT", "restore.from", source.url())
	wait.For(t, "the end of the restore", func() error {
		if out := restored.expect(0, "restored from: complete point "+point+" of cluster east", "backup status"); !strings.Contains(out, "only backup") {
			return errors.New(out)
		}
		return nil
	})
	restored.expect(0, "^a\n$", "consume orders")
	restored.expect(0, "backup: no complete restore point; backup.enable is false", "cluster status")
	restored.create()
	restored.expect(0, "the source is no longer needed", "backup status")
	restored.expect(0, "restored from point "+point+" of east at ", "backup list --clusters")
}

// Each operation is denied while one of its permissions is missing, changes nothing then, and succeeds with all of them.
func TestBackupPermissions(t *testing.T) {
	t.Parallel()
	node := startBackedUp(t, t.TempDir(), "SASL_PLAINTEXT", "sasl.enabled.mechanisms", "PLAIN", "super.users", "User:admin",
		"authorizer.class.name", "org.apache.kafka.metadata.authorizer.StandardAuthorizer",
		"listener.name.sasl_plaintext.plain.sasl.jaas.config",
		`org.apache.kafka.common.security.plain.PlainLoginModule required user_admin="secret" user_alice="secret";`)
	as := func(user string) *backedUp {
		login := []string{
			"CHRONIK_CLIENT_SECURITY_PROTOCOL=SASL_PLAINTEXT", "CHRONIK_CLIENT_SASL_MECHANISM=PLAIN",
			"CHRONIK_CLIENT_SASL_USERNAME=" + user, "CHRONIK_CLIENT_SASL_PASSWORD=secret",
		}
		return &backedUp{node.secured, node.store, append(login, node.environ...)}
	}
	admin, alice := as("admin"), as("alice")
	admin.expect(0, "", "topic create orders")
	admin.expect(0, "", "produce orders a")
	admin.expect(0, "", "consume orders -g billing")
	oldest := admin.create()
	admin.create()
	startBackedUp(t, node.store, "PLAINTEXT", "cluster.id", "drill").create()
	state := func() string {
		return admin.expect(0, "", "backup list") + admin.expect(0, "", "backup list --clusters") + admin.expect(0, "", "topic list --format name")
	}
	const describe, alter = "--operation describe --cluster", "--operation alter --cluster"
	for _, tt := range []struct {
		line          string
		needs, weaker []string // weaker is always granted
	}{
		{"backup status", []string{describe}, nil},
		{"backup list", []string{describe}, nil},
		{"backup create", []string{alter}, []string{describe}},
		{"backup keep " + oldest, []string{alter}, []string{describe}},
		{"backup release --yes " + oldest, []string{alter}, []string{describe}},
		{"backup delete-cluster drill --inactive-for 0 --yes", []string{alter}, []string{describe}},
		{"backup delete --yes " + oldest, []string{alter}, []string{describe}},
		{
			"backup restore orders --as copy",
			[]string{alter, "--operation read --topic orders", "--operation create --topic copy"},
			[]string{describe, "--operation describe --topic orders"},
		},
	} {
		grantOnly := func(acls ...string) {
			admin.run("", admin.environ, strings.Fields("acl delete --allow alice --yes")...) // it fails if there is none
			for _, acl := range slices.Concat(acls, tt.weaker) {
				admin.expect(0, "", "acl create --allow alice "+acl)
			}
		}
		before := state()
		for i, missing := range tt.needs {
			grantOnly(slices.Delete(slices.Clone(tt.needs), i, i+1)...)
			alice.expect(1, "AUTHORIZATION_FAILED", tt.line)
			if after := state(); after != before {
				t.Fatalf("%s without %s changed %q to %q", tt.line, missing, before, after)
			}
		}
		grantOnly(tt.needs...)
		alice.expect(0, "", tt.line)
	}

	admin.expect(0, "", "acl create --allow alice --operation create --operation read --topic denied --topic granted")
	alice.expect(1, "skipped 1 group on which you lack READ", "backup restore orders --as denied --offsets")
	admin.expect(0, "^a\n", "consume denied -g billing")
	admin.expect(0, "", "acl create --allow alice --operation read --group billing")
	alice.expect(0, "restored the offsets of 1 group: billing", "backup restore orders --as granted --offsets")

	log, err := os.ReadFile(filepath.Join(node.dir, "log"))
	for _, action := range []string{
		"create restore point", "keep restore point", "release restore point", "delete restore point", "delete cluster backups", "restore topic",
	} {
		if !regexp.MustCompile(`msg=accepted logger=audit action="` + action + `".* user=alice`).Match(log) {
			t.Errorf("the audit log has no %q (%v):\n%s", action, err, log)
		}
	}
}

func TestBackupMonitoring(t *testing.T) {
	t.Parallel()
	b := startBackedUp(t, t.TempDir(), "PLAINTEXT")
	b.expect(0, "", "config set backup.enable=true")
	b.create()
	var cluster struct {
		Backup struct {
			Enabled, Overdue bool
			AgeSeconds       *int64
		}
	}
	if b.decode(&cluster, 0, "cluster status"); !cluster.Backup.Enabled || cluster.Backup.Overdue || cluster.Backup.AgeSeconds == nil {
		t.Errorf("cluster status has %+v", cluster)
	}
	b.expect(0, "up to date", "backup status")
	for _, file := range []string{"grafana/dashboard.json", "prometheus/alerts.yml"} {
		text, err := os.ReadFile("../../deploy/" + file)
		names := regexp.MustCompile(`chronik_backup_\w+`).FindAllString(string(text), -1)
		if len(names) == 0 {
			t.Fatalf("%s uses no backup metric: %v", file, err)
		}
		wait.For(t, "the metrics of "+file, func() error {
			families, err := b.metrics.Gather()
			missing := slices.Clone(names)
			for _, f := range families {
				missing = slices.DeleteFunc(missing, func(name string) bool { return name == f.GetName() })
			}
			if len(missing) > 0 {
				return fmt.Errorf("the node does not export %v", missing)
			}
			return err
		})
	}
}
