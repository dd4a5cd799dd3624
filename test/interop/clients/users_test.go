package clients

import (
	"regexp"
	"slices"
	"strings"
	"testing"
)

// userSession is what is typed to Kafka's tool for configurations about users. What it wants is looked for in all that the tool prints.
var userSession = []typed{
	{line: "kafka-configs --bootstrap-server {b} --entity-type users --entity-name bob --alter --add-config SCRAM-SHA-256=[iterations=8192,password=b0b]"},
	{line: "kafka-configs --bootstrap-server {b} --entity-type users --entity-name bob --alter --add-config producer_byte_rate=1048576,request_percentage=50"},
	{line: "kafka-configs --bootstrap-server {b} --entity-type users --entity-default --alter --add-config consumer_byte_rate=2097152"},
	{line: "kafka-configs --bootstrap-server {b} --entity-type users --entity-name bob --alter --add-config producer_byte_rate=5,SCRAM-SHA-512=[password=b0b]", fails: true, want: []string{
		`^Cannot alter both quota and SCRAM credential configs simultaneously for 'users' using --bootstrap-server\.$`,
	}},
	{line: "kafka-configs --bootstrap-server {b} --entity-type users --entity-name bob --alter --delete-config SCRAM-SHA-512", fails: true, want: []string{`ResourceNotFoundException`}},
	{line: "kafka-configs --bootstrap-server {b} --entity-type users --describe", want: []string{
		`^SCRAM credential configs for user-principal 'bob' are SCRAM-SHA-256=iterations=8192$`,
		`^Quota configs for user-principal 'bob' are producer_byte_rate=1048576\.0, request_percentage=50\.0$`,
	}},
	{line: "kafka-configs --bootstrap-server {b} --entity-type users --entity-name bob --alter --delete-config SCRAM-SHA-256"},
	{line: "kafka-configs --bootstrap-server {b} --entity-type users --entity-name bob --describe", want: []string{`^Quota configs for user-principal 'bob' are `}},
}

// brokersWords finds the reason that a broker gives for a refusal, which each has its own words for.
var brokersWords = regexp.MustCompile(`(org\.apache\.kafka\.common\.errors\.\w+): .*`)

// comparableLines takes out of what kafka-configs has printed what is left to the broker, and to chance: the tool keeps users and their quotas in maps
// without an order.
func comparableLines(printed string) string {
	var lines []string
	for line := range strings.Lines(brokersWords.ReplaceAllString(printed, "$1")) {
		if strings.HasPrefix(line, "\t") {
			continue // of a stack trace
		}
		line = strings.TrimSpace(line)
		if whose, list, ok := strings.Cut(line, " are "); ok {
			line = whose + " are " + strings.Join(slices.Sorted(strings.SplitSeq(list, ", ")), ", ")
		}
		lines = append(lines, line)
	}
	slices.Sort(lines)
	return strings.Join(lines, "\n")
}

// TestKafkaUserTool types the same to a node and to a real Kafka, and compares what is printed.
func TestKafkaUserTool(t *testing.T) {
	t.Parallel()
	both := withAuthorizers(t, 1)
	type outcome struct {
		printed string
		failed  bool
	}
	for _, s := range userSession {
		ask := func(bootstrap []string) outcome {
			words := strings.Fields(strings.ReplaceAll(s.line, "{b}", bootstrap[0]))
			stdout, stderr, err := tool(patient(t), t, "", words[0], words[1:]...)
			return outcome{comparableLines(strings.ReplaceAll(stdout+stderr, bootstrap[0], "{b}")), err != nil}
		}
		both.awaitMetadata(t)
		got, want := ask(both.ours.Bootstrap()), ask(both.theirs.bootstrap)
		t.Logf("%s\n%s", s.line, want.printed)
		if got != want || got.failed != s.fails || !matchesAll(got.printed, s.want) {
			t.Errorf("%s\ngot, fails: %v\n%s\nKafka, fails: %v\n%s\nwant, fails: %v, %q", s.line, got.failed, got.printed, want.failed, want.printed, s.fails, s.want)
		}
	}
}
