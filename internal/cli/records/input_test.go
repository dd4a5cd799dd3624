package records

import (
	"bufio"
	"errors"
	"fmt"
	"io"
	"math"
	"strings"
	"testing"
	"testing/iotest"
	"time"
	"unicode/utf16"

	"github.com/google/go-cmp/cmp"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/chronik-stream/chronik/internal/client/messages"
)

func TestReadUntil(t *testing.T) {
	for _, c := range []struct {
		in, delimiter string
		want          []string
	}{
		{"", "\n", nil},
		{"a\n", "\n", []string{"a"}},
		{"a\n\nb", "\n", []string{"a", "", "b"}},
		{"a--b-c--", "--", []string{"a", "b-c"}},
		{"a-", "--", []string{"a-"}},
		{strings.Repeat("x", 5000) + ";y", ";", []string{strings.Repeat("x", 5000), "y"}},
	} {
		for name, wrap := range map[string]func(io.Reader) io.Reader{"whole": func(r io.Reader) io.Reader { return r }, "bytes": iotest.OneByteReader} {
			r := bufio.NewReaderSize(wrap(strings.NewReader(c.in)), 16)
			var got []string
			for {
				line, err := readUntil(r, c.delimiter)
				if errors.Is(err, io.EOF) {
					break
				}
				if err != nil {
					t.Fatal(err)
				}
				got = append(got, string(line))
			}
			if diff := cmp.Diff(c.want, got); diff != "" {
				t.Errorf("%.20q by %q (%s): %s", c.in, c.delimiter, name, diff)
			}
		}
	}
}

// endless is a text that never ends.
type endless struct{}

func (endless) Read(p []byte) (int, error) {
	for i := range p {
		p[i] = 'x'
	}
	return len(p), nil
}

// A file with another delimiter than the command's does not take all memory.
func TestARecordEnds(t *testing.T) {
	if testing.Short() {
		t.Skip("reads 200 MiB")
	}
	next, err := recordInput{delimiter: "\n"}.reader(endless{})
	if err != nil {
		t.Fatal(err)
	}
	if _, err := next(); err == nil || !strings.Contains(err.Error(), "line 1: the record is longer than 2") {
		t.Errorf("an endless line: %v", err)
	}
}

// saved returns a text as programs save it.
func saved(text string) map[string]string {
	windows := strings.ReplaceAll(text, "\n", "\r\n")
	wide := []byte{0xFF, 0xFE}
	for _, u := range utf16.Encode([]rune(windows)) {
		wide = append(wide, byte(u), byte(u>>8))
	}
	return map[string]string{"UTF-8": text, "lines of Windows": windows, "with a mark": "\xef\xbb\xbf" + windows, "UTF-16": string(wide)}
}

func readAll(t *testing.T, i recordInput, text string) (records []string, err error) {
	t.Helper()
	next, err := i.reader(strings.NewReader(text))
	if err != nil {
		t.Fatal(err)
	}
	for {
		r, err := next()
		if errors.Is(err, io.EOF) {
			return records, nil
		}
		if err != nil {
			return records, err
		}
		records = append(records, string(r.Key)+"="+string(r.Value))
	}
}

// A record is the text of its line, whatever system saved the file.
func TestProduceReadsTextAsItWasSaved(t *testing.T) {
	want := []string{"k1=Äpfel", "k2=figs"}
	for _, form := range []struct {
		name, text string
		input      recordInput
	}{
		{"lines", "k1:Äpfel\nk2:figs\n", recordInput{separator: ":", delimiter: "\n"}},
		{"no last line feed", "k1:Äpfel\nk2:figs", recordInput{separator: ":", delimiter: "\n"}},
		{"layout", "k1 Äpfel\nk2 figs\n", recordInput{layout: `%k %s\n`}},
		{"base64", "azE=:w4RwZmVs\nazI=:Zmlncw==\n", recordInput{separator: ":", delimiter: "\n", shape: shape{encoding: "base64"}}},
		{"JSON", `{"key":"k1","value":"Äpfel"}` + "\n" + `{"key":"k2","value":"figs","timestamp":1767323045000}` + "\n", recordInput{json: true}},
	} {
		for how, text := range saved(form.text) {
			got, err := readAll(t, form.input, text)
			if diff := cmp.Diff(want, got); diff != "" || err != nil {
				t.Errorf("%s, %s: %v %s", form.name, how, err, diff)
			}
		}
	}
}

// What may hold bytes is not taken for text.
func TestProduceLeavesBytesAsTheyAre(t *testing.T) {
	const bytes = "\xff\xfea\r\n\x00\r\n"
	for name, tt := range map[string]struct {
		input recordInput
		text  string
		want  []string
	}{
		"whole":                   {recordInput{whole: true}, bytes, []string{"=" + bytes}},
		"lengths":                 {recordInput{layout: `%V{byte}%v`}, "\x08" + bytes, []string{"=" + bytes}},
		"lengths, without a line": {recordInput{layout: `%V{byte}%v`}, "\x05hello", []string{"=hello"}},
		"a key and a value":       {recordInput{layout: `%k %s`}, "k1 hello", []string{"k1=hello"}},
		"a mark behind each":      {recordInput{layout: `%s;`}, "a;b;", []string{"=a", "=b"}},
		"a delimiter":             {recordInput{delimiter: "\n", exact: true}, "a\r\nb", []string{"=a\r", "=b"}},
		"carriage returns":        {recordInput{delimiter: "\n"}, "a\rb\n\r\r\n", []string{"=a\rb", "=\r"}},
		"other bytes in a line":   {recordInput{delimiter: "\n"}, "\xfea\x00\x80\n", []string{"=\xfea\x00\x80"}},
	} {
		got, err := readAll(t, tt.input, tt.text)
		if diff := cmp.Diff(tt.want, got); diff != "" || err != nil {
			t.Errorf("%s: %v %s", name, err, diff)
		}
	}
}

