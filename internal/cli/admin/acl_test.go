package admin

import (
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kfake"

	"github.com/chronik-stream/chronik/internal/cli/command"
)

// ACLs are created, listed, tested and deleted; each mistake is one line that says what to do.
func TestACLCommands(t *testing.T) {
	cluster, err := kfake.NewCluster(kfake.NumBrokers(1), kfake.EnableSASL(), kfake.EnableACLs(), kfake.Superuser("PLAIN", "admin", "secret"))
	if err != nil {
		t.Fatal(err)
	}
	defer cluster.Close()
	for _, tt := range []struct {
		line string
		code int
		want string // the output, or a part of the error
	}{
		{"list", 0, "no ACLs\n"},
		{"create --allow billing --consumer --topic orders --group billing --dry-run", 0, `dry run: 3 ACLs would be created
PRINCIPAL      PERMISSION   OPERATION   RESOURCE   NAME      PATTERN   HOST
User:billing   ALLOW        READ        TOPIC      orders    LITERAL   *
User:billing   ALLOW        DESCRIBE    TOPIC      orders    LITERAL   *
User:billing   ALLOW        READ        GROUP      billing   LITERAL   *
`},
		{"list", 0, "no ACLs\n"},
		{"create --allow billing --consumer --topic orders --group billing --format name", 0, "--allow billing --operation read --topic orders\n--allow billing --operation describe --topic orders\n--allow billing --operation read --group billing\n"},
		{"create --allow User:shop --producer --topic order --prefix --transactional-id shop --format name", 0, "--allow shop --operation write --topic order --prefix\n--allow shop --operation create --topic order --prefix\n" +
			"--allow shop --operation describe --topic order --prefix\n--allow shop --operation write --transactional-id shop --prefix\n--allow shop --operation describe --transactional-id shop --prefix\n"},
		{"create --deny eve --operation ALL --topic * --host 10.0.0.7 --format name", 0, "--deny eve --operation all --topic * --host 10.0.0.7\n"},
		{"create --allow ops --operation DescribeConfigs,alter_configs --cluster --format name", 0, "--allow ops --operation describe-configs --cluster\n--allow ops --operation alter-configs --cluster\n"},
		{"list --topic orders --user billing --format name", 0, "--allow billing --operation read --topic orders\n--allow billing --operation describe --topic orders\n"},
		{"list --user eve --format json", 0, `[
  {
    "principal": "User:eve",
    "permission": "DENY",
    "operation": "ALL",
    "resource": "TOPIC",
    "name": "*",
    "pattern": "LITERAL",
    "host": "10.0.0.7"
  }
]
`},
		{"test billing read --topic orders", 0, `yes: ALLOW READ on LITERAL TOPIC "orders" for "User:billing" from "*"` + "\n"},
		{"test shop describe --topic orders-eu", 0, `yes: ALLOW DESCRIBE on PREFIXED TOPIC "order" for "User:shop" from "*"` + "\n"},
		{"test billing write --topic orders", 3, "no: no ACL allows it\n"},
		{"test eve read --topic orders --host 10.0.0.7 --format name", 3, "no\n"},
		{"delete --allow billing --dry-run --topic orders", 0, "dry run: 2 ACLs would be deleted"},
		{"delete --allow billing", 2, "confirm with --yes"},
		{"delete --allow billing --yes --format name", 0, "--allow billing --operation read --topic orders\n--allow billing --operation describe --topic orders\n--allow billing --operation read --group billing\n"},
		{"delete --allow billing --yes", 3, "no ACL matches; 'chronik-server acl list' lists the ACLs"},
		{"create --deny guest --operation read --topic wages,staff --format name", 0, "--deny guest --operation read --topic wages\n--deny guest --operation read --topic staff\n"},
		{"list --user guest --topic staff --format name", 0, "--deny guest --operation read --topic staff\n"},
		{"delete --deny guest --topic wages,staff --yes", 0, "deleted 2 ACLs"},
		{"create --deny guest --operation read --topic a --host 10.0.0.1,10.0.0.2 --dry-run", 0, "dry run: 2 ACLs would be created"},
		{"create --allow shop --operation write --topic common/address.proto --dry-run", 0, "dry run: 1 ACL would be created"},
		{"create --deny guest --operation read --topic wages,", 2, "--topic is empty"},
		{"create --deny guest --operation read --topic wages;staff", 2, `--topic "wages;staff" would match no topic`},

		{"delete --yes", 2, "acl delete needs a filter: --allow or --deny with a user, or a resource"},
		{"create --topic a --operation read", 2, "no user specified; use --allow or --deny"},
		{"create --allow a --operation read", 2, "no resource specified; use --topic, --group, --transactional-id or --cluster"},
		{"create --allow a --topic a", 2, "no operation specified; use --producer, --consumer, or --operation"},
		{"create --allow a --topic a --operation raed", 2, `unknown operation "raed"; did you mean read?`},
		{"create --allow a --group a --operation write", 2, "--operation write: does not apply to a group; the valid operations are read, describe, delete, describe-configs, alter-configs"},
		{"create --allow a --topic a-* --operation read", 2, "--topic a-*: '*' is only valid alone, as a wildcard; to match a prefix, omit the '*' and add --prefix"},
		{"create --deny a --topic a --operation read --host localhost", 2, "--host localhost: host names are not resolved, so the ACL would never match"},
		{"create --allow a --topic a --operation read --host x/99", 2, `host "x/99" is not a valid network; use CIDR notation, as in 10.0.0.0/8`},
		{"create --allow a --topic a --consumer", 2, "--consumer needs --topic and --group"},
		{"create --allow a --topic a --group b --producer", 2, "--producer and --consumer do not apply to a group"},
		{"create --deny a --topic a --producer", 2, "cannot be combined with --deny"},
		{"create --allow a --cluster --prefix --operation alter", 2, "--cluster and --prefix are mutually exclusive"},
		{"test a read", 2, "acl test needs exactly one resource"},
		{"test a read --topic b --host here", 2, "--host here: expected an IP address"},
	} {
		args := append([]string{"acl"}, strings.Fields(tt.line)...)
		code, out, errs := output(append(args, "-b", cluster.ListenAddrs()[0], "-X", "security.protocol=SASL_PLAINTEXT", "-X", "sasl.mechanism=PLAIN", "-X", "user=admin", "-X", "pass=secret")...)
		if code != tt.code || code == 0 && !strings.HasPrefix(out, tt.want) || !strings.Contains(out+errs, tt.want) || code == command.ExitUsage && strings.Count(errs, "\n") != 1 {
			t.Errorf("%s: exit code %d: %s%swant %d, %s", tt.line, code, out, errs, tt.code, tt.want)
		}
	}
}

func TestACLFlagsWithCommas(t *testing.T) {
	f := aclFlags{topics: []string{"a, b", "c"}, deny: []string{"eve,bob", "CN=eve,O=Example"}, groups: []string{"x,y"}}
	if got, want := strings.Join(f.possibleLists(), " "), `--deny "eve,bob" --group "x,y"`; got != want {
		t.Errorf("warnings about %s, want %s", got, want)
	}
	f.splitLists(true) // an ACL for the literal name can still be deleted
	if got, want := strings.Join(f.topics, "|"), "a, b|a|b|c"; got != want {
		t.Errorf("filters for %s, want %s", got, want)
	}
}
