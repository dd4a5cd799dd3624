package logging

import (
	"bytes"
	"errors"
	"fmt"
	"log/slog"
	"strings"
	"testing"
)

func text(b *bytes.Buffer) slog.Handler {
	return slog.NewTextHandler(b, &slog.HandlerOptions{Level: Everything, ReplaceAttr: func(_ []string, a slog.Attr) slog.Attr {
		if a.Key == slog.TimeKey {
			return slog.Attr{}
		}
		return a
	}})
}

func TestLevelsChangeWhileLoggersAreInUse(t *testing.T) {
	var b bytes.Buffer
	l := New(text(&b), slog.LevelInfo)
	root, part := l.Root(), l.Logger("storage").With("a", 1).WithGroup("g")
	say := func() string {
		b.Reset()
		root.Debug("root")
		part.Debug("part", "x", 2)
		part.Warn("warned")
		return strings.ReplaceAll(b.String(), "\n", "; ")
	}
	for _, step := range []struct {
		logger, level string
		want          string
	}{
		{Root, "info", "level=WARN msg=warned a=1; "},
		{Root, "DEBUG", "level=DEBUG msg=root; level=DEBUG msg=part a=1 g.x=2; level=WARN msg=warned a=1; "},
		{"storage", "ERROR", "level=DEBUG msg=root; "},
		{Root, "FATAL", ""},
		{"storage", "TRACE", "level=DEBUG msg=part a=1 g.x=2; level=WARN msg=warned a=1; "},
	} {
		if err := l.Set(step.logger, step.level); err != nil {
			t.Fatal(err)
		}
		if got := say(); got != step.want {
			t.Errorf("%s at %s: %q, want %q", step.logger, step.level, got, step.want)
		}
	}
	if got := fmt.Sprint(l.Levels()); got != "[{root FATAL} {storage TRACE}]" {
		t.Error(got)
	}
	if err := l.Reset("storage"); err != nil {
		t.Fatal(err)
	}
	if got := fmt.Sprint(l.Levels()); got != "[{root FATAL} {storage FATAL}]" || say() != "" {
		t.Error(got)
	}
}

func TestRefusals(t *testing.T) {
	l := New(slog.DiscardHandler, slog.LevelInfo)
	for _, c := range []struct {
		got, want error
	}{
		{l.Set("none", "INFO"), ErrUnknownLogger},
		{l.Set(Root, "LOUD"), ErrUnknownLevel},
		{l.Set(Root, ""), ErrUnknownLevel},
		{l.Reset("none"), ErrUnknownLogger},
		{l.Reset(Root), ErrRootLevel},
	} {
		if !errors.Is(c.got, c.want) {
			t.Errorf("%v instead of %v", c.got, c.want)
		}
	}
}

func TestOf(t *testing.T) {
	l := New(slog.DiscardHandler, slog.LevelWarn)
	if Of(l.Root()) != l || Of(l.Logger("a").With("b", 1)) != l {
		t.Error("a logger does not know its Loggers")
	}
	if got := Of(slog.New(slog.DiscardHandler)).Levels(); fmt.Sprint(got) != "[{root INFO}]" {
		t.Error(got)
	}
}

// TestLongValuesAreCut: what a client chooses does not fill the disk with one line.
func TestLongValuesAreCut(t *testing.T) {
	var b bytes.Buffer
	log := New(text(&b), slog.LevelInfo).Logger("group")
	long := strings.Repeat("é", 1<<20)
	for name, say := range map[string]func(){
		"string":  func() { log.Info("m", "n", 1, "v", long, "after", 2) },
		"error":   func() { log.Info("m", "n", 1, "v", errors.New(long), "after", 2) },
		"list":    func() { log.Info("m", "n", 1, "v", []string{long, long}, "after", 2) },
		"group":   func() { log.Info("m", "n", 1, slog.Group("g", "v", long), "after", 2) },
		"with":    func() { log.With("n", 1, "v", long).Info("m", "after", 2) },
		"message": func() { log.Info(long, "n", 1, "after", 2) },
	} {
		b.Reset()
		say()
		if got := b.String(); len(got) > MaxValue+100 || !strings.Contains(got, "n=1") || !strings.Contains(got, "after=2") || !strings.Contains(got, " bytes)") || strings.ContainsRune(got, '\ufffd') {
			t.Errorf("%s: %d bytes: %.100s ... %s", name, len(got), got, got[max(0, len(got)-60):])
		}
	}
	b.Reset()
	log.Info("m", "v", long[:MaxValue], "e", errors.New("short"))
	if got := b.String(); got != "level=INFO msg=m v="+long[:MaxValue]+" e=short\n" {
		t.Errorf("%d bytes", len(got))
	}
}

// TestThrough: a logger whose lines take another way keeps its level.
func TestThrough(t *testing.T) {
	var b bytes.Buffer
	for at, want := range map[slog.Level]string{
		slog.LevelDebug: "level=DEBUG msg=d by=w; level=ERROR msg=e by=w; ", slog.LevelError: "level=ERROR msg=e by=w; ",
	} {
		b.Reset()
		log := Through(New(text(&b), at).Root(), func(h slog.Handler) slog.Handler { return h.WithAttrs([]slog.Attr{slog.String("by", "w")}) })
		part := Of(log).Logger("storage")
		part.Debug("d")
		part.Error("e")
		if got := strings.ReplaceAll(b.String(), "\n", "; "); got != want {
			t.Errorf("at %v: %q, want %q", at, got, want)
		}
	}
}
