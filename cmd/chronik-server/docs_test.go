package main

import (
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/chronik-stream/chronik/internal/client/properties"
	"github.com/chronik-stream/chronik/internal/config"
	"github.com/chronik-stream/chronik/internal/metadata"
)

const propertyName = `([a-z][a-z0-9]*(?:\.[a-z][a-z0-9]*)+)`

var (
	// propertyInText matches a name in backticks, or one that a command sets.
	propertyInText = regexp.MustCompile("`" + propertyName + "(?:(?:=|: )[^`]*)?`|(?:[ `]-[ocX]|config set) \"?" + propertyName + "=")
	propertyInYAML = regexp.MustCompile(`(?m)^` + propertyName + `:`)
)

var generatedPages = []string{"cli.md", "compatibility.md", "configuration.md", "metrics.md", "mutants.md", "protocol.md"}

func TestDocumentsNameRealProperties(t *testing.T) {
	named := 0
	for file, text := range documents(t) {
		dir := filepath.Base(filepath.Dir(file))
		if dir == "formats" || dir == "reference" && slices.Contains(generatedPages, filepath.Base(file)) {
			continue // they name the fields of files, or come from the table of properties
		}
		for _, m := range slices.Concat(propertyInText.FindAllStringSubmatch(text, -1), propertyInYAML.FindAllStringSubmatch(text, -1)) {
			named++
			if name := strings.Join(m[1:], ""); !isProperty(name) && !isFile(name) {
				t.Errorf("%s names %s, which is no property; did it mean %q?", file, name, config.Nearest(name, names()))
			}
		}
	}
	if named < 100 {
		t.Fatalf("%d properties were found: are the documents read in the right way?", named)
	}
}

var listenerPrefix = regexp.MustCompile(`^listener\.name\.[a-z]+\.`)

func isProperty(name string) bool {
	name = listenerPrefix.ReplaceAllString(name, "")
	for _, k := range []config.Kind{config.KindTopic, config.KindBroker, config.KindGroup, config.KindClientMetrics} {
		if k.Lookup(name) != nil {
			return true
		}
	}
	ofClients := []string{
		"batch.size", "check.crcs", "fetch.min.bytes", "group.instance.id", "group.protocol", "group.remote.assignor", "heartbeat.interval.ms", "max.poll.interval.ms",
		"linger.ms", "metadata.recovery.strategy", "partition.assignment.strategy", "retry.backoff.ms", "session.timeout.ms", "transaction.timeout.ms",
		"auto.offset.reset", "auto.register.schemas", "normalize.schemas", "use.latest.version", "use.schema.id", "reference.lookup.only", "json.fail.invalid.schema", "kafkastore.topic", "kafkastore.max.request.size",
		"buffer.memory", "client.rack", "max.request.size", "metadata.cluster.check.enable", "partitioner.rack.aware",
		"delivery.timeout.ms", "metadata.recovery.rebootstrap.trigger.ms",
	}
	isFeature := slices.ContainsFunc(metadata.SupportedFeatures(), func(f metadata.FeatureRange) bool { return f.Name == name })
	onlyInKafka3 := []string{"message.format.version", "message.timestamp.difference.max.ms"}
	return isFeature || name == metadata.ELRVersion || slices.Contains(properties.Names(), name) || slices.Contains(slices.Concat(ofClients, onlyInKafka3), name)
}

// isFile reports whether a dotted name is a file, or a field of meta.properties.
func isFile(name string) bool {
	for _, end := range []string{".md", ".go", ".mod", ".db", ".bin", ".json", ".log", ".yaml", ".proto", ".properties", ".txtar", ".tsv", ".metadata", ".index", ".timeindex", ".snapshot", ".wal", ".wal.checkpoint", ".pem", ".original", ".key"} {
		if strings.HasSuffix(name, end) {
			return true
		}
	}
	return name == "cluster.id" || name == "directory.id"
}

func names() []string {
	var list []string
	for _, p := range config.Properties() {
		list = append(list, p.Name)
	}
	for _, p := range config.TopicProperties() {
		list = append(list, p.Name)
	}
	return list
}

