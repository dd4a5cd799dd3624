package admin

import (
	"strings"
	"testing"
	"unicode/utf16"
)

// saved returns a text as programs save it.
func saved(text string) map[string]string {
	windows := strings.ReplaceAll(text, "\n", "\r\n")
	wide := []byte{0xFF, 0xFE}
	for _, u := range utf16.Encode([]rune(windows)) {
		wide = append(wide, byte(u), byte(u>>8))
	}
	return map[string]string{"UTF-8": text, "lines of Windows": windows, "carriage returns": strings.ReplaceAll(text, "\n", "\r"), "with a mark": "\xef\xbb\xbf" + windows, "UTF-16": string(wide)}
}

// The offsets of a group are read from any file that a spreadsheet has saved them to.
func TestOffsetsAsSpreadsheetsSaveThem(t *testing.T) {
	for _, form := range []string{
		"orders,0,5\nclicks,1,7\n", "orders;0;5\nclicks;1;7\n", "orders\t0\t5\nclicks\t1\t7", "# a, b\n\"orders\", 0 , 5\n\nclicks,1,7\n", "sep=;\nTopic;Partition;Offset\norders;0;5;\n;;\n  \nclicks;1;7\n",
	} {
		for how, text := range saved(form) {
			got, err := parseOffsets(strings.NewReader(text))
			o, _ := got.Lookup("orders", 0)
			c, _ := got.Lookup("clicks", 1)
			if err != nil || o.At != 5 || c.At != 7 || len(got) != 2 {
				t.Errorf("%q, %s: %v, %v", form, how, got, err)
			}
		}
	}
	for in, want := range map[string]string{
		"":                           "no offsets found",
		"orders,0,5\norders,1\n":     "line 2 has 2 fields",
		"orders,0,5\norders,1,1.5\n": `line 2: invalid offset "1.5"`,
		"orders 0 5\n":               "line 1 has 1 field",
	} {
		if _, err := parseOffsets(strings.NewReader(in)); err == nil || err.Error() != want {
			t.Errorf("%q: %v, want %s", in, err, want)
		}
	}
}
