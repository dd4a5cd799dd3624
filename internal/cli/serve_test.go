package cli

import (
	"bytes"
	"math"
	"runtime/debug"
	"strings"
	"testing"
	"time"

	"github.com/chronik-stream/chronik/internal/cli/command"
)

func TestDurationsInLogsHaveAUnit(t *testing.T) {
	for format, want := range map[string]string{"json": `"took":1500000,"took_ms":1.5,"n":3}`, "text": "took=1.5ms n=3"} {
		var out bytes.Buffer
		log, w := newLogger(&out, "info", format)
		log.Info("done", "took", 1500*time.Microsecond, "n", 3)
		w.Flush(time.Minute)
		if !strings.HasSuffix(out.String(), want+"\n") {
			t.Errorf("%s log: got %q, want the suffix %q", format, &out, want)
		}
	}
}

// TestLimitMemory: the property reaches the collector, and gives way to the environment.
func TestLimitMemory(t *testing.T) {
	before := debug.SetMemoryLimit(-1)
	defer debug.SetMemoryLimit(before)
	debug.SetMemoryLimit(math.MaxInt64)
	for _, x := range []struct {
		bytes   int64
		environ []string
		want    string
	}{
		{0, nil, "none"},
		{8 << 30, []string{"GOMEMLIMIT=1GiB"}, "none"}, // the runtime read it at the start of the process, which this test's was not given
		{8 << 30, []string{"PATH=/bin"}, "8589934592"},
		{0, nil, "8589934592"},
	} {
		if got := command.LimitMemory(x.bytes, x.environ); got != x.want {
			t.Errorf("%d with %v: %s, want %s", x.bytes, x.environ, got, x.want)
		}
	}
}
