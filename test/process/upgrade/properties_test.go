//go:build upgrade

package upgrade

import (
	"os/exec"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/chronik-stream/chronik/internal/config"
)

// tieringProperty matches the properties that stay without effect until an object store is configured, so they need no warning.
var tieringProperty = regexp.MustCompile(`^(log\.)?(remote|local)\.|\.tiered\.`)

// TestPropertiesOfTheEarlierVersion compares the properties that are said to have gained an effect with the reference that 0.1.0 prints.
func TestPropertiesOfTheEarlierVersion(t *testing.T) {
	reference, err := exec.Command(v010.binary(t), "config", "reference").Output()
	if err != nil {
		t.Fatal(err)
	}
	const head = "\n## Topics\n" // the second of that name has the settings of a topic
	at := strings.LastIndex(string(reference), head)
	brokers, topics := string(reference[:at]), string(reference[at+len(head):])
	topics, _, _ = strings.Cut(topics, "\n## ")
	for kind, part := range map[config.Kind]string{config.KindBroker: brokers, config.KindTopic: topics} {
		var want []string
		for _, p := range kind.Properties() {
			_, entry, _ := strings.Cut(part, "### `"+p.Name+"`\n")
			entry, _, _ = strings.Cut(entry, "\n#")
			if p.NoEffect == "" && !tieringProperty.MatchString(p.Name) && strings.Contains(entry, "and changes nothing.*") {
				want = append(want, p.Name)
			}
		}
		slices.Sort(want)
		if got := kind.GainedEffect(); !slices.Equal(got, want) {
			t.Errorf("of a %s:\ngot  %v\nwant %v", kind, got, want)
		}
	}
}
