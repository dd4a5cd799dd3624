package audit

import (
	"bytes"
	"context"
	"fmt"
	"log/slog"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"
)

// logged runs a Log, and returns what it has written since the last call.
func logged(t *testing.T) (l *Log, lines func() []string) {
	var out output
	l = New(slog.New(slog.NewTextHandler(&out, &slog.HandlerOptions{ReplaceAttr: func(_ []string, a slog.Attr) slog.Attr {
		if a.Key == slog.TimeKey {
			return slog.Attr{}
		}
		return a
	}})))
	ctx, cancel := context.WithCancel(t.Context())
	ended := make(chan error)
	go func() { ended <- l.Run(ctx) }()
	t.Cleanup(func() {
		cancel()
		if err := <-ended; err != nil {
			t.Error(err)
		}
	})
	return l, func() []string {
		synctest.Wait()
		return strings.Split(strings.TrimSuffix(out.take(), "\n"), "\n")
	}
}

// output is what was written and not taken yet.
type output struct {
	mu sync.Mutex
	b  bytes.Buffer
}

func (o *output) Write(p []byte) (int, error) {
	o.mu.Lock()
	defer o.mu.Unlock()
	return o.b.Write(p)
}

func (o *output) take() string {
	o.mu.Lock()
	defer o.mu.Unlock()
	defer o.b.Reset()
	return o.b.String()
}

func want(t *testing.T, got []string, want ...string) {
	t.Helper()
	if fmt.Sprintf("%q", got) != fmt.Sprintf("%q", want) {
		t.Errorf("got\n%s\nwant\n%s", strings.Join(got, "\n"), strings.Join(want, "\n"))
	}
}

func TestChangesAreLines(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l, lines := logged(t)
		for i := range 1000 {
			l.Changed(Who{"User:ada", "10.0.0.1", "SASL_SSL"}, "create topic", fmt.Sprint("t", i), "super user", "partitions", "3")
		}
		got := lines()
		if len(got) != 1000 {
			t.Errorf("%d lines", len(got))
		}
		want(t, got[:1], `level=INFO msg=accepted action="create topic" on=t0 user=User:ada address=10.0.0.1 listener=SASL_SSL rule="super user" partitions=3`)
	})
}

// A refusal is a line at once. The same again is counted, and so are others when there are many.
func TestFloodsAreCounted(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l, lines := logged(t)
		ada := Who{"User:ada", "10.0.0.1", "SASL_SSL"}
		const line = `action=READ on="topic t" user=User:ada address=10.0.0.1 listener=SASL_SSL rule="no ACL allows it"`
		read := func(n int) {
			for range n {
				l.Refused(ada, "READ", "topic t", "no ACL allows it")
			}
		}
		read(500)
		want(t, lines(), "level=WARN msg=refused "+line)
		time.Sleep(sumEvery)
		want(t, lines(), `level=WARN msg="refused again" `+line+" times=499")
		read(2)
		want(t, lines(), "")
		time.Sleep(sumEvery)
		want(t, lines(), `level=WARN msg="refused again" `+line+" times=2")
		time.Sleep(sumEvery)
		want(t, lines(), "")
		read(1)
		want(t, lines(), "level=WARN msg=refused "+line)
		for i := range 5000 {
			l.Refused(Who{fmt.Sprint("guess", i), "10.0.0.2", "SASL_SSL"}, "log in", "", "wrong password")
		}
		if got := lines(); len(got) != maxKindsOfSource {
			t.Errorf("%d lines of a flood with many names", len(got))
		}
		l.Refused(Who{"eve", "10.0.0.3", "SASL_SSL"}, "log in", "", "wrong password") // the flood hides nobody else
		want(t, lines(), `level=WARN msg=refused action="log in" user=eve address=10.0.0.3 listener=SASL_SSL rule="wrong password"`)
		l.Refused(Who{"bob", "10.0.0.2", "SASL_SSL"}, "READ", "topic t", "no ACL allows it") // nor users at its address
		want(t, lines(), `level=WARN msg=refused action=READ on="topic t" user=bob address=10.0.0.2 listener=SASL_SSL rule="no ACL allows it"`)
		time.Sleep(sumEvery)
		want(t, lines(), fmt.Sprintf(`level=WARN msg="refused: others, too many to name" times=%d`, 5000-maxKindsOfSource))
		for i := range 5000 {
			l.Refused(Who{"eve", fmt.Sprint("10.1.", i/250, ".", i%250), "SASL_SSL"}, "log in", "", "wrong password")
		}
		if got := lines(); len(got) != maxKinds {
			t.Errorf("%d lines of a flood from many addresses", len(got))
		}
		time.Sleep(sumEvery)
		want(t, lines(), fmt.Sprintf(`level=WARN msg="refused: others, too many to name" times=%d`, 5000-maxKinds))
		if len(l.from) > 0 {
			t.Errorf("%d addresses are remembered after the floods", len(l.from))
		}
	})
}

// What programs ask for again and again, without an answer, is counted too, and hides no refusal.
func TestUnansweredChangesAreCounted(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l, lines := logged(t)
		ada := Who{"User:ada", "10.0.0.1", "SASL_SSL"}
		for range 3 {
			for i := range maxKinds + 5 {
				l.UnansweredAgain(ada, "create topic", fmt.Sprint("t", i), "super user")
			}
		}
		got := lines()
		wantLine := `level=WARN msg="perhaps accepted" action="create topic" on=t0 user=User:ada address=10.0.0.1 listener=SASL_SSL rule="super user"`
		want(t, got[:1], wantLine)
		if len(got) != maxKinds {
			t.Errorf("%d lines", len(got))
		}
		l.Refused(ada, "READ", "topic t", "no ACL allows it")
		want(t, lines(), `level=WARN msg=refused action=READ on="topic t" user=User:ada address=10.0.0.1 listener=SASL_SSL rule="no ACL allows it"`)
		time.Sleep(sumEvery)
		got = lines()
		want(t, got[:1], strings.Replace(wantLine, "accepted", "accepted again", 1)+" times=2")
		want(t, got[maxKinds:], `level=WARN msg="perhaps accepted: others, too many to name" times=15`)
	})
}

// No name makes a line of its own, moves a cursor, or fills the disk.
func TestNamesAreText(t *testing.T) {
	for name, want := range map[string]string{
		"ada":                        "ada",
		"größe, 用户":                  "größe, 用户",
		"a\nlevel=INFO msg=accepted": `a\nlevel=INFO msg=accepted`,
		"\x1b[2Jx\u009b1m":           `\x1b[2Jx\u009b1m`,
		"\u202eadmin":                `\u202eadmin`,
		"\xff":                       "?",
		strings.Repeat("x", 1<<20):   strings.Repeat("x", maxText) + "…",
	} {
		if got := short(name, maxText); got != want {
			t.Errorf("%.40q becomes %q, want %q", name, got, want)
		}
	}
}
