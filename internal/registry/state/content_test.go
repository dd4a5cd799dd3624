package state

import (
	"crypto/md5"
	"testing"

	"github.com/chronik-stream/chronik/internal/schema"
	"github.com/chronik-stream/chronik/internal/schema/schemalog"
)

func TestAGUIDOrdersKeysLikeJava(t *testing.T) {
	const emoji, fullWidth = "\U0001F600", "\uFF21"
	c := Content{Text: `"int"`, Metadata: &Metadata{Properties: map[string]string{fullWidth: "2", emoji: "1"}}}
	want := schema.GUID(md5.Sum([]byte(`"int"` + "\x01" + emoji + "1" + fullWidth + "2"))).String()
	if got := c.guid(); got != want {
		t.Errorf("GUID %s, want %s", got, want)
	}
}

func TestAGUIDOrdersTagsLikeJava(t *testing.T) {
	const emoji, fullWidth = "\U0001F600", "\uFF21"
	c := Content{Text: `"int"`, Metadata: mergeMetadata(&Metadata{Tags: map[string][]string{"f": {emoji, fullWidth}}})}
	want := schema.GUID(md5.Sum([]byte(`"int"` + "\x01f" + emoji + fullWidth))).String()
	if got := c.guid(); got != want {
		t.Errorf("GUID %s, want %s", got, want)
	}
}

func TestAGUIDHasAQuestionMarkForHalfASurrogatePair(t *testing.T) {
	for stored, hashed := range map[string]string{
		`a\uD83D`:                     "a?",
		`\ude00\ud83d\uD83D\uDE00`:    "??\U0001F600",
		`\uD83D\u0041\uFFFD\\\\uD83D`: "?A\uFFFD\\\\uD83D",
		`\uD83D\uDE00`:                "\U0001F600",
	} {
		log := schemalog.New()
		log.Apply(schemalog.Record{
			Key:   []byte(`{"keytype":"SCHEMA","subject":"a","version":1}`),
			Value: []byte(`{"id":1,"schemaType":"JSON","schema":"{\"title\":\"` + stored + `\"}"}`),
		})
		translated, _, err := new(Translation).Update(log, new(State))
		if err != nil {
			t.Fatal(err)
		}
		want := schema.GUID(md5.Sum([]byte(`{"title":"` + hashed + `"}`))).String()
		if got := translated.Schema(1).GUID; got != want {
			t.Errorf("%s: GUID %s, want %s", stored, got, want)
		}
	}
}

func TestAGUIDOrdersHalvesOfSurrogatePairsLikeJava(t *testing.T) {
	log := schemalog.New()
	log.Apply(schemalog.Record{
		Key:   []byte(`{"keytype":"SCHEMA","subject":"a","version":1}`),
		Value: []byte(`{"id":1,"schema":"\"int\"","metadata":{"properties":{"z":"1","\uD83D":"2","\uDE00":"3","\uFF21":"4"}}}`),
	})
	want := schema.GUID(md5.Sum([]byte(`"int"` + "\x01z1?2?3\uFF214"))).String()
	if got := ExplicitGUID(log.Versions()[0].Schema); got != want {
		t.Errorf("GUID %s, want %s", got, want)
	}
}
