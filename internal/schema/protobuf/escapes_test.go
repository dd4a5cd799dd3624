package protobuf

import "testing"

func TestKarapacesPrintsOfAStringHaveOneText(t *testing.T) {
	const file = "// it's \"quoted\nmessage M { string a = 1 [(pattern) = "
	for want, prints := range map[string][]string{
		`"^[^]*$"`:         {`"^[^\\r\\n]*$"`, `"^[^\r\n]*$"`, "\"^[^\r\n  ]*$\"", "\"^[^\r\n    ]*$\""},
		`"^d+.w$"`:         {`"^\\d+\\.\\w$"`, `"^\d+\.\w$"`, `"^d+.w$"`},
		`"a"`:              {`"a\\\\b"`, `"a\\b"`, `"a\b"`, `"a\010"`, "\"a\b\""},
		`"µ😀"`:             {`"µ😀"`, `"\302\265\U0001F600"`},
		"\"\ufffd\ufffd\"": {`"ud83dude00"`, `"\\ud83d\\ude00"`, `"\357\277\275\357\277\275"`},
		`"[一-龥]"`:          {`"[\\u4e00-\\u9FA5]"`, `"[\u4e00-\u9FA5]"`, `"[u4e00-u9FA5]"`, `"[一-龥]"`, `"[\344\270\200-\351\276\245]"`},
		`" "`:              {`" "`, `"\\040"`},
		`"A"`:              {`"\\x41"`, `"\x41"`, `"\101"`},
	} {
		for _, printed := range prints {
			if got := WithoutEscapes(file + printed + "]; }"); got != file+want+"]; }" {
				t.Errorf("%s becomes %s", printed, got)
			}
		}
	}
}
