package schemalog

import (
	"fmt"
	"slices"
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

func TestAnAnnotationInAReferencedSchemaChangesNoMeaning(t *testing.T) {
	const (
		reference = `,"references":[{"name":"M","subject":"m","version":1}]`
		record    = `{"type":"record","name":"M","fields":[{"name":"cents","type":%s}]}`
		file      = `%s message M { %s }`
	)
	avro, protobuf := fmt.Sprintf(record, `"int"`), fmt.Sprintf(file, "", "optional int32 cents = 1;")
	for next, duplicates := range map[string]int{
		fmt.Sprintf(record, `"int","doc":"net"`):                                                     0,
		fmt.Sprintf(record, `{"type":"int","logicalType":"date"}`):                                   1,
		fmt.Sprintf(file, `option go_package = "p";`, "optional int32 cents = 1;"):                   0,
		fmt.Sprintf(file, "", "optional int32 cents = 1 [deprecated = true];"):                       0,
		fmt.Sprintf(file, `option go_package = "p";`, "optional sint32 cents = 1;"):                  1,
		fmt.Sprintf(file, "", "optional int32 euros = 1;"):                                           1,
		fmt.Sprintf(file, "", "optional int32 cents = 1 [default = 5];"):                             1,
		fmt.Sprintf(file, "option features.field_presence = IMPLICIT;", "optional int32 cents = 1;"): 1,
	} {
		first, referrer, kind := avro, `{"items":"M","type":"array"}`, ""
		if !strings.HasPrefix(next, "{") {
			first, referrer, kind = protobuf, `import "M"; message P { optional M m = 1; }`, `,"schemaType":"PROTOBUF"`
		}
		l := replay(version("m", 1, 1, first, kind), version("p", 1, 2, referrer, kind, reference), tombstone("p", 1), tombstone("m", 1),
			version("m", 1, 3, next, kind), version("p", 1, 2, referrer, kind, reference))
		if len(l.Duplicates()) != duplicates || len(l.Versions()) != 2-duplicates {
			t.Errorf("%s: %d duplicates, %d versions", next, len(l.Duplicates()), len(l.Versions()))
		}
	}
}

func TestAnIndirectReferenceChangesTheMeaningOfEachReferrer(t *testing.T) {
	history := func(field string, id int) []string {
		records := []string{version("m0", 1, id, `message M0 { optional int32 `+field+` = 1; }`, `,"schemaType":"PROTOBUF"`)}
		for i := 1; i <= 3; i++ {
			records = append(records, version(fmt.Sprint("m", i), 1, i+1, fmt.Sprintf(`import "m%d"; message M%d { optional M%[1]d m = 1; }`, i-1, i),
				fmt.Sprintf(`,"schemaType":"PROTOBUF","references":[{"name":"m%d","subject":"m%[1]d","version":1}]`, i-1)))
		}
		return records
	}
	purges := []string{tombstone("m3", 1), tombstone("m2", 1), tombstone("m1", 1), tombstone("m0", 1)}
	for field, duplicates := range map[string]int{"debit": 0, "credit": 3} {
		l := replay(slices.Concat(history("debit", 1), purges, history(field, 5))...)
		if len(l.Duplicates()) != duplicates || len(l.Versions()) != 4-duplicates {
			t.Errorf("%s: %d duplicates, %d versions", field, len(l.Duplicates()), len(l.Versions()))
		}
	}
}
