package kafkatools

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"sync"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/chronik-stream/chronik/chroniktest"
	"github.com/chronik-stream/chronik/internal/config"
	"github.com/chronik-stream/chronik/internal/testutil/wait"
)

// shell runs tools against one node.
type shell struct {
	*testing.T
	addr string
}

func startNode(t *testing.T) shell {
	t.Parallel()
	node := chroniktest.Start(t,
		chroniktest.WithProperty("authorizer.class.name", config.StandardAuthorizer), chroniktest.WithProperty("super.users", "User:ANONYMOUS"))
	return shell{t, node.Addrs()[0]}
}

func (s shell) run(line string) (code int, stdout, stderr string) {
	var errs strings.Builder
	code, stdout = run(s.T, &errs, strings.Replace(line, " ", " --bootstrap-server "+s.addr+" ", 1))
	return code, stdout, errs.String()
}

// prints checks the output of a command that succeeds. In want, "..." matches a word.
func (s shell) prints(line, want string) {
	s.Helper()
	pattern := regexp.MustCompile("^" + strings.ReplaceAll(regexp.QuoteMeta(want), `\.\.\.`, `\S+`) + "$")
	if code, stdout, stderr := s.run(line); code != 0 || !pattern.MatchString(stdout) {
		s.Errorf("%s: exit code %d, error %q\n got %q\nwant %q", line, code, stderr, stdout, want)
	}
}

func (s shell) fails(line, want string) {
	s.Helper()
	if code, _, stderr := s.run(line); code == 0 || !strings.Contains(stderr, want) || strings.Contains(stderr, "hunter2") {
		s.Errorf("%s: exit code %d, error %q; want %q", line, code, stderr, want)
	}
}

// committed returns nil if group g has committed offset 1 of t-0.
func (s shell) committed() error {
	if _, table, _ := s.run("kafka-consumer-groups --describe --group g"); !regexp.MustCompile(`\ng +t +0 +1 `).MatchString(table) {
		return fmt.Errorf("the offsets are %q", table)
	}
	return nil
}

func writeFile(t *testing.T, content string) string {
	t.Helper()
	path := filepath.Join(t.TempDir(), "file.properties")
	if err := os.WriteFile(path, []byte(content), 0o600); err != nil {
		t.Fatal(err)
	}
	return path
}

func TestOutputMatchesKafka(t *testing.T) {
	s := startNode(t)
	transcript, err := os.ReadFile("testdata/transcript.txt")
	if err != nil {
		t.Fatal(err)
	}
	for _, step := range regexp.MustCompile(`(?m)^\$ `).Split(string(transcript), -1)[1:] {
		line, want, _ := strings.Cut(step, "\n")
		s.prints(strings.NewReplacer(`\n`, "\n", `\t`, "\t").Replace(line), want)
	}
}

func TestRejections(t *testing.T) {
	s := startNode(t)
	s.prints("kafka-topics --create -topic t --partition 2 --replication 1", "Created topic t.\n")
	s.prints("cub kafka-ready 1 60", "")
	for line, want := range map[string]string{
		"cub kafka-ready 2 1":                                                                 "1s",
		"cub kafka-ready one 1":                                                               "number of brokers",
		"cub ensure-topic":                                                                    "expected kafka-ready",
		"kafka-log-dirs.sh --describe":                                                        "use 'chronik-server cluster disk'",
		"kafka-topics --alter --topic t --partitions 1":                                       "INVALID_PARTITIONS",
		"kafka-topics --de --topic t":                                                         "unknown flag: --de",
		"kafka-console-producer --topic t --line-reader X":                                    "use 'chronik-server produce'",
		"kafka-console-producer --topic t --compression-codec rar":                            "must be one of",
		"kafka-console-producer --topic t --property parse.key=true <<< k\tv\nv":              "line 2: the separator",
		"kafka-console-producer --topic t --producer-property security.protocl=SSL":           "did you mean security.protocol",
		"kafka-console-consumer --topic t --property print.keys=true":                         "print.key,",
		"kafka-console-consumer --topic t --formatter X":                                      "use 'chronik-server consume'",
		"kafka-console-consumer --topic t --offset 1":                                         "needs --partition",
		"kafka-console-consumer --topic t --partition 0 --group g":                            "cannot be combined",
		"kafka-consumer-groups --describe --group g":                                          "does not exist",
		"kafka-consumer-groups --delete --group g --topic t":                                  "needs --reset-offsets",
		"kafka-consumer-groups --delete --group g --dry-run":                                  "needs --reset-offsets",
		"kafka-consumer-groups --reset-offsets --group g --topic t: --to-latest":              "partition numbers",
		"kafka-consumer-groups --reset-offsets --group g --topic t --by-duration P1M":         "expected a duration",
		"kafka-configs --alter --entity-type brokers --add-config a=1":                        "needs an entity",
		"kafka-configs --alter --broker= --add-config a=1":                                    "not empty",
		"kafka-configs --alter --topic t --add-config cleanup.policy=compact,delete":          "brackets",
		"kafka-configs --alter --topic t --add-config retention.ms=soon":                      "INVALID_CONFIG",
		"kafka-configs --alter --user a --add-config SCRAM-SHA-256=[pasword=hunter2]":         "expected SCRAM-SHA-256=",
		"kafka-configs --alter --user-defaults --add-config SCRAM-SHA-256=[password=hunter2]": "single named user",
		"kafka-acls --remove --force":                                                         "needs --topic",
		"kafka-acls --remove --topic t":                                                       "needs --force",
		"kafka-acls --remove --force --topic t --principal User:a":                            "needs --list",
		"kafka-acls --remove --force --topic t --operation Read":                              "needs --allow-principal",
		"kafka-acls --add --topic t --allow-principal alice":                                  "invalid ACL",
		"kafka-acls --add --topic t --allow-principal User:a --resource-pattern-type any":     "invalid ACL",
	} {
		s.fails(line, want)
	}
}

