package text

import (
	"errors"
	"io"
	"slices"
	"strings"
	"testing"
	"testing/iotest"
	"testing/synctest"
	"time"
)

func TestReader(t *testing.T) {
	for _, tt := range []struct{ name, in, want string }{
		{"nothing", "", ""},
		{"UTF-8", "Äpfel\r\n", "Äpfel\r\n"},
		{"UTF-8 with a mark", "\xef\xbb\xbfÄpfel", "Äpfel"},
		{"a mark alone", "\xef\xbb\xbf", ""},
		{"UTF-16, little end first", "\xff\xfe\xc4\x00p\x00\n\x00", "Äp\n"},
		{"UTF-16, big end first", "\xfe\xff\x00\xc4\x00p\x00\n", "Äp\n"},
		{"a pair of surrogates", "\xff\xfe\x3d\xd8\x00\xde", "😀"},
		{"bytes that are no text", "\xffa\x00\xfe", "\xffa\x00\xfe"},
		{"part of a mark", "\xef\xbb", "\xef\xbb"},
		{"a mark that is not at the begin", "a\xef\xbb\xbf", "a\xef\xbb\xbf"},
	} {
		for name, wrap := range map[string]func(io.Reader) io.Reader{
			"whole": func(r io.Reader) io.Reader { return r }, "bytes": iotest.OneByteReader, "end with data": iotest.DataErrReader,
		} {
			got, err := io.ReadAll(NewReader(wrap(strings.NewReader(tt.in))))
			if err != nil || string(got) != tt.want {
				t.Errorf("%s (%s): %q, %v; want %q", tt.name, name, got, err, tt.want)
			}
		}
	}
	broken := errors.New("broken")
	if _, err := io.ReadAll(NewReader(io.MultiReader(strings.NewReader("\xef"), iotest.ErrReader(broken)))); !errors.Is(err, broken) {
		t.Errorf("a reader that fails in the mark: %v", err)
	}
}

// A line that a person has typed is there before the next one is.
func TestReaderDoesNotWaitForMore(t *testing.T) {
	in, out := io.Pipe()
	defer in.Close()
	go func() { _, _ = out.Write([]byte("a")) }()
	var p [8]byte
	if n, err := NewReader(in).Read(p[:]); n != 1 || err != nil || p[0] != 'a' {
		t.Errorf("%d bytes, %v", n, err)
	}
}

// Nor does a line wait where a carriage return is the last that has come, as from a program that shows its progress.
func TestLineFeedsDoNotWaitForMore(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		in, out := io.Pipe()
		end := time.AfterFunc(time.Hour, func() { out.Close() }) // in fake time
		defer end.Stop()
		go func() { _, _ = out.Write([]byte("a\n\r")) }()
		began := time.Now()
		var p [8]byte
		if n, err := LineFeeds(in).Read(p[:]); string(p[:n]) != "a\n" || err != nil || time.Since(began) > 0 {
			t.Errorf("%q after %v, %v", p[:n], time.Since(began), err)
		}
	})
}

func TestPrintable(t *testing.T) {
	for _, s := range []string{"", "orders", `a "b" \c`, "Bestellung Ä", "注文　一", "👩\u200d💻", "می\u200cخواهم"} {
		if got := Printable(s); got != s {
			t.Errorf("%q became %q", s, got)
		}
	}
	for s, want := range map[string]string{"a\n": `a\n`, "\x1b[2J\"x\"": `\x1b[2J"x"`, "a\u202eb": `a\u202eb`, "\xff": `\xff`, "ü\u0085": `ü\u0085`} {
		if got := Printable(s); got != want {
			t.Errorf("%q became %q, want %q", s, got, want)
		}
	}
}

func TestLineFeeds(t *testing.T) {
	long := strings.Repeat("x", 5000) + "\r\n" + strings.Repeat("\r\n", 5000)
	for in, want := range map[string]string{
		"": "", "a\r\nb\n": "a\nb\n", "a\r": "a\n", "a\r\rb": "a\n\nb", "\r\r\n\r": "\r\n\r", "\ra\rb\r\n": "\ra\rb\n", long: strings.ReplaceAll(long, "\r\n", "\n"),
	} {
		for name, wrap := range map[string]func(io.Reader) io.Reader{"whole": func(r io.Reader) io.Reader { return r }, "bytes": iotest.OneByteReader} {
			got, err := io.ReadAll(LineFeeds(wrap(strings.NewReader(in))))
			if err != nil || string(got) != want {
				t.Errorf("%.20q (%s): %.40q, %v", in, name, got, err)
			}
		}
	}
}

// The choice of the line ending does not wait for the end of a long input, and holds for all of it.
func TestLongInputWithCarriageReturns(t *testing.T) {
	in := strings.Repeat("line\r", maxFirstLine/2)
	if got, err := io.ReadAll(LineFeeds(strings.NewReader(in))); err != nil || string(got) != strings.ReplaceAll(in, "\r", "\n") {
		t.Errorf("%.40q, %v", got, err)
	}
}

func TestLineEndings(t *testing.T) {
	const clean = "# comment\na=b\\\n c\n\nd=e"
	for _, end := range []string{"\n", "\r\n", "\r"} {
		saved := strings.ReplaceAll(clean, "\n", end)
		if got := Decode([]byte("\ufeff" + saved)); string(got) != clean {
			t.Errorf("Decode with %q: %q", end, got)
		}
		if got, err := ReadSmall(strings.NewReader(saved + end)); got != clean || err != nil {
			t.Errorf("ReadSmall with %q: %q, %v", end, got, err)
		}
		if got, err := Properties(saved); !slices.Equal(got, []Property{{"a", "bc", 2, false, ""}, {"d", "e", 5, false, ""}}) || err != nil {
			t.Errorf("Properties with %q: %v, %v", end, got, err)
		}
	}
}

func TestProperties(t *testing.T) {
	list, err := Properties("# comment\r\n! too\r\n\r\na=b\r\n  c : d e  \r\nf g\\\r\n   h\r\ni\\=j=k\\\\\nempty\nu=\\u00c4\\ud83d\\ude00\\n\\q\nlast=\\")
	want := []Property{{"a", "b", 4, false, ""}, {"c", "d e", 5, false, "  "}, {"f", "gh", 6, false, ""}, {"i=j", `k\`, 8, false, ""}, {"empty", "", 9, false, ""}, {"u", "Ä😀\nq", 10, false, ""}, {"last", "", 11, false, ""}}
	if err != nil || !slices.Equal(list, want) {
		t.Errorf("%+v, %v\nwant %+v", list, err, want)
	}
	for _, wrong := range []string{`a=\u12`, `a=\u12x4`, `\u=b`} {
		if _, err := Properties("x=y\n" + wrong); err == nil || !strings.HasPrefix(err.Error(), "line 2: ") {
			t.Errorf("%s: %v", wrong, err)
		}
	}
}

// FuzzProperties: a text ends no process, and is as many lines at the most as it has.
func FuzzProperties(f *testing.F) {
	f.Add("a=b\\\n c\\u0041\n#x\nsasl.username : a")
	f.Fuzz(func(t *testing.T, text string) {
		if list, err := Properties(text); err == nil && len(list) > strings.Count(text, "\n")+strings.Count(text, "\r")+1 {
			t.Errorf("%d properties", len(list))
		}
	})
}
