package schema

import (
	"strconv"
	"testing"

	"github.com/chronik-stream/chronik/internal/schema/input"
)

func TestJavaSyntaxInPatterns(t *testing.T) {
	for _, c := range []struct {
		pattern, valid, invalid string
		irregular               bool // release 0.4.0 cannot compile it
	}{
		{`\uD83D\ude00+`, "😀😀", "a", false},
		{`[ -\uD7FF\uD800\uDC00-\uDBFF\uDFFF]+`, "a😀", "\x01", true},
		{`[\p{Print}&&[^|:/]]+`, "ab", "a:", false},
		{`[a-z&&[d-f1]]\h`, "d ", "1 ", false},
		{`[\p{IsLatin}&&[^a]]`, "b", "a", true},
		{`[[:digit:]\h]+\R`, "1\t\r\n", "hR", false},
		{`\\h\Q\h[\E&&[a]`, `\h\h[&&a`, "", false},
		{`[|&&[]`, "[", "a", false},
	} {
		s, err := Parse(JSON, `{"pattern":`+strconv.Quote("^"+c.pattern+"$")+`}`, nil)
		if err != nil {
			t.Errorf("%s: %v", c.pattern, err)
			continue
		}
		errValid, errInvalid := s.Validate(Frame{}, input.AppendString(nil, c.valid)), s.Validate(Frame{}, input.AppendString(nil, c.invalid))
		if errValid != nil || errInvalid == nil || s.Irregular() != c.irregular {
			t.Errorf("%s: irregular is %t; the valid payload: %v; the invalid payload: %v", c.pattern, s.Irregular(), errValid, errInvalid)
		}
	}
}
