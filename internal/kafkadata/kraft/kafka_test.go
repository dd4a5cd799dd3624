package kraft

import (
	"bytes"
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/chronik-stream/chronik/internal/record"
)

// releases are the Kafka releases whose files testdata/record.sh has recorded.
var releases = []string{"3.3.2", "3.9.1", "4.4.0"}

func check(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func equal[T any](t testing.TB, what string, want, got T) {
	t.Helper()
	if diff := cmp.Diff(want, got); diff != "" {
		t.Errorf("%s (-want +got):\n%s", what, diff)
	}
}

func read(t testing.TB, path string) []byte {
	t.Helper()
	p, err := os.ReadFile(path)
	check(t, err)
	return p
}

func fixtures(t testing.TB, release, pattern string) []string {
	t.Helper()
	paths, err := filepath.Glob(filepath.Join("testdata", release, pattern))
	if len(paths) == 0 {
		t.Fatal("no fixture matches", pattern, err)
	}
	return paths
}

func file(path string, parts ...[]byte) File {
	p := slices.Concat(parts...)
	return File{filepath.Base(path), bytes.NewReader(p), int64(len(p))}
}

// decodeFile also checks that each record encodes to the bytes that Kafka wrote.
func decodeFile(t testing.TB, path string) (records []Record) {
	t.Helper()
	for p := read(t, path); len(p) > 0; {
		b, rest, err := record.Next(p)
		check(t, err)
		for raw, err := range b.Records(len(b)) {
			check(t, err)
			records = append(records, roundTrip(t, raw.Key, raw.Value))
		}
		p = rest
	}
	return records
}

func roundTrip(t testing.TB, key, value []byte) Record {
	t.Helper()
	r, err := Decode(key != nil, key, value)
	check(t, err)
	gotKey, gotValue, err := r.Encode()
	check(t, err)
	equal(t, r.Type(), [][]byte{key, value}, [][]byte{gotKey, gotValue})
	return r
}

// printed is a record in Kafka's JSON.
type printed struct {
	Type    string
	Version int16
	Data    map[string]any
}

func asPrinted(t *testing.T, r Record) printed {
	t.Helper()
	data := map[string]any{}
	if r.IsControl() {
		data["version"] = r.Version
	}
	for _, f := range r.Fields() {
		data[f.Name] = f.Value
	}
	text, err := json.Marshal(data)
	check(t, err)
	p := printed{Type: r.Type(), Version: r.Version}
	check(t, json.Unmarshal(text, &p.Data))
	return p
}

func TestAgreesWithKafkaDumpLog(t *testing.T) {
	recordLine := regexp.MustCompile(`(?m)^\| offset: .*? headerKeys: \[\] ([^{\n]*)(.*)$`)
	for _, path := range fixtures(t, "*", "*.dump") {
		records := decodeFile(t, strings.TrimSuffix(path, ".dump"))
		lines := recordLine.FindAllSubmatch(read(t, path), -1)
		if len(lines) != len(records) {
			t.Fatalf("%s has %d records, decoded %d", path, len(lines), len(records))
		}
		for i, line := range lines {
			var want printed
			switch got := asPrinted(t, records[i]); {
			case !records[i].IsControl():
				check(t, json.Unmarshal(line[2], &want))
				equal(t, path, want, got)
			case len(line[2]) > 0:
				check(t, json.Unmarshal(line[2], &want.Data))
				equal(t, path, want.Data, got.Data)
			default: // Kafka 3.3 does not print the fields of a leader change
				equal(t, path, string(line[1]), fmt.Sprintf("controlType: %s(%d)", got.Type, records[i].kind().id))
			}
		}
	}
}

type sample struct {
	printed
	Key, Bytes []byte
}

func samples(t testing.TB, release string) (list []sample) {
	controlTypes := []string{2: "LeaderChangeMessage", "SnapshotHeaderRecord", "SnapshotFooterRecord", "KRaftVersionRecord", "VotersRecord"}
	for line := range bytes.Lines(read(t, fixtures(t, release, "samples.jsonl")[0])) {
		var s sample
		check(t, json.Unmarshal(line, &s))
		if id := slices.Index(controlTypes, s.Type); id >= 0 {
			s.Key = []byte{0, 0, 0, byte(id)}
		}
		list = append(list, s)
	}
	return list
}

func TestAgreesWithKafkaOnEveryTypeAndVersion(t *testing.T) {
	want, got := map[string]int{}, map[string]int{}
	for _, release := range releases {
		for _, s := range samples(t, release) {
			r := roundTrip(t, s.Key, s.Bytes)
			if r.IsControl() {
				s.Type = r.Type() // the sample has the name of the Java class
			}
			equal(t, release, s.printed, asPrinted(t, r))
			want[s.Type] = max(want[s.Type], int(s.Version))
		}
	}
	for _, k := range kinds {
		got[k.name] = k.maxVersion
	}
	equal(t, "highest versions", want, got)
}

// canonical removes the differences that Kafka's own snapshots have: the order of hash tables, and who owns the
// last block of producer IDs.
func canonical(t *testing.T, records []Record) (list []string) {
	for _, r := range records {
		switch data := r.Data.(type) {
		case RegisterBroker:
			slices.SortFunc(data.Features, func(a, b SupportedFeature) int { return strings.Compare(a.Name, b.Name) })
		case RegisterController:
			slices.SortFunc(data.Features, func(a, b SupportedFeature) int { return strings.Compare(a.Name, b.Name) })
		case ClientQuota:
			slices.SortFunc(data.Entity, func(a, b QuotaEntity) int { return strings.Compare(a.EntityType, b.EntityType) })
		case ProducerIDs:
			r.Data = ProducerIDs{NextProducerID: data.NextProducerID}
		}
		if r.Data != (ZkMigrationState{}) { // only some releases write the default
			list = append(list, fmt.Sprint(asPrinted(t, r)))
		}
	}
	slices.Sort(list)
	return list
}

func TestReplayEqualsKafkasSnapshots(t *testing.T) {
	for _, release := range releases {
		path := fixtures(t, release, "*.log")[0]
		log := read(t, path)
		whole, err := Replay([]File{file(path, log)})
		check(t, err)
		for _, snapshot := range fixtures(t, release, "*.checkpoint") {
			fromSnapshot, err := Replay([]File{file(path, log), file(snapshot, read(t, snapshot))})
			check(t, err)
			equal(t, snapshot+" and the tail", canonical(t, whole.Image.Snapshot(0)), canonical(t, fromSnapshot.Image.Snapshot(0)))

			end, _ := ParseSnapshotName(filepath.Base(snapshot))
			equal(t, "start", end, fromSnapshot.Snapshot)
			if end.Offset == 0 {
				continue
			}
			size := 0
			for size < len(log) && record.Batch(log[size:]).BaseOffset() < end.Offset {
				size += record.Batch(log[size:]).Length()
			}
			prefix, err := Replay([]File{file(path, log[:size])})
			check(t, err)
			equal(t, "end", end, prefix.End)
			want := decodeFile(t, snapshot)
			got := prefix.Image.Snapshot(want[0].Data.(SnapshotHeader).LastContainedLogTimestamp)
			equal(t, snapshot, canonical(t, want), canonical(t, got))
		}
	}
}

// The values appear in the dump of the last snapshot, except for one later topic.
func TestImageOfKafkasDirectory(t *testing.T) {
	var files []File
	for _, path := range fixtures(t, "4.4.0", "*") {
		files = append(files, file(path, read(t, path)))
	}
	log, err := Replay(files)
	check(t, err)
	m := log.Image
	offline, moving := m.Topics[m.TopicIDs["offline"]].Partitions[0], m.Topics[m.TopicIDs["moving"]].Partitions[0]
	equal(t, "ISR", nil, offline.ISR)
	equal(t, "ELR", []int32{2, 3}, offline.EligibleLeaderReplicas)
	equal(t, "reassignment", [][]int32{{2}, {1}}, [][]int32{moving.AddingReplicas, moving.RemovingReplicas})
	equal(t, "next producer ID", 2000, m.NextProducerID)
	equal(t, "broker default", "-1", m.Configs[Resource{4, ""}]["log.retention.ms"])
	equal(t, "topics, brokers, voters, ACLs, quotas and users", []int{5, 2, 1, 1, 1, 1},
		[]int{len(m.Topics), len(m.Brokers), len(m.Voters), len(m.ACLs), len(m.Quotas), len(m.Credentials)})
}