func TestConsoleToolsReadWindowsFiles(t *testing.T) {
	s := startNode(t)
	file := writeFile(t, "\ufeffgroup.id=fromfile\r\nauto.offset.reset = earliest\r\n")
	s.prints("kafka-console-producer --compression-codec --topic t <<< \ufeffone\r\ntwo\r\n", "")
	s.prints("kafka-console-consumer --topic t --max-messages 2 --consumer.config "+file, "one\ntwo\n")
	s.prints("kafka-consumer-groups --list", "fromfile\n")
}

func TestIdleConsumerCommitsItsPosition(t *testing.T) {
	s := startNode(t)
	s.prints("kafka-console-producer --topic t <<< before", "")
	wait.For(t, "the first commit", func() error { // the consumer may time out before it has joined
		s.prints("kafka-console-consumer --topic t --group g --timeout-ms 500", "")
		return s.committed()
	})
	s.prints("kafka-console-producer --topic t <<< between", "")
	s.prints("kafka-console-consumer --topic t --group g --max-messages 1", "between\n")
}

func TestConsumerSkipsAbortedRecords(t *testing.T) {
	s := startNode(t)
	client, err := kgo.NewClient(kgo.SeedBrokers(s.addr), kgo.TransactionalID("x"), kgo.DefaultProduceTopic("t"), kgo.AllowAutoTopicCreation())
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	for i, end := range []kgo.TransactionEndTry{kgo.TryAbort, kgo.TryCommit} {
		if err := errors.Join(
			client.BeginTransaction(),
			client.ProduceSync(t.Context(), kgo.SliceRecord([]byte{0xff, byte(i)})).FirstErr(),
			client.EndTransaction(t.Context(), end),
		); err != nil {
			t.Fatal(err)
		}
	}
	const consume = "kafka-console-consumer --topic t --from-beginning --value-deserializer org.apache.kafka.common.serialization."
	s.prints(consume+"ShortDeserializer --max-messages 2", "-256\n-255\n")
	s.prints(consume+"ShortDeserializer --max-messages 1 --isolation-level read_committed", "-255\n")
	s.fails(consume+"LongDeserializer", "offset 0 of t-0")
}

func TestConsumerReportsADeletedTopic(t *testing.T) {
	if testing.Short() {
		t.Skip("the client retries for several seconds")
	}
	s := startNode(t)
	s.prints("kafka-console-producer --topic t <<< old", "")
	var consumer sync.WaitGroup
	t.Cleanup(consumer.Wait)
	consumer.Go(func() {
		s.fails("kafka-console-consumer --topic t --group g --timeout-ms 120000", "topic t was deleted")
	})
	wait.For(t, "the first commit", s.committed)
	s.prints("kafka-topics --delete --topic t", "")
	s.prints("kafka-console-producer --topic t <<< new", "")
	consumer.Wait()
}

func TestZooKeeperSelectsOnlyTheLocalNode(t *testing.T) {
	s := startNode(t)
	environ := []string{"CHRONIK_KAFKA_ENV=true", "KAFKA_ZOOKEEPER_CONNECT=own:2181", "KAFKA_LISTENERS=PLAINTEXT://" + s.addr}
	for zookeeper, want := range map[string]string{"own": "Created topic own.\n", "other": ""} {
		if _, got := run(t, t.Output(), "kafka-topics --create --topic "+zookeeper+" --zookeeper "+zookeeper+":2181", environ...); got != want {
			t.Errorf("%s: got %q, want %q", zookeeper, got, want)
		}
	}
}
