package schemalog

import (
	"strings"
	"testing"
)

func TestKarapaceRestoresADeletedIDOnlyWithItsMeaning(t *testing.T) {
	const (
		confluent = `{"type":"record","name":"M","fields":[{"name":"payer","type":"int"}]}`
		karapace  = `{"fields":[{"name":"payer","type":"int"}],"name":"M","type":"record"}`
		referrer  = `{"items":"M","type":"array"}`
		reference = `,"references":[{"name":"M","subject":"m","version":1}]`
	)
	for name, c := range map[string]struct {
		referenced string
		duplicates int
	}{
		"Karapace's form": {karapace, 0},
		"another schema":  {strings.Replace(karapace, "payer", "payee", 1), 1},
	} {
		records := []string{
			version("m", 1, 1, confluent), version("p", 1, 2, referrer, reference), tombstone("p", 1), tombstone("m", 1),
			version("m", 1, 3, c.referenced), version("p", 1, 2, referrer, reference), version("p", 1, 2, referrer, reference, `,"deleted":true`),
		}
		l := replay(records...)
		warns := strings.Contains(strings.Join(l.Warnings(), "\n"), "has ID 2, which a permanently deleted version had")
		if len(l.Duplicates()) != c.duplicates || len(l.Versions()) != 2-c.duplicates || warns != (c.duplicates > 0) {
			t.Errorf("%s: %d duplicates, %d versions, warnings %q", name, len(l.Duplicates()), len(l.Versions()), l.Warnings())
		}
		if left := replay(append(records, tombstone("p", 1))...).Duplicates(); len(left) > 0 {
			t.Errorf("%s: the duplicate outlasts its deletion", name)
		}
	}
}