// The configurations in deploy/ are valid.
func TestDeployedConfigurationsAreValid(t *testing.T) {
	files, err := filepath.Glob(filepath.Join(top, "deploy", "*", "*.yaml"))
	if err != nil || len(files) < 4 {
		t.Fatalf("configurations in deploy/: %v, %v", files, err)
	}
	for _, file := range files {
		if _, err := config.Load(config.Sources{Mode: config.ByPeers, File: file}); err != nil {
			t.Errorf("%v", err)
		}
	}
	for _, name := range []string{"chronik", "secured"} {
		env, err := os.ReadFile(filepath.Join(top, "deploy", "systemd", name+".env"))
		if err != nil {
			t.Fatal(err)
		}
		c, err := config.Load(config.Sources{
			Mode: config.RaftCluster, File: filepath.Join(top, "deploy", "systemd", name+".yaml"), Environ: strings.Split(string(env), "\n"),
		})
		if err != nil {
			t.Fatal(err)
		}
		l := c.InterBroker()
		told, _ := l.Advertised(t.Context(), config.Machine{}, l.Port)
		if c.NodeID != 1 || len(c.Peers) != 2 || told.Addr() != "node-1.example.com:9092" {
			t.Errorf("%s.env makes node %d, peers %v, reached at %s", name, c.NodeID, c.Peers, told.Addr())
		}
		if secured := name == "secured"; l.Protocol.TLS() != secured || l.Protocol.SASL() != secured || c.PortProtocol(config.RaftListener).TLS() != secured || (c.Rights() != nil) != secured {
			t.Errorf("%s.yaml makes the listener %v, and %v of the Raft port", name, l.Protocol, c.PortProtocol(config.RaftListener))
		}
	}
	unit, err := os.ReadFile(filepath.Join(top, "deploy", "systemd", "chronik.service"))
	if err != nil {
		t.Fatal(err)
	}
	for _, want := range []string{"--config /etc/chronik/chronik.yaml", "Environment=MODE=standalone", "RestartPreventExitStatus=78\n", "StartLimitIntervalSec=0\n"} {
		if !strings.Contains(string(unit), want) {
			t.Errorf("the unit has no %q", want)
		}
	}
}

var (
	link       = regexp.MustCompile(`\]\(([^)\s]+)\)`)
	code       = regexp.MustCompile("(?s)```.*?```|`[^`\n]+`")
	path       = regexp.MustCompile("(?:^|[\\s`(\"'])((?:\\./)?(?:cmd|internal|proto|test|tools|docs|deploy|\\.ci)/[A-Za-z0-9_./-]+)")
	makeTarget = regexp.MustCompile("(?m)(?:`make ([a-z -]+)`|^make ([a-z -]+)$)")
	notWord    = regexp.MustCompile(`[^\pL\pN _-]`)
)

// What the documents link to, the paths that they name and the targets of make are there.
func TestDocumentsNameWhatIsThere(t *testing.T) {
	makefile, err := os.ReadFile(filepath.Join(top, "Makefile"))
	if err != nil {
		t.Fatal(err)
	}
	documents := documents(t)
	anchors := map[string][]string{}
	for file, text := range documents {
		anchors[file] = anchorsOf(text)
	}
	links, paths := 0, 0
	for file, text := range documents {
		prose := code.ReplaceAllString(text, "") // a Kerberos rule in code looks like a link
		for _, m := range link.FindAllStringSubmatch(prose, -1) {
			target, anchor, _ := strings.Cut(m[1], "#")
			if strings.Contains(target, "://") {
				continue // nothing of the network is looked at
			}
			at := file
			if target != "" {
				at = filepath.Join(filepath.Dir(file), filepath.FromSlash(target))
			}
			links++
			if _, err := os.Stat(at); err != nil {
				t.Errorf("%s links to %s, which is not there", file, m[1])
			} else if anchor != "" && !slices.Contains(anchors[at], anchor) {
				t.Errorf("%s links to %s, and there is no such heading", file, m[1])
			}
		}
		for _, m := range path.FindAllStringSubmatch(text, -1) {
			name := strings.TrimRight(strings.TrimSuffix(m[1], "..."), "./")
			paths++
			if _, err := os.Stat(filepath.Join(top, filepath.FromSlash(name))); err != nil {
				t.Errorf("%s names %s, which is not there", file, m[1])
			}
		}
		for _, m := range makeTarget.FindAllStringSubmatch(text, -1) {
			for _, target := range strings.Fields(m[1] + m[2]) {
				if !strings.Contains(string(makefile), "\n"+target+":") {
					t.Errorf("%s says make %s, and the Makefile has no such target", file, target)
				}
			}
		}
	}
	if links < 10 || paths < 20 {
		t.Fatalf("%d links and %d paths were found: are the documents read in the right way?", links, paths)
	}
}

// documents returns the text of every Markdown file of the project, by path.
func documents(t *testing.T) map[string]string {
	t.Helper()
	texts := map[string]string{}
	err := filepath.WalkDir(top, func(file string, entry fs.DirEntry, err error) error {
		switch {
		case err != nil:
			return err
		case entry.IsDir() && file != top && notManual.MatchString(entry.Name()):
			return fs.SkipDir
		case filepath.Ext(file) == ".md":
			texts[file] = readText(t, file)
		}
		return nil
	})
	if err != nil {
		t.Fatal(err)
	}
	return texts
}

var (
	// notManual matches the directories with fixtures, build output and the files of other projects.
	notManual = regexp.MustCompile(`^(\..*|testdata|bin|dist|target|node_modules)$`)
	fenced    = regexp.MustCompile("(?ms)^ *```.*?^ *```$")
)

// anchorsOf returns the anchors that GitHub gives the headings of the text.
func anchorsOf(text string) []string {
	var anchors []string
	for line := range strings.Lines(fenced.ReplaceAllString(text, "")) { // a shell comment is no heading
		if title := strings.TrimLeft(line, "#"); title != line {
			title = notWord.ReplaceAllString(strings.ToLower(strings.TrimSpace(title)), "")
			anchors = append(anchors, strings.ReplaceAll(title, " ", "-"))
		}
	}
	return anchors
}
