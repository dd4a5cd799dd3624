package cli

import (
	"strings"
	"testing"
)

// Commands that write gather no more records in a batch than the topic takes.
func TestBatchesFitTheTopic(t *testing.T) {
	s := &secured{t: t, dir: t.TempDir()}
	s.start("listeners", "PLAINTEXT://127.0.0.1:0")
	lines := strings.Repeat(strings.Repeat("x", 99)+"\n", 2000)
	for _, tt := range []struct {
		line, input string
		code        int
		want        string
	}{
		{"topic create small -c max.message.bytes=4000", "", 0, ""},
		{"produce small", lines, 0, "wrote 2000 records"},
		{"produce small -p 0", lines, 0, "wrote 2000 records"},
		{"produce small", "a\n" + strings.Repeat("x", 3900) + "\nb\n", 0, "wrote 3 records"},
		{"produce small -z zstd", strings.Repeat("x", 50_000), 0, "wrote 1 record"},
		{"produce small", strings.Repeat("x", 4000), 1, "exceeds the topic's size limit"},
		{"bench produce small -n 2000 --size 100", "", 0, "wrote 2000 records"},
		{"bench produce small -n 20 --size 3800", "", 0, "wrote 20 records"},
		{"topic create tiny -c max.message.bytes=200", "", 0, ""},
		{"produce tiny", lines[:1000], 0, "wrote 10 records"},
		{"topic create large -c max.message.bytes=3000000", "", 0, ""},
		{"bench produce large -n 3 --size 2000000", "", 0, "wrote 3 records"},
		{"produce unknown", "", 0, "wrote 0 records"},
		{"topic describe unknown", "", 3, "does not exist"},
	} {
		code, out, errs := s.run(tt.input, nil, append(strings.Fields(tt.line), "-b", s.at["PLAINTEXT"])...)
		if code != tt.code || !strings.Contains(out+errs, tt.want) {
			t.Errorf("%s: exit code %d: %s%swant %d, %s", tt.line, code, out, errs, tt.code, tt.want)
		}
	}
}
