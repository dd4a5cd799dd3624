package upgrade

import (
	"bytes"
	"context"
	"log/slog"
	"math/rand/v2"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/chronik-stream/chronik/internal/config"
	"github.com/chronik-stream/chronik/internal/testutil/testcluster"
)

// advice is what a refusal names that the level of the cluster causes.
const advice = "'chronik-server cluster upgrade'"

// TestBeforeTheUpgrade runs this version on a data directory of 0.1.0. Until the cluster has the newest features, users and ACLs are refused with
// the advice to get them, and every start names the properties that were ignored and count now: those of the node, of the cluster and of topics.
func TestBeforeTheUpgrade(t *testing.T) {
	dir := unpack(t, filepath.Join("testdata", v010.version, "one-killed.tar.gz"))
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithTimeout(t.Context(), time.Hour)
		defer cancel()
		var log bytes.Buffer
		c := testcluster.New(t, testcluster.Options{
			Nodes: 1, Rand: rand.New(rand.NewPCG(1, 1)), Logger: slog.New(slog.NewTextHandler(&log, &slog.HandlerOptions{Level: slog.LevelWarn})),
			Properties: map[string]string{"authorizer.class.name": config.StandardAuthorizer, "super.users": "User:ANONYMOUS", "ssl.client.auth": "required"},
		})
		defer c.Close()
		if err := c.Nodes[0].Load(filepath.Join(dir, "node-1")); err != nil {
			t.Fatal(err)
		}
		// life starts the node, calls do, stops the node, and returns the properties that its warning has named.
		life := func(do func(*kadm.Client)) string {
			log.Reset()
			c.Start()
			if err := c.AwaitReady(ctx); err != nil {
				t.Fatal(err)
			}
			k := c.Client("client")
			do(kadm.NewClient(k))
			k.Close()
			if err := c.Nodes[0].Stop(); err != nil {
				t.Fatal(err)
			}
			if m := gainedEffect.FindStringSubmatch(log.String()); m != nil {
				return strings.Trim(m[1], `"`)
			}
			return ""
		}
		named := []string{
			life(func(adm *kadm.Client) {
				for _, refusal := range addUserAndACL(ctx, t, adm) {
					if !strings.Contains(refusal, advice) {
						t.Errorf("before the upgrade: %q", refusal)
					}
				}
				setIgnoredProperties(ctx, t, adm)
			}),
			life(func(adm *kadm.Client) { upgradeFeatures(ctx, t, adm) }),
			life(func(adm *kadm.Client) {
				if refusals := addUserAndACL(ctx, t, adm); strings.Join(refusals, "") != "" {
					t.Errorf("after the upgrade: %q", refusals)
				}
			}),
		}
		want := []string{
			"authorizer.class.name",
			"authorizer.class.name, leader.replication.throttled.rate, unclean.leader.election.enable of 2 topics, such as " + orders,
			"",
		}
		if !slices.Equal(named, want) {
			t.Errorf("the starts have named\n%q, want\n%q", named, want)
		}
	})
}

var gainedEffect = regexp.MustCompile(`now take effect".* properties=(".*?"|\S+)`)

// addUserAndACL returns the messages with which a user and an ACL are refused.
func addUserAndACL(ctx context.Context, t *testing.T, adm *kadm.Client) []string {
	t.Helper()
	users, err := adm.AlterUserSCRAMs(ctx, nil, []kadm.UpsertSCRAM{{User: "alice", Mechanism: kadm.ScramSha256, Iterations: 4096, Password: "secret"}})
	if err != nil {
		t.Fatal(err)
	}
	acls, err := adm.CreateACLs(ctx, kadm.NewACLs().Topics(orders).ResourcePatternType(kadm.ACLPatternLiteral).Allow("User:alice").Operations(kadm.OpRead))
	if err != nil {
		t.Fatal(err)
	}
	return []string{users["alice"].ErrMessage, acls[0].ErrMessage}
}

// setIgnoredProperties sets what 0.1.0 let clients set to no effect.
func setIgnoredProperties(ctx context.Context, t *testing.T, adm *kadm.Client) {
	t.Helper()
	brokers, err := adm.AlterBrokerConfigs(ctx, []kadm.AlterConfig{{Name: "leader.replication.throttled.rate", Value: kadm.StringPtr("1000")}})
	if err != nil {
		t.Fatal(err)
	}
	topics, err := adm.AlterTopicConfigs(ctx, []kadm.AlterConfig{{Name: "unclean.leader.election.enable", Value: kadm.StringPtr("true")}}, orders, prices)
	if err != nil {
		t.Fatal(err)
	}
	for _, r := range append(brokers, topics...) {
		if r.Err != nil {
			t.Fatal(r.Err, r.ErrMessage)
		}
	}
}
