package cli

import (
	"slices"
	"strings"
	"testing"
)

// deniable has command lines that each start without any permission. Those that delete their subject come last.
// A line with "!" fails for another reason once it is authorized.
const deniable = `acl create --allow bob --operation read --topic orders
acl list
acl test bob read --topic orders
acl delete --allow bob --yes
cluster balance --dry-run
! cluster adopt-store --yes
cluster disk
cluster status
! cluster unregister 7 --yes
config get num.partitions
config list --topic orders
config list --group workers
config set log.retention.ms=864000000
config set retention.ms=864000000 --topic orders
config set share.auto.offset.reset=earliest --group workers
config unset retention.ms --topic orders
produce orders c
produce orders c --transactional-id till
consume orders -n 1
consume orders -g billing -n 1
consume orders -g workers --share -n 1
replay orders --to copies --yes
bench produce orders -n 1
bench consume orders -n 1
bench e2e orders --duration 1ms
group describe billing
group describe workers
group reset billing --topic orders --to-earliest --execute
group reset workers --topic orders --to-earliest --execute
! kafka finish --yes
node list
! node cordon 1
node uncordon 1
! node drain 1 --dry-run
! node remove 1 --dry-run
partition list orders
partition move orders --to 1
partition cancel orders
partition elect orders
quota set producer_byte_rate=1000000 --user bob
quota list
quota delete producer_byte_rate --user bob
topic describe orders
topic offsets orders
topic alter orders -c retention.ms=864000000
topic add-partitions orders --add 1
txn describe till
txn find-hanging --topic orders
! txn abort till --yes
! txn abort --topic orders --partition 0 --start-offset 0 --yes
user create bob
user passwd bob
user list
user delete bob --yes
group offset-delete workers --topic orders --yes
group delete workers --yes
group offset-delete billing --topic orders --yes
group delete billing --yes
topic truncate orders --before end --yes
topic delete orders --yes
topic create orders`

// After each denial, the user gets the advised ACL. The same advice must not come again.
func TestAdvisedACLRemovesTheDenial(t *testing.T) {
	if testing.Short() {
		t.Skip("runs several hundred commands")
	}
	s := &secured{t: t, dir: t.TempDir()}
	s.start("listeners", "PLAINTEXT://127.0.0.1:0,SASL_PLAINTEXT://127.0.0.1:0", "sasl.enabled.mechanisms", "SCRAM-SHA-256",
		"authorizer.class.name", "org.apache.kafka.metadata.authorizer.StandardAuthorizer", "super.users", "User:ANONYMOUS",
		"group.initial.rebalance.delay.ms", "0", "initial.users", "SCRAM-SHA-256=[name=alice,password=secret]")
	asAdmin := func(line string) {
		t.Helper()
		if code, out, errs := s.run("", nil, append(strings.Fields(line), "-b", s.at["PLAINTEXT"])...); code != 0 {
			t.Fatalf("%s: exit code %d: %s%s", line, code, out, errs)
		}
	}
	asAdmin("topic create orders copies")
	asAdmin("group reset workers --share --topic orders --to-earliest --execute")
	alice := []string{"CHRONIK_CLIENT_SASL_USERNAME=alice", "CHRONIK_CLIENT_SASL_PASSWORD=secret"}
	for line := range strings.SplitSeq(deniable, "\n") {
		line, fails := strings.CutPrefix(line, "! ")
		group := "billing"
		if strings.Contains(line, "workers") {
			group = "workers"
		}
		names := strings.NewReplacer("--topic NAME", "--topic orders", "--group NAME", "--group "+group, "-id NAME", "-id till")
		var granted []string
		for {
			code, out, errs := s.run("word\n", alice, append(strings.Fields(line), "-b", s.at["SASL_PLAINTEXT"])...)
			advice := grant.FindStringSubmatch(errs)
			if advice == nil || slices.Contains(granted, advice[1]) {
				if advice != nil || len(granted) == 0 || fails != (code != 0) || strings.Contains(strings.ToLower(errs), "authoriz") {
					t.Errorf("%s, after %q: exit code %d: %s%s", line, granted, code, out, errs)
				}
				break
			}
			granted = append(granted, advice[1])
			asAdmin(names.Replace(advice[1]))
		}
		if len(granted) > 0 {
			asAdmin("acl delete --allow alice --yes")
		}
	}
}
