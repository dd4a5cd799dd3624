package cli

import (
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"
)

func TestAHiddenTransactionIsNotAborted(t *testing.T) {
	node := startBackedUp(t, t.TempDir(), "PLAINTEXT", "transaction.state.log.num.partitions", "1",
		"authorizer.class.name", "org.apache.kafka.metadata.authorizer.StandardAuthorizer", "allow.everyone.if.no.acl.found", "true")
	node.expect(0, "", "topic create orders -p 1")
	k, err := kgo.NewClient(kgo.SeedBrokers(node.at["PLAINTEXT"]), kgo.TransactionalID("shop"))
	if err != nil {
		t.Fatal(err)
	}
	defer k.Close()
	if err := k.BeginTransaction(); err != nil {
		t.Fatal(err)
	}
	if err := k.ProduceSync(t.Context(), &kgo.Record{Topic: "orders", Value: []byte("apples")}).FirstErr(); err != nil {
		t.Fatal(err)
	}
	node.expect(0, "", "acl create --allow bob --operation write --transactional-id *")
	node.expect(1, "these transactions may be healthy", "txn find-hanging --min-age 0")
	node.expect(1, "you lack DESCRIBE permission on all transactional ids", "txn abort --topic orders --partition 0 --start-offset 0 --yes")
}
