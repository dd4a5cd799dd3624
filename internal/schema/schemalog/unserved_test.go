package schemalog

import (
	"strings"
	"testing"
)

func byKarapace(subject string, number, id int, text string) string {
	return version(subject, number, id, text, `,"deleted":false,"schemaType":"PROTOBUF"`)
}

func TestARegistrationThatHasFailedInKarapaceIsSkipped(t *testing.T) {
	const header = "syntax = \"proto3\";\n\nmessage M {\n"
	for text, served := range map[string]bool{
		header + `  string s = 1 [(o) = "^[^"]+$"];` + "\n}\n":                   false,
		header + `  string s = 1 [(o) = "{"a": "b"}"];` + "\n}\n":                false,
		header + `  string s = 1 [(o) = "json:"-""];` + "\n}\n":                  false,
		header + `  string s = 1 [(o) = "^[^"]+$", (p) = "^[^"]+$"];` + "\n}\n":  false,
		header + `  string s = 1 [(o) = {a: ["x", "y"], b: "z"}];` + "\n}\n":     true,
		"message M {\n  int64 edition = 1;\n}\n":                                 false,
		"package p;\n\nmessage M {\n  int64 km = 1;\n}\n":                        false,
		header + `  string s = 1 [(o) = "it's \d+ \" // 2"];` + "\n}\n":          true,
		header + "  // it's 5\" long\n  int64 km = 1;\n}\n":                      true,
		"message M {\n  option n = 1;\n  oneof o {\n    int64 km = 1;\n  }\n}\n": true,
	} {
		l := replay(byKarapace("a", 1, 7, text))
		if got := len(l.Versions()) == 1; got != served || l.MaxID != 7 || served == (len(l.Warnings()) > 0) {
			t.Errorf("%s: %d versions, the highest ID %d, and the warnings %q", text, len(l.Versions()), l.MaxID, l.Warnings())
		}
	}
}

func TestAProtobufIDThatKarapaceAssignsAgainHasItsLastMeaning(t *testing.T) {
	const first, last = `syntax = "proto3"; message A {}`, `syntax = "proto3"; message B {}`
	for subject, duplicates := range map[string]int{"a": 0, "b": 1} {
		l := replay(byKarapace("a", 1, 1, first), byKarapace(subject, 1, 1, last))
		if versions := l.Versions(); len(versions) != 1 || versions[0].Text != last || len(l.Duplicates()) != duplicates {
			t.Errorf("after a registration in %q, the log has %d versions and the warnings %q", subject, len(versions), l.Warnings())
		}
	}
}

func TestKarapacesRewriteOfAPatternIsNoDuplicate(t *testing.T) {
	file := func(pattern string) string {
		return `syntax = "proto3"; message M { string s = 1 [(o) = "` + pattern + `"]; }`
	}
	l := replay(byKarapace("a", 1, 1, file(`[\u4e00]`)), byKarapace("b", 1, 1, file(`[u4e00]`)))
	if len(l.Versions()) != 2 || len(l.Duplicates()) > 0 {
		t.Errorf("warns %q", l.Warnings())
	}
}

func TestKarapacesSoftDeletionKeepsTheFirstText(t *testing.T) {
	const first = `syntax = "proto3"; message M { string s = 1 [(o) = "\r"]; }`
	l := replay(byKarapace("a", 1, 1, first), version("a", 1, 1, strings.Replace(first, `\r`, "\n", 1), `,"deleted":true,"schemaType":"PROTOBUF"`))
	if v := l.Versions()[0]; !v.Deleted || v.Text != first || len(l.Duplicates()) > 0 {
		t.Errorf("the version is %+v, with the warnings %q", v, l.Warnings())
	}
}
