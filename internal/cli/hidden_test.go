package cli

import (
	"context"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/chronik-stream/chronik/internal/console/monitor"
)

func TestAUserWithOnlyClusterPermissions(t *testing.T) {
	s := &secured{t: t, dir: t.TempDir()}
	log, err := os.Create(filepath.Join(s.dir, "log"))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { log.Close() })
	s.logger = slog.New(slog.NewTextHandler(log, nil))
	s.start("listeners", "PLAINTEXT://127.0.0.1:0", "offsets.topic.num.partitions", "1",
		"authorizer.class.name", "org.apache.kafka.metadata.authorizer.StandardAuthorizer", "allow.everyone.if.no.acl.found", "true")
	for _, c := range []struct{ line, warning string }{
		{"topic create orders clicks", ""},
		{"group reset billing --topic orders --to-earliest --execute", ""},
		{"group reset open --topic clicks --to-earliest --execute", ""},
		{"acl create --allow bob --consumer --topic orders --group billing", ""},
		{"cluster status", ""},
		{"topic alter --all --replication-factor 1", "--all skips 1 topic"},
		{"txn find-hanging", "the search skips 1 topic"},
		{"partition elect --all", "--all skips 1 topic"},
	} {
		code, out, errs := s.run("", nil, append(strings.Fields(c.line), "-b", s.at["PLAINTEXT"])...)
		if code != 0 || !strings.Contains(errs, c.warning) {
			t.Errorf("%s: exit code %d: %s%s; want %q", c.line, code, out, errs, c.warning)
		}
	}

	run := func(line string) string {
		_, out, errs := s.run("", nil, append(strings.Fields(line), "-b", s.at["PLAINTEXT"])...)
		return out + errs
	}
	const hint = "you lack DESCRIBE permission on its topics"
	if got := run("group describe open"); strings.Contains(got, hint) {
		t.Errorf("a group with visible offsets: %s", got)
	}

	k, err := kgo.NewClient(kgo.SeedBrokers(s.at["PLAINTEXT"]))
	if err != nil {
		t.Fatal(err)
	}
	defer k.Close()
	var running sync.WaitGroup
	defer running.Wait()
	ctx, stop := context.WithCancel(t.Context())
	defer stop()
	console := monitor.New(k, time.Minute)
	running.Go(func() { console.Run(ctx) })
	groups, err := console.Groups.Get(ctx)
	if err != nil || groups.Incomplete || groups.Find("open").Lag.Partial || !groups.Find("billing").Lag.Partial {
		t.Errorf("the console's groups: %+v, error %v", groups, err)
	}
	logged, err := os.ReadFile(log.Name())
	if err != nil {
		t.Fatal(err)
	}
	if strings.Contains(string(logged), "msg=refused") {
		t.Errorf("the audit log has denials:\n%s", logged)
	}

	run("acl create --allow bob --operation read --topic clicks")
	if got := run("group describe open"); !strings.Contains(got, hint) {
		t.Errorf("a group whose offsets are all hidden: %s", got)
	}
}
