package replica

import (
	"fmt"
	"os"
	"os/exec"
	"runtime/debug"
	"strconv"
	"strings"
	"testing"
)

const modelSteps = 200 // of a schedule, before it is healed

// modelSituations are those in which bugs may be, so that schedules have to get there.
var modelSituations = []string{
	"a follower removes records",
	"a follower needs a second round to find where the logs part",
	"a leader begins with records above every earlier watermark",
	"the ISR shrinks to the leader while a write waits",
	"too few replicas after the append",
	"a follower catches up while it is being taken out of the ISR",
	"a deposed leader refuses a write",
	"two elections within 100 ms",
	"a follower's fetch commits records of an earlier leader",
	"a member of the ELR is elected while the ISR is empty",

	"leaderships", "diverged", "ISR changes", "fenced", "power lost with unsynced records", "a log begins inside a batch", "started anew", "changes of the min ISR",
	"reassignments", "replicas removed", "logs that failed", "logs made anew", "logs recovered", "older disks", "flushes that failed unseen", "logs compared",
}

// TestReplicationModel runs schedules of the protocol, TEST_SCHEDULES of them. None loses or changes a record that a consumer may have read, and each
// comes to rest.
func TestReplicationModel(t *testing.T) {
	const enough = 20_000 // to reach every situation
	schedules := uint64(enough)
	if testing.Short() {
		schedules = 2_000
	}
	if s := os.Getenv("TEST_SCHEDULES"); s != "" {
		var err error
		if schedules, err = strconv.ParseUint(s, 10, 64); err != nil {
			t.Fatal(err)
		}
	}
	defer debug.SetGCPercent(debug.SetGCPercent(800)) // much is allocated and little kept: it takes half the time
	reached := map[string]int{}
	for seed := range schedules {
		m := newModel(t, seed)
		m.run(modelSteps)
		for what, n := range m.reached {
			reached[what] += n
		}
	}
	for _, what := range modelSituations {
		t.Logf("%8d times: %s", reached[what], what)
		if reached[what] == 0 && schedules >= enough {
			t.Errorf("no schedule has reached: %s", what)
		}
	}
}

// TestReplicationModelRepeats runs schedules here and in another process, where maps have another order and memory other addresses.
func TestReplicationModelRepeats(t *testing.T) {
	const isOther = "TEST_PRINT_TRACES"
	var traces strings.Builder
	for seed := range uint64(200) {
		m := newModel(t, seed)
		m.run(modelSteps)
		fmt.Fprintf(&traces, "seed %d: %016x\n", seed, m.trace)
	}
	if os.Getenv(isOther) != "" {
		fmt.Print(traces.String())
		return
	}
	other := exec.CommandContext(t.Context(), os.Args[0], "-test.run=^"+t.Name()+"$")
	other.Env = append(os.Environ(), isOther+"=1")
	out, err := other.CombinedOutput()
	if err != nil {
		t.Fatalf("%v\n%s", err, out)
	}
	for trace := range strings.Lines(traces.String()) {
		if !strings.Contains(string(out), trace) {
			t.Errorf("the other process has another trace than %s", trace)
		}
	}
}
