package clients

import (
	"errors"
	"testing"

	"github.com/IBM/sarama"

	"github.com/chronik-stream/chronik/test/harness/proctest"
)

// TestSaramaAdmin has sarama's admin client look after ACLs and users, for which its own tests have nothing.
func TestSaramaAdmin(t *testing.T) {
	t.Parallel()
	cl := proctest.Run(t, proctest.Config{Nodes: 1, Args: []string{
		"-o", "authorizer.class.name=org.apache.kafka.metadata.authorizer.StandardAuthorizer", "-o", "super.users=User:ANONYMOUS",
	}})
	admin, err := sarama.NewClusterAdmin(cl.Bootstrap(), newSarama(t, cl.Bootstrap()).(*saramaClient).config())
	if err != nil {
		t.Fatal(err)
	}
	defer admin.Close()

	on := sarama.Resource{ResourceType: sarama.AclResourceTopic, ResourceName: "orders", ResourcePatternType: sarama.AclPatternPrefixed}
	read := sarama.Acl{Principal: "User:alice", Host: "*", Operation: sarama.AclOperationRead, PermissionType: sarama.AclPermissionAllow}
	write := read
	write.Operation = sarama.AclOperationWrite
	if err := errors.Join(admin.CreateACL(on, read), admin.CreateACLs([]*sarama.ResourceAcls{{Resource: on, Acls: []*sarama.Acl{&read, &write}}})); err != nil {
		t.Fatal(err)
	}
	name := "orders.new"
	filter := sarama.AclFilter{
		ResourceType: sarama.AclResourceTopic, ResourceName: &name, ResourcePatternTypeFilter: sarama.AclPatternMatch,
		Operation: sarama.AclOperationAny, PermissionType: sarama.AclPermissionAny,
	}
	if found, err := admin.ListAcls(filter); err != nil || len(found) != 1 || found[0].Resource != on || len(found[0].Acls) != 2 {
		t.Errorf("listed %+v, %v", found, err)
	}
	filter.Operation = sarama.AclOperationWrite
	if deleted, err := admin.DeleteACL(filter, false); err != nil || len(deleted) != 1 || deleted[0].Acl != write {
		t.Errorf("deleted %+v, %v", deleted, err)
	}

	results, err := admin.UpsertUserScramCredentials([]sarama.AlterUserScramCredentialsUpsert{{
		Name: "alice", Mechanism: sarama.SCRAM_MECHANISM_SHA_256, Iterations: 4096, Salt: []byte("salt"), Password: []byte("secret"),
	}})
	if err != nil || len(results) != 1 || results[0].ErrorCode != sarama.ErrNoError {
		t.Fatalf("%+v, %v", results, err)
	}
	users, err := admin.DescribeUserScramCredentials([]string{"alice"})
	if err != nil || len(users) != 1 || len(users[0].CredentialInfos) != 1 || users[0].CredentialInfos[0].Iterations != 4096 {
		t.Errorf("described %+v, %v", users, err)
	}
	results, err = admin.DeleteUserScramCredentials([]sarama.AlterUserScramCredentialsDelete{{Name: "alice", Mechanism: sarama.SCRAM_MECHANISM_SHA_256}})
	if err != nil || len(results) != 1 || results[0].ErrorCode != sarama.ErrNoError {
		t.Errorf("%+v, %v", results, err)
	}
}
