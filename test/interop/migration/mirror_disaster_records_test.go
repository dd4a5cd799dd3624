//go:build migration && linux

package migration

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/twmb/avro"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/sr"
)

// draft precedes each value in the compacted topic, with the same key. The checks ignore it, because each replica
// removes it at another time.
const draft = "draft"

// message is a record without its position. Each value is sent to a topic only once.
type message struct{ topic, value string }

// stored is a record in a log.
type stored struct {
	message
	partition         int32
	offset, timestamp int64
	key               string
}

func messagesOf(records []stored) (messages []message) {
	for _, r := range records {
		messages = append(messages, r.message)
	}
	return messages
}

func setOf[T comparable](list []T) map[T]bool {
	set := map[T]bool{}
	for _, item := range list {
		set[item] = true
	}
	return set
}

func without[T comparable](list, removed []T) []T {
	set := setOf(removed)
	return slices.DeleteFunc(slices.Clone(list), func(item T) bool { return set[item] })
}

// absent returns an error with a description of the wanted records that are not present.
func absent[T comparable](description string, wanted, present []T) error {
	if missing := without(wanted, present); len(missing) > 0 {
		return fmt.Errorf("%d of %d records %s, such as %#v", len(missing), len(wanted), description, missing[:min(3, len(missing))])
	}
	return nil
}

func (s *site) read(topic string, level kgo.IsolationLevel) (records []stored, _ error) {
	w := s.workload("")
	defer w.k.Close()
	all, err := w.read(topic, level)
	for _, r := range all {
		if !r.Attrs.IsControl() {
			records = append(records, stored{message{topic, string(r.Value)}, r.Partition, r.Offset, r.Timestamp.UnixMilli(), string(r.Key)})
		}
	}
	return records, err
}

func withoutDrafts(records []stored) []stored {
	return slices.DeleteFunc(records, func(r stored) bool { return r.value == draft })
}

// readAll returns the committed records of all topics.
func (s *site) readAll() (all []stored, _ error) {
	for _, topic := range allTopics {
		records, err := s.read(topic, kgo.ReadCommitted())
		if err != nil {
			return nil, err
		}
		all = append(all, records...)
	}
	return withoutDrafts(all), nil
}

// snapshot returns the committed records of a cluster without producers, once its last transaction has ended.
func (s *site) snapshot() (records []stored) {
	s.t.Helper()
	k := s.client()
	defer k.Close()
	await(s.t, "the records of "+s.name, func() error {
		open, err := kadm.NewClient(k).ListTransactions(s.ctx, nil, []string{"Ongoing", "PrepareCommit", "PrepareAbort"})
		if err != nil || len(open) > 0 {
			return fmt.Errorf("open transactions %v, error %v", open, err)
		}
		records, err = s.readAll()
		return err
	})
	return records
}

// discard runs "mirror undo" or "mirror reverse". It checks that the command shows and saves exactly the records that
// the cluster has beside the kept ones, and returns them.
func (s *site) discard(command string, kept []stored) []stored {
	s.t.Helper()
	lost := without(s.snapshot(), kept)
	var preview struct {
		Partitions []struct {
			Topic   string
			Records struct{ Lost int }
		}
	}
	check(s.t, json.Unmarshal([]byte(s.run(command+" --format json")), &preview))
	dir := s.t.TempDir()
	s.run(command+" --accept --save", dir)
	saved := s.readSaved(dir)
	check(s.t, errors.Join(absent("are lost, but not saved", lost, saved), absent("are saved, but not lost", saved, lost)))

	shown, want := map[string]int{}, map[string]int{}
	for _, p := range preview.Partitions {
		shown[p.Topic] += p.Records.Lost
	}
	for _, r := range lost {
		want[r.topic]++
	}
	if drafts := shown[balances] - want[balances]; drafts > 0 && drafts <= want[balances]+maxLoneDrafts {
		shown[balances] -= drafts
	}
	if len(want) != len(allTopics) || len(saved) != len(lost) || !maps.Equal(shown, want) {
		s.t.Fatalf("%s shows %v and saves %d records, but loses %v", command, shown, len(saved), want)
	}
	return saved
}

// maxLoneDrafts is one for each producer, which a failure may interrupt between a draft and its value.
const maxLoneDrafts = 3

func (s *site) readSaved(dir string) (records []stored) {
	files, err := filepath.Glob(filepath.Join(dir, "*", "*"))
	check(s.t, err)
	for _, file := range files {
		content, err := os.ReadFile(file)
		check(s.t, err)
		for line := range bytes.Lines(content) {
			var r struct {
				Topic, Key, Value string
				ValueBase64       []byte
				Partition         int32
				Offset            int64
				Timestamp         time.Time
			}
			check(s.t, json.Unmarshal(line, &r))
			records = append(records, stored{message{r.Topic, r.Value + string(r.ValueBase64)}, r.Partition, r.Offset, r.Timestamp.UnixMilli(), r.Key})
		}
	}
	return withoutDrafts(records)
}

// schema is a version of the subject of payments. Its only field has a name with which each value starts. The bytes of
// a record therefore decode with any version, and reveal a wrong one.
type schema struct {
	id    int
	field string
	avro  *avro.Schema
}

func (s *site) register(field string) *schema {
	s.t.Helper()
	text := fmt.Sprintf(`{"type":"record","name":"Payment","fields":[{"name":%q,"type":"string","default":""}]}`, field)
	parsed, err := avro.Parse(text)
	check(s.t, err)
	var registered sr.SubjectSchema
	await(s.t, "the schema "+field, func() (err error) { // the registry's node may not have the ACLs yet
		registered, err = s.registry.CreateSchema(s.ctx, payments+"-value", sr.Schema{Schema: text})
		return err
	})
	return &schema{registered.ID, field, parsed}
}

// checkSchemas decodes records with the cluster's registry. They must use exactly the schemas with these fields.
func (s *site) checkSchemas(records []stored, fields ...string) {
	s.t.Helper()
	schemas, used := map[int]*avro.Schema{}, map[string]bool{}
	for _, r := range records {
		id, payload, err := new(sr.ConfluentHeader).DecodeID([]byte(r.value))
		check(s.t, err)
		if schemas[id] == nil {
			await(s.t, fmt.Sprint("schema ", id, " at ", s.name), func() error {
				registered, err := s.registry.SchemaByID(s.ctx, id)
				if err == nil {
					schemas[id], err = avro.Parse(registered.Schema)
				}
				return err
			})
		}
		var decoded map[string]string
		_, err = schemas[id].Decode(payload, &decoded)
		check(s.t, err)
		for field, text := range decoded {
			if !strings.HasPrefix(text, field+" ") {
				s.t.Fatalf("%s decodes %#v with the schema %s", s.name, r, field)
			}
			used[field] = true
		}
	}
	if !maps.Equal(used, setOf(fields)) {
		s.t.Errorf("the records use the schemas %v, want %v", used, fields)
	}
}
