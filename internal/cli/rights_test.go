package cli

import (
	"regexp"
	"slices"
	"strings"
	"testing"
)

var grant = regexp.MustCompile(`grant the permission with 'chronik-server (acl create [^']+)'`)

// acl test decides as the nodes do, also where they allow what no ACL names.
func TestACLTestKnowsWhatIsOpen(t *testing.T) {
	s := &secured{t: t, dir: t.TempDir()}
	s.start("listeners", "PLAINTEXT://127.0.0.1:0", "authorizer.class.name", "org.apache.kafka.metadata.authorizer.StandardAuthorizer", "allow.everyone.if.no.acl.found", "true")
	for _, c := range []struct{ line, want string }{
		{"acl test alice read --topic orders", "yes"},
		{"acl create --allow bob --operation read --topic orders", ""},
		{"acl test alice read --topic orders", "no"},
	} {
		if _, out, errs := s.run("", nil, append(strings.Fields(c.line), "-b", s.at["PLAINTEXT"])...); !strings.HasPrefix(out, c.want) {
			t.Errorf("%s: %s%s; want %s", c.line, out, errs, c.want)
		}
	}
}

// Who lacks a right is told which one, and the command that gives it. With the rights that are named in turn the command succeeds.
func TestMissingRights(t *testing.T) {
	s := &secured{t: t, dir: t.TempDir()}
	s.start("listeners", "SASL_PLAINTEXT://127.0.0.1:0", "sasl.enabled.mechanisms", "SCRAM-SHA-256",
		"authorizer.class.name", "org.apache.kafka.metadata.authorizer.StandardAuthorizer", "super.users", "User:admin", "group.initial.rebalance.delay.ms", "0",
		"initial.users", "SCRAM-SHA-256=[name=admin,password=secret] SCRAM-SHA-256=[name=alice,password=secret] "+
			"SCRAM-SHA-256=[name=bea,password=secret] SCRAM-SHA-256=[name=cem,password=secret] SCRAM-SHA-256=[name=dan,password=secret]")
	as := func(user, input string, args ...string) (code int, out, errs string) {
		return s.run(input, []string{"CHRONIK_CLIENT_SASL_PASSWORD=secret", "CHRONIK_CLIENT_SASL_USERNAME=" + user}, append(args, "-b", s.at["SASL_PLAINTEXT"])...)
	}
	for _, line := range []string{"topic create orders", "topic create hidden", "produce orders a b", "consume orders -g billing", "quota set producer_byte_rate=1000000 --user bob"} {
		if code, out, errs := as("admin", "", strings.Fields(line)...); code != 0 {
			t.Fatalf("%s: exit code %d: %s%s", line, code, out, errs)
		}
	}
	for _, tt := range []struct {
		line, name string   // a command, perhaps behind the user that gives it, and the name of what it needs rights on
		want       []string // what is missing, one after the other
	}{
		{"group list", "", nil},
		{"cluster status", "", []string{"--operation describe --cluster"}},
		{"acl test admin read --topic orders", "", []string{"--operation describe-configs --cluster"}}, // for super.users
		{"topic describe orders", "orders", []string{"--operation describe --topic orders"}},
		{"topic create clicks", "clicks", []string{"--operation create --topic clicks"}},
		{"produce orders c", "", []string{"--producer --topic orders"}},
		{"consume orders", "", []string{"--operation read --topic orders"}},
		{"consume orders -g billing", "", []string{"--consumer --topic orders --group billing"}},
		{"bench e2e clicks --duration 1ms", "", []string{"--operation read,write,create --topic clicks"}},
		{"topic alter orders -c retention.ms=1000000", "orders", []string{"--operation alter-configs --topic orders"}},
		{"config get retention.ms --topic orders", "orders", nil},
		{"user list", "", nil},
		{"partition list hidden", "hidden", []string{"--operation describe --topic hidden"}},
		{"topic add-partitions orders --add 1", "orders", []string{"--operation alter --topic orders"}},
		{"topic truncate orders --before end --yes", "orders", []string{"--operation delete --topic orders"}},
		{"topic delete clicks --yes", "clicks", []string{"--operation delete --topic clicks"}},
		{"group describe billing", "billing", nil},
		{"group delete billing --yes", "billing", []string{"--operation delete --group billing"}},
		{"quota list", "", nil},
		{"quota set producer_byte_rate=1000 --user bob", "", []string{"--operation alter-configs --cluster"}},
		{"acl list", "", nil},
		{"acl create --allow bob --operation read --topic orders", "", []string{"--operation alter --cluster"}},
		{"user create bob", "", nil},
		{"bea: user create ben", "", []string{"--operation alter --cluster"}},
		{"cem: acl delete --allow bob --yes", "", []string{"--operation alter --cluster"}},
		{"dan: partition elect orders", "orders", []string{"--operation alter --cluster", "--operation describe --topic orders"}},
	} {
		user, line, named := strings.Cut(tt.line, ": ")
		if !named {
			user, line = "alice", tt.line
		}
		var missing []string
		for {
			code, out, errs := as(user, "word\n", strings.Fields(line)...)
			if code == 0 {
				break
			}
			m := grant.FindStringSubmatch(errs)
			if m == nil || strings.Count(errs, "\n") != 1 || len(missing) > 5 {
				t.Errorf("%s: exit code %d: %s%s", tt.line, code, out, errs)
				break
			}
			args := strings.Fields(strings.ReplaceAll(m[1], "NAME", tt.name))
			missing = append(missing, strings.Join(args[4:], " "))
			if code, out, errs := as("admin", "", args...); code != 0 {
				t.Fatalf("%s: exit code %d: %s%s", args, code, out, errs)
			}
		}
		if strings.Join(missing, ", ") != strings.Join(tt.want, ", ") {
			t.Errorf("%s: it has missed %q, want %q", tt.line, missing, tt.want)
		}
	}
	for _, line := range []string{"acl test be", "acl list --user be", "acl create --allow be", "acl delete --deny be", "quota set --user be"} {
		environ := []string{"CHRONIK_CLIENT_SASL_PASSWORD=secret", "CHRONIK_CLIENT_SASL_USERNAME=admin", "CHRONIK_BOOTSTRAP_SERVER=" + s.at["SASL_PLAINTEXT"]}
		if _, out, errs := s.run("", environ, append([]string{"__complete"}, slices.Insert(strings.Fields(line), 2, "--timeout=30s")...)...); !strings.HasPrefix(out, "bea\n") {
			t.Errorf("%s is completed by %s%s", line, out, errs)
		}
	}
}
