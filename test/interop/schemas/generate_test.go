package schemas

import (
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

// protoFile is a generated file with an import, and one record of each of its messages.
type protoFile struct {
	Dir     string        `json:"dir"`
	Name    string        `json:"name"`
	Import  string        `json:"import"`
	Records []protoRecord `json:"records"`
	// mapsFirst means that no map field follows a nested message.
	mapsFirst bool
}

// protoRecord is a value of a message. All messages start with an integer, so that each decodes as any other.
type protoRecord struct {
	Message  string          `json:"message"`
	Document json.RawMessage `json:"document"`
	field    string          // the name of that integer, which no other message has
}

type generator struct {
	*rand.Rand
	file *protoFile
	pkg  string
}

func generateFile(t *testing.T, dir string, seed uint64) *protoFile {
	g := generator{Rand: rand.New(rand.NewPCG(seed, 0)), pkg: fmt.Sprint("shop", seed)}
	g.file = &protoFile{Dir: dir, Name: g.pkg + ".proto", Import: g.pkg + "_common.proto", mapsFirst: seed%2 == 0}
	header := fmt.Sprintf("syntax = \"proto3\";\npackage %s;\n", g.pkg)
	for name, text := range map[string]string{
		g.file.Import: header + "message Price { map<string, int32> taxes = 1; message Amount { int64 cents = 1; } Amount net = 2; }\n",
		g.file.Name:   header + fmt.Sprintf("import %q;\n", g.file.Import) + g.message(g.pkg, 2) + g.message(g.pkg, 1),
	} {
		if err := os.WriteFile(filepath.Join(dir, name), []byte(text), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	return g.file
}

// message returns a declaration whose nested messages have up to depth levels.
func (g generator) message(scope string, depth int) string {
	n := len(g.file.Records)
	name, id := fmt.Sprint("Event", n), fmt.Sprint("id", n)
	g.file.Records = append(g.file.Records, protoRecord{Message: scope + "." + name, field: id})
	document := map[string]any{id: 7}

	members := []string{fmt.Sprintf("int32 %s = 1;\n", id), "Price price = 2;\n"}
	if g.IntN(2) == 0 {
		members, document["note"] = append(members, "oneof detail { string note = 3; Price.Amount amount = 4; }\n"), "n"
	}
	for i := range min(depth, 1) + g.IntN(2) {
		field := fmt.Sprint([]string{"labels", "unit_prices"}[g.IntN(2)], i)
		members = append(members, fmt.Sprintf("map<string, %s> %s = %d;\n", []string{"Price", "Price.Amount"}[g.IntN(2)], field, 9-i))
		document[field] = map[string]any{"key": struct{}{}}
	}
	g.file.Records[n].Document = must(json.Marshal(document))

	var nested []string
	for i := 0; depth > 0 && i < 2; i++ {
		nested = append(nested, g.message(scope+"."+name, g.IntN(depth)))
	}
	if !g.file.mapsFirst {
		members, nested = slices.Concat(members, nested), nil
	}
	g.Shuffle(len(members), func(i, j int) { members[i], members[j] = members[j], members[i] })
	return fmt.Sprintf("message %s {\n%s}\n", name, strings.Join(slices.Concat(members, nested), ""))
}
