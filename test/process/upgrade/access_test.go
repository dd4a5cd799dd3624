package upgrade

import (
	"context"
	"errors"
	"slices"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/sasl/scram"

	"github.com/chronik-stream/chronik/internal/config"
)

// securedProperties make a node require the stored SCRAM credentials and enforce the stored ACLs.
var securedProperties = map[string]string{
	"kafka.port": "", "bind.addr": "", "advertised.addr": "", "listeners": "SASL_PLAINTEXT://:9092",
	"sasl.enabled.mechanisms": "SCRAM-SHA-256,SCRAM-SHA-512", "authorizer.class.name": config.StandardAuthorizer, "super.users": "User:admin",
}

var (
	asAdmin  = kgo.SASL(scram.Auth{User: "admin", Pass: "admin-secret"}.AsSha256Mechanism())
	asReader = kgo.SASL(scram.Auth{User: "reader", Pass: "reader-secret"}.AsSha512Mechanism())
	asFormer = kgo.SASL(scram.Auth{User: "former", Pass: "former-secret"}.AsSha256Mechanism())
)

// fillAccess creates users and ACLs, and deletes one of each. reader may describe every topic but prices.
func fillAccess(ctx context.Context, t *testing.T, adm *kadm.Client) {
	t.Helper()
	created, err := adm.AlterUserSCRAMs(ctx, nil, []kadm.UpsertSCRAM{
		{User: "admin", Mechanism: kadm.ScramSha256, Iterations: 4096, Password: "admin-secret"},
		{User: "reader", Mechanism: kadm.ScramSha512, Iterations: 4096, Password: "reader-secret"},
		{User: "former", Mechanism: kadm.ScramSha256, Iterations: 4096, Password: "former-secret"},
	})
	if err := errors.Join(err, created.Error()); err != nil {
		t.Fatal(err)
	}
	deleted, err := adm.AlterUserSCRAMs(ctx, []kadm.DeleteSCRAM{{User: "former", Mechanism: kadm.ScramSha256}}, nil)
	if err := errors.Join(err, deleted.Error()); err != nil {
		t.Fatal(err)
	}
	on := func(topic string, pattern kadm.ACLPattern) *kadm.ACLBuilder {
		return kadm.NewACLs().Topics(topic).ResourcePatternType(pattern).Operations(kadm.OpDescribe)
	}
	revoked := on(orders, kadm.ACLPatternLiteral).Deny("User:reader").DenyHosts("*")
	for _, acl := range []*kadm.ACLBuilder{
		on("*", kadm.ACLPatternLiteral).Allow("User:reader"), on("pri", kadm.ACLPatternPrefixed).Deny("User:reader"), revoked,
	} {
		if results, err := adm.CreateACLs(ctx, acl); err != nil || results[0].Err != nil {
			t.Fatal(results, err)
		}
	}
	if results, err := adm.DeleteACLs(ctx, revoked); err != nil || len(results[0].Deleted) != 1 {
		t.Fatal(results, err)
	}
}

// checkAccess checks that the users and ACLs of fillAccess are enforced.
func checkAccess(ctx context.Context, t *testing.T, d fixture, new clients) {
	t.Helper()
	reader, former := new(asReader), new(asFormer)
	defer reader.Close()
	defer former.Close()
	topics, err := kadm.NewClient(reader).ListTopics(ctx)
	want := []string{orders, single}
	if d.hasWorkInFlight() {
		want = []string{events, jobs, ledger, orders, single}
	}
	if err != nil || !slices.Equal(topics.Names(), want) {
		t.Errorf("reader sees the topics %v, %v; want %v", topics.Names(), err, want)
	}
	if err := former.Ping(ctx); !errors.Is(err, kerr.SaslAuthenticationFailed) {
		t.Errorf("the authentication of a deleted user: %v", err)
	}
}
