package main

import (
	"fmt"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/rogpeppe/go-internal/testscript"
)

// hereDocument is the text of a file in a command.
var hereDocument = regexp.MustCompile(`(?s)<<'END'\n.*?\nEND\n`)

// The commands of docs/operations/security.md lead from an empty directory to a cluster that lets in nobody but its users, and those as far as their rights go. The
// other examples of the page work there. test/interop/clients takes those for an open cluster.
func TestFromNothingToASecuredCluster(t *testing.T) {
	if testing.Short() {
		t.Skip("runs whole nodes: not with -short")
	}
	if _, err := exec.LookPath("sh"); err != nil {
		t.Skip("the commands are written for sh, which is not here")
	}
	all := blocks(t, "docs/operations/security.md", "Set up a secured cluster")
	commands := 0
	for _, b := range all {
		commands += strings.Count(hereDocument.ReplaceAllString(b.text, "\n"), "\n")
		if b.kind == "secured" {
			break // nobody gets in from here on
		}
	}
	if len(all) != 3 || commands < 5 || commands > 12 {
		t.Errorf("%d commands in %d blocks lead to a secured cluster, want 12 at most", commands, len(all))
	}
	ports := freePorts(t)
	examples, client := otherExamples(t, all)
	const billing = " -X sasl.username=billing -X sasl.password=" + password + " -X ssl.ca.location=ca.pem -b localhost:9093\n"
	check := strings.Join([]string{
		"! exec chronik-server topic list -b localhost:9092\n", "stderr TLS\n",
		"! exec chronik-server topic list -b localhost:9092 -X ssl.ca.location=ca.pem\n",
		"! exec chronik-server topic list -b localhost:9092 -X ssl.ca.location=ca.pem -X sasl.username=admin -X sasl.password=guess\n", "stderr password\n",
		"exec chronik-server produce orders -b localhost:9094 --command-config admin.properties apples\n",
		"exec chronik-server consume orders", billing, "stdout '^apples$'\n",
		"! exec chronik-server produce orders pears", billing,
		"! exec chronik-server user list", billing,
		"env CHRONIK_BOOTSTRAP_SERVER=localhost:9092\nenv CHRONIK_COMMAND_CONFIG=admin.properties\n", examples,
	}, "")
	runSecured(t, ports, documentScript(all, ports.replacer(), ports.replacer().Replace(check))+ports.replacer().Replace(client))
}

const mutualTLSSection = "Enable mutual TLS (mTLS)"

func TestMutualTLSExample(t *testing.T) {
	if testing.Short() {
		t.Skip("runs whole nodes: not with -short")
	}
	if _, err := exec.LookPath("sh"); err != nil {
		t.Skip("the commands are written for sh, which is not here")
	}
	ports := freePorts(t)
	const list = "exec chronik-server topic list -b localhost:9092 -X ssl.ca.location=ca.pem"
	const check = "! " + list + "\nstderr certificate\n" + list + " -X ssl.keystore.location=billing.pem\nstdout orders\n"
	runSecured(t, ports, documentScript(blocks(t, "docs/operations/security.md", mutualTLSSection), ports.replacer(), ports.replacer().Replace(check)))
}

// runSecured runs a script made of the examples of docs/operations/security.md.
func runSecured(t *testing.T, ports ports, script string) {
	t.Helper()
	file := filepath.Join(t.TempDir(), "secured.txtar")
	writeFile(t, file, script)
	testscript.Run(t, testscript.Params{
		Files: []string{file},
		Setup: func(env *testscript.Env) error {
			env.Setenv("CHRONIK_RAFT_STORAGE_STALL_TIMEOUT_MS", "9000") // a slow disk here is no fault that a node logs
			return nil
		},
		Cmds: map[string]func(ts *testscript.TestScript, neg bool, args []string){
			"ready":       func(ts *testscript.TestScript, _ bool, _ []string) { waitReady(ts, ports) },
			"stopservers": stopServers,
		},
	})
}

// otherExamples returns a script that runs the commands of the page's other sections, and the file that they name. Names of hosts and paths are
// those of the test.
func otherExamples(t *testing.T, first []block) (script, files string) {
	t.Helper()
	here := strings.NewReplacer("broker-1", "localhost", "/etc/chronik/", "")
	elsewhere := slices.Concat(first, blocks(t, "docs/operations/security.md", mutualTLSSection), blocks(t, "docs/operations/security.md", "Secure a running cluster"))
	var b strings.Builder
	for _, example := range blocks(t, "docs/operations/security.md", "") {
		if slices.Contains(elsewhere, example) {
			continue
		}
		switch example.lang {
		case "sh":
			name := fmt.Sprintf("example-%d.sh", example.line)
			fmt.Fprintf(&b, "stdin password\nexec sh -e %s\n", name)
			files += "-- " + name + " --\n"
			if strings.Contains(example.text, "sasl.username=") { // a person would be asked for it
				files += "export CHRONIK_CLIENT_SASL_PASSWORD=" + password + "\n"
			}
			files += here.Replace(example.text)
		case "properties":
			files += "-- client.properties --\n" + here.Replace(example.text)
		}
	}
	if b.Len() == 0 || !strings.Contains(files, "client.properties") {
		t.Error("the page has no other examples: is it read in the right way?")
	}
	return b.String(), files
}
