package node

import (
	"encoding/base64"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/chronik-stream/chronik/internal/config"
	"github.com/chronik-stream/chronik/internal/config/kafkaconf"
	"github.com/chronik-stream/chronik/internal/config/kafkaenv"
	"github.com/chronik-stream/chronik/internal/metadata"
	"github.com/chronik-stream/chronik/internal/platform/vfs/vfstest"
	"github.com/chronik-stream/chronik/internal/sasl"
)

// A founder says whether the cluster has the users that it has named, with their passwords.
func TestLogOfInitialUsers(t *testing.T) {
	const (
		admin      = "SCRAM-SHA-256=[name=admin,password=secret]"
		has, lacks = "initial users exist in the cluster", "ignoring initial users"
	)
	check := func(what, log string, count bool) {
		t.Helper()
		if strings.Contains(log, `level=INFO msg="`+has) != count || strings.Contains(log, `level=WARN msg="`+lacks) == count || strings.Contains(log, "secret") {
			t.Errorf("%s: want that they count %v, and no password: %s", what, count, log)
		}
	}
	log := logOf(t, settings(t, "initial.users", admin+" SCRAM-SHA-512=[name=bob,password=secret]"), func(first *Node) {
		stored := first.cluster.Image().ScramCredential("admin", metadata.ScramSHA256)
		salted := func(password string) string {
			text := base64.StdEncoding.EncodeToString
			return "SCRAM-SHA-256=[name=admin,iterations=4096,salt=" + text(stored.Salt) + ",saltedpassword=" + text(sasl.Salted(stored.Mechanism, password, stored.Salt, 4096)) + "]"
		}
		for _, tt := range []struct {
			what, users string
			count       bool
		}{
			{"the same password", admin, true},
			{"the same with other iterations", "SCRAM-SHA-256=[name=admin,password=secret,iterations=5000]", true},
			{"the same, salted", salted("secret"), true},
			{"another password", "SCRAM-SHA-256=[name=admin,password=secret2]", false},
			{"another, salted", salted("secret2"), false},
			{"another for the second user", admin + " SCRAM-SHA-512=[name=bob,password=secret2]", false},
			{"another mechanism", "SCRAM-SHA-512=[name=admin,password=secret]", false},
			{"another user", "SCRAM-SHA-256=[name=carol,password=secret]", false},
		} {
			file := filepath.Join(t.TempDir(), "users")
			if err := os.WriteFile(file, []byte(tt.users), 0o600); err != nil {
				t.Error(err)
			}
			for property, value := range map[string]string{"initial.users": tt.users, "initial.users.file": file} {
				// A founder that is registered after the first.
				var log strings.Builder
				n := &Node{cfg: settings(t, property, value), env: first.env, cluster: first.cluster, dir: new(dataDirectory), log: slog.New(slog.NewTextHandler(&log, nil))}
				var err error
				if n.users, err = n.initialUsers(); err != nil {
					t.Error(err)
				}
				n.logInitialUsers()
				check(tt.what+" in "+property, log.String(), tt.count)
			}
		}
	})
	check("the first founder", log, true)
}

func TestAnImportIgnoresTheSCRAMUsersOfBitnamisVariables(t *testing.T) {
	for _, c := range []struct {
		fromKafka bool
		own       []string
		want      int
	}{
		{false, nil, 2},
		{true, nil, 0},
		{true, []string{"CHRONIK_INITIAL_USERS=SCRAM-SHA-256=[name=admin,password=secret]"}, 1},
	} {
		host := kafkaconf.Host{FS: vfstest.NewMem(), Environ: []string{"KAFKA_CLIENT_USERS=user1", "KAFKA_CLIENT_PASSWORDS=revoked"}}
		cfg, err := config.Load(config.Sources{Mode: config.ByPeers, Environ: c.own, Translator: kafkaenv.Translator(host)})
		if err != nil {
			t.Fatal(err)
		}
		n := &Node{cfg: cfg, dir: &dataDirectory{fromKafka: c.fromKafka}}
		if users, err := n.initialUsers(); err != nil || len(users) != c.want {
			t.Errorf("%+v: %d credentials, error %v", c, len(users), err)
		}
	}
}
