package console

import (
	"fmt"
	"strings"
	"testing"

	"github.com/chronik-stream/chronik/test/harness/proctest"
)

func TestSchemas(t *testing.T) {
	address := fmt.Sprint("127.0.0.1:", must(proctest.FreePorts(1))[0])
	c := startCluster(t, 1, "-o", "registry.listeners=http://"+address)
	register := func(subject, kind, schema string) {
		cmd := c.command(t, "schema", "register", subject, "-", "--type", kind, "--schema-registry", "http://admin:"+adminPassword+"@"+address)
		cmd.Args, cmd.Stdin = cmd.Args[:len(cmd.Args)-2], strings.NewReader(schema) // without -b
		if out, err := cmd.CombinedOutput(); err != nil {
			t.Fatalf("%v: %s", err, out)
		}
	}
	const city = `{"type":"record","name":"City","fields":[{"name":"name","type":"string"}%s]}`
	register("cities-value", "avro", fmt.Sprintf(city, ""))
	register("cities-value", "avro", fmt.Sprintf(city, `,{"name":"people","type":"int","default":0}`))
	register(markup, "json", fmt.Sprintf(`{"title":%q}`, markup))
	c.createTopic(t, "cities", 1)
	served := startConsole(t, c.BootstrapOf("SASL_PLAINTEXT"), "--sign-in", "--schema-registry", "http://"+address,
		"-X", "basic.auth.credentials.source=SASL_INHERIT")
	u := user{t, startBrowser(t), served.base}
	u.signIn("admin", adminPassword)

	u.click("Schemas")
	u.sees("cities-value", markup)
	u.inspect("subjects")
	u.click(markup)
	u.sees("Version 1")
	u.inspect("subject-markup")
	u.open("/subject?id=cities-value")
	u.sees("Changes from version 1 to 2", "BACKWARD")
	u.await(`$$(".added").some(e => e.innerText.includes("people")) && !$$(".added, .removed").some(e => e.innerText.includes("City"))`)
	u.inspect("subject")

	u.open("/topics/cities")
	u.click("Produce record")
	u.fill("value", `{"nmae":"Lima"}`, "value-encoding", "schema", "value-version", "1")
	u.click("Produce")
	u.sees(`has no field "nmae"`)
	u.inspect("produce-schema")
	u.fill("value", `{"name":"Lima"}`)
	u.click("Produce")
	u.sees("Wrote offset 0")
	if got := string(c.consume(t, "cities", 1)[0].Value); got != "\x00\x00\x00\x00\x01\x08Lima" {
		t.Errorf("the record is %q", got)
	}

	// Each user sees only the subjects that the user's ACLs allow.
	c.run(t, "reader-secret\n", "user", "create", "reader", "--password-file", "-")
	c.run(t, "", "acl", "create", "--allow", "reader", "--operation", "describe", "--topic", "cities")
	u.click("Sign out")
	u.sees("Use your Kafka credentials") // a second navigation would abort this one
	u.signIn("reader", "reader-secret")
	u.click("Schemas")
	u.sees("cities-value")
	u.misses(markup)
}