func TestErrorsInJSONNameTheLine(t *testing.T) {
	for in, want := range map[string]string{
		`{"key":"k","payload":"v"}`:      `unknown field "payload": use value for kcat's payload; the fields of a record are timestamp, key, keyBase64, value, valueBase64 and headers`,
		`{"key":7}`:                      "key is a JSON number, but must be a string",
		`{"headers":[{"key":false}]}`:    "headers.key is a JSON bool, but must be a string",
		`null`:                           `got a JSON null; expected an object, such as {"key":"k","value":"v"}`,
		`["a"]`:                          `got a JSON array; expected an object, such as {"key":"k","value":"v"}`,
		`{"key":"k",}`:                   "invalid character '}' looking for beginning of object key string",
		`{"timestamp":1798972727140000}`: `timestamp 1798972727140000 ms is outside the years 1678 to 2261; convert it to milliseconds, or remove it to use the current time`,
		`{"timestamp":"yesterday"}`:      `invalid timestamp "yesterday"; expected "2026-01-02T03:04:05Z" or milliseconds`,
		`{"valueBase64":"?"}`:            "a value is not valid base64",
		"{\"value\":\"\xc4pfel\"}":       "the input is not valid UTF-8; convert it, or use valueBase64 for binary data",
		`{"key":`:                        "the input ends in the middle of a record",
	} {
		records, err := readAll(t, recordInput{json: true}, "{\"value\":\n\"first\"}\n\n"+in+"\n")
		if err == nil || err.Error() != "line 4: "+want {
			t.Errorf("%s: %v, want line 4: %s", in, err, want)
		}
		if diff := cmp.Diff([]string{"=first"}, records); diff != "" {
			t.Errorf("%s: %s", in, diff)
		}
	}
}

// Produce reads the JSON that consume prints. If it cannot send a timestamp, its error has the exact value.
func TestJSONGoesBothWays(t *testing.T) {
	for _, millis := range []int64{-1, 0, 1767323045123, 1767323045123456, 1 << 62} {
		var b strings.Builder
		r := &kgo.Record{Key: []byte("k"), Value: []byte{0xff}, Timestamp: time.UnixMilli(millis)}
		if err := recordPrinter(&b, "json", nil, messages.JSON)(r); err != nil {
			t.Errorf("%d: %v", millis, err)
			continue
		}
		got, err := messages.NewJSONReader(strings.NewReader(b.String())).Next()
		if millis > math.MaxInt64/int64(time.Millisecond) {
			if want := fmt.Sprintf("timestamp %d ms is outside", millis); err == nil || !strings.Contains(err.Error(), want) {
				t.Errorf("got the error %v, want %q", err, want)
			}
			continue
		}
		if err != nil || got.Timestamp.UnixMilli() != millis || string(got.Value) != "\xff" {
			t.Errorf("%d: %+v, %v from %s", millis, got, err, &b)
		}
	}
}

func TestLastLineEndsWithALineFeed(t *testing.T) {
	for in, want := range map[string]string{"": "", "a": "a\n", "a\n": "a\n", "a\n\nb": "a\n\nb\n"} {
		for name, wrap := range map[string]func(io.Reader) io.Reader{
			"whole": func(r io.Reader) io.Reader { return r }, "bytes": iotest.OneByteReader, "eof with data": iotest.DataErrReader,
		} {
			got, err := io.ReadAll(&lastLine{in: wrap(strings.NewReader(in))})
			if err != nil || string(got) != want {
				t.Errorf("%q (%s) becomes %q, %v", in, name, got, err)
			}
		}
	}
}

// A line that lacks a part of the layout is an error, and never a part of the next record.
func TestLayoutsOfALine(t *testing.T) {
	for in, want := range map[string]struct {
		records []string
		err     string
	}{
		"k1 a\n\nk2 b\n\n":  {[]string{"k1=a", "k2=b"}, ""},
		"k1 a\r\n\r\nk2 b":  {[]string{"k1=a", "k2=b"}, ""},
		"k1 a\nfoo\nk2 b\n": {[]string{"k1=a"}, `line 2 does not match the layout %k %s\n: a field is missing`},
		"k1 a\n\n\nfoo":     {[]string{"k1=a"}, `line 4 does not match the layout %k %s\n: a field is missing`},
		"k1 a b\n c\nk3 \n": {[]string{"k1=a b", "=c", "k3="}, ""},
	} {
		got, err := readAll(t, recordInput{layout: `%k %s\n`}, in)
		if diff := cmp.Diff(want.records, got); diff != "" || (err != nil || want.err != "") && (err == nil || err.Error() != want.err) {
			t.Errorf("%q: %v %s", in, err, diff)
		}
	}
	if got, err := readAll(t, recordInput{layout: `%s\n`}, "a\n\nb\n"); err != nil || cmp.Diff([]string{"=a", "=", "=b"}, got) != "" {
		t.Errorf("an empty line is an empty record where nothing else stands in it: %q, %v", got, err)
	}
}

// A layout that consume has printed records in reads their times too.
func TestALayoutReadsTimes(t *testing.T) {
	for layout, in := range map[string]string{`%T %k %s\n`: "1767323045123 k v\n", `%d %s\n`: "1767323045123 v\n"} {
		next, err := recordInput{layout: layout}.reader(strings.NewReader(in))
		if err != nil {
			t.Fatal(err)
		}
		if r, err := next(); err != nil || r.Timestamp.UnixMilli() != 1767323045123 || string(r.Value) != "v" {
			t.Errorf("%s: %+v, %v", layout, r, err)
		}
	}
}
