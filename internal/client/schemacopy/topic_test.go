package schemacopy

import (
	"fmt"
	"testing"

	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kgo"
)

func TestATopicIsReadRegardlessOfTransactions(t *testing.T) {
	check := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	cluster, err := kfake.NewCluster(kfake.NumBrokers(1), kfake.SeedTopics(1, "_schemas"))
	check(err)
	defer cluster.Close()
	cl, err := kgo.NewClient(kgo.SeedBrokers(cluster.ListenAddrs()...), kgo.DefaultProduceTopic("_schemas"), kgo.TransactionalID("mirror"))
	check(err)
	defer cl.Close()
	write := func(id int) {
		check(cl.BeginTransaction())
		key, value := fmt.Sprintf(`{"keytype":"SCHEMA","subject":"a","version":%d}`, id), fmt.Sprintf(`{"id":%d,"schema":"\"int\""}`, id)
		check(cl.ProduceSync(t.Context(), kgo.KeyStringRecord(key, value)).FirstErr())
	}
	write(1)
	check(cl.EndTransaction(t.Context(), kgo.TryCommit))
	write(2)
	check(cl.EndTransaction(t.Context(), kgo.TryAbort))
	write(3)

	log, err := ReadTopic(t.Context(), cl, "_schemas")
	check(err)
	if got := len(log.Versions()); got != 3 || len(log.Warnings()) > 0 {
		t.Errorf("got %d versions and the warnings %q; want the 3 that a registry serves from this topic", got, log.Warnings())
	}
}
