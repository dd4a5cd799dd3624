package controller

import (
	"bytes"
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"

	clusterv1 "github.com/chronik-stream/chronik/proto/cluster/v1"
	metadatav1 "github.com/chronik-stream/chronik/proto/metadata/v1"

	"github.com/chronik-stream/chronik/internal/metadata"
)

var rewrite = flag.Bool("rewrite", false, "write what the decisions are now into testdata")

// TestScripts runs the scripts in testdata. A block is one entry: lines with commands, a line of
// dashes, and the result, which is the records and then one answer for each command, each beginning
// with "->". The words of a command are key=value; ids are short words. After each block the records
// are applied, as in a replay.
//
//	go test ./internal/controller -run Scripts -rewrite
func TestScripts(t *testing.T) {
	files, _ := filepath.Glob("testdata/*.txt")
	if len(files) == 0 {
		t.Fatal("no scripts in testdata")
	}
	for _, file := range files {
		t.Run(strings.TrimSuffix(filepath.Base(file), ".txt"), func(t *testing.T) {
			text, err := os.ReadFile(file)
			if err != nil {
				t.Fatal(err)
			}
			got := newScript(t).run(string(text))
			if *rewrite {
				if err := os.WriteFile(file, []byte(got), 0o644); err != nil {
					t.Fatal(err)
				}
				return
			}
			if got != string(text) {
				t.Errorf("%s: decisions differ; if they should, run with -rewrite and read the diff:\n%s", file, firstDifference(string(text), got))
			}
		})
	}
}

func firstDifference(want, got string) string {
	w, g := strings.Split(want, "\n"), strings.Split(got, "\n")
	for i := range g {
		if i >= len(w) || w[i] != g[i] {
			return fmt.Sprintf("line %d\nwant: %s\n got: %s", i+1, strings.Join(w[min(i, len(w)):min(i+3, len(w))], "\n      "),
				strings.Join(g[i:min(i+3, len(g))], "\n      "))
		}
	}
	return "the script is longer"
}

// script is the state of one script.
type script struct {
	t     *testing.T
	img   *metadata.Image
	env   Env
	draws int
	start int

	mutations Mutations // of a client with a quota, if its rate is not 0
}

func newScript(t *testing.T) *script {
	s := &script{t: t, img: metadata.Empty()}
	s.env = Env{
		Partitions: 2,
		NewID: func() metadata.ID {
			s.draws++
			return word(fmt.Sprintf("T%d", s.draws))
		},
		Intn: func(n int) int { return s.start % n },
	}
	return s
}

func (s *script) run(text string) string {
	var out strings.Builder
	lines := strings.Split(text, "\n")
	for i := 0; i < len(lines); {
		if lines[i] == "" || strings.HasPrefix(lines[i], "#") {
			out.WriteString(lines[i] + "\n")
			i++
			continue
		}
		var commands []string
		for ; i < len(lines) && lines[i] != "----" && lines[i] != ""; i++ {
			commands = append(commands, lines[i])
		}
		for ; i < len(lines) && lines[i] != ""; i++ { // the old result
			continue
		}
		out.WriteString(strings.Join(commands, "\n") + "\n----\n" + s.block(commands))
	}
	return strings.TrimRight(out.String(), "\n") + "\n"
}

// block decides commands into one entry and applies it.
func (s *script) block(commands []string) string {
	var out strings.Builder
	var all []*metadatav1.Record
	draft := metadata.NewDraft(s.img)
	for _, line := range commands {
		w := newWords(line)
		switch w.verb {
		case "state":
			out.WriteString(describe(s.img))
			continue
		case "set":
			s.set(w)
			continue
		case "misplaced":
			for _, t := range Misplaced(draft.Image(), int(w.int("percent", 10))) {
				fmt.Fprintf(&out, "%s %v\n", t.GetName(), t.GetPartitions())
			}
			continue
		case "put":
			recs := s.put(draft.Image(), w)
			draft.Apply(recs)
			all = append(all, recs...)
			if w.has("show") {
				for _, r := range recs {
					out.WriteString(recordText(r) + "\n")
				}
			}
			continue
		}
		recs, answer := s.decide(draft.Image(), w)
		draft.Apply(recs)
		all = append(all, recs...)
		for _, r := range recs {
			out.WriteString(recordText(r) + "\n")
		}
		out.WriteString(answerText(answer) + "\n")
	}
	if len(all) == 0 {
		return out.String()
	}
	data, err := metadata.Encode(&metadatav1.Envelope{Term: 1, Records: all})
	if err != nil {
		s.t.Fatalf("%v: encode: %v", commands, err)
	}
	e, err := metadata.Decode(data)
	if err != nil {
		s.t.Fatalf("%v: decode: %v", commands, err)
	}
	s.img, _ = s.img.ApplyEntry(s.img.Index()+10, e)
	if testing.Short() {
		return out.String()
	}
	var snapshot bytes.Buffer
	if err := metadata.WriteSnapshot(&snapshot, s.img); err != nil {
		s.t.Fatal(err)
	}
	if restored, err := metadata.ReadSnapshot(&snapshot); err != nil || restored.Digest() != s.img.Digest() {
		s.t.Fatalf("%v: a snapshot does not bring the image back: %v", commands, err)
	}
	return out.String()
}

// decide decides a command, with the tokens that earlier commands have left in the quota.
func (s *script) decide(img *metadata.Image, w words) ([]*metadatav1.Record, *clusterv1.Answer) {
	env := s.env
	if m := s.mutations; m.Rate > 0 {
		env.Mutations = &m
		defer func() { s.mutations.Left -= float64(m.Done) }()
	}
	if level := w.int("level", 0); level > 0 && w.verb == "form" { // by a release whose newest level that is
		env.Features = []metadata.FeatureRange{{Name: metadata.MetadataVersion, Min: metadata.LevelBase, Max: level}}
	}
	return Decide(img, s.command(img, w), env)
}

// put makes a topic with one partition in a state that no command can produce yet. With formed, it forms the cluster as an older version does;
// with level, the cluster gets a level that users cannot give it yet.
func (s *script) put(img *metadata.Image, w words) []*metadatav1.Record {
	if level := w.int("level", 0); level > 0 {
		d := newDecision(img, s.env)
		d.setLevel(metadata.MetadataVersion, level)
		return d.records
	}
	if id := w.get("formed", ""); id != "" { // by a version that knew no levels
		return []*metadatav1.Record{{Kind: &metadatav1.Record_ClusterFormed{ClusterFormed: &metadatav1.ClusterFormed{ClusterId: id, Generation: 1}}}}
	}
	p := &metadata.Partition{Leader: w.int("leader", -1), LeaderEpoch: 5, PartitionEpoch: 7}
	numbers := func(key string) (list []int32) {
		for _, f := range w.list(key) {
			n, _ := strconv.Atoi(f)
			list = append(list, int32(n))
		}
		return list
	}
	p.Replicas, p.ISR, p.LastKnownELR = numbers("replicas"), numbers("isr"), numbers("last-known")
	p.ELR, p.Adding, p.Removing, p.Durable = numbers("elr"), numbers("adding"), numbers("removing"), w.has("durable")
	p.Directories = make([]metadata.ID, len(p.Replicas))
	for i, d := range w.list("dirs") {
		p.Directories[i] = word(d)
	}
	id := s.env.NewID()
	recs := []*metadatav1.Record{metadata.TopicRecord(id, w.get("1", "")), metadata.PartitionRecord(id, p)}
	configs := map[string]string{}
	for word, name := range map[string]string{"unclean": "unclean.leader.election.enable", "min": "min.insync.replicas"} {
		if v := w.get(word, ""); v != "" {
			configs[name] = v
		}
	}
	if r := metadata.ConfigRecord(w.get("1", ""), configs); r != nil {
		recs = append(recs, r)
	}
	return recs
}

// set changes the environment: start=2 (the random draw), entry=bytes, partitions=n, resources=n, acls=n (limits), rate=n tokens=n strict (a
// client's quota of changes of partitions), unclean min=n rf=n (what the node was started with), ask T1=broker:epoch:offset,... (the log
// ends of partition 0; those with :kept have surely kept their logs), late (replicas that have not reported are waited for no longer), absent=1,2 (brokers that are not heard).
func (s *script) set(w words) {
	s.start = int(w.int("start", int32(s.start)))
	s.env.Limits.EntryBytes = int(w.int("entry", int32(s.env.Limits.EntryBytes)))
	s.env.Limits.Partitions = int(w.int("partitions", int32(s.env.Limits.Partitions)))
	s.env.Limits.Resources = int(w.int("resources", int32(s.env.Limits.Resources)))
	s.env.Limits.ACLs = int(w.int("acls", int32(s.env.Limits.ACLs)))
	s.env.UncleanElection = w.has("unclean")
	s.env.Absent = map[int32]bool{}
	for _, b := range w.list("absent") {
		n, _ := strconv.Atoi(b)
		s.env.Absent[int32(n)] = true
	}
	s.env.MinInsyncReplicas = w.int("min", s.env.MinInsyncReplicas)
	s.env.ReplicationFactor = w.int("rf", s.env.ReplicationFactor)
	if w.has("ask") {
		s.env.LogEnds = s.logEnds(w)
	}
	if rate := w.int("rate", 0); rate > 0 {
		s.mutations = Mutations{Left: float64(w.int("tokens", 0)), Rate: float64(rate), Strict: w.has("strict")}
	}
}

func (s *script) logEnds(w words) func(Inquiry) (map[int32]LogEnd, bool) {
	return func(q Inquiry) (map[int32]LogEnd, bool) {
		reports := w.list(idText(q.Topic[:]))
		ends := map[int32]LogEnd{}
		for _, r := range reports {
			var broker int32
			var end LogEnd
			if _, err := fmt.Sscanf(r, "%d:%d:%d", &broker, &end.Epoch, &end.Offset); err != nil {
				panic(err)
			}
			end.Kept = strings.HasSuffix(r, ":kept")
			ends[broker] = end
		}
		silent := func(b int32) bool { _, ok := ends[b]; return !ok }
		return ends, q.Enough(ends) || q.Patient && w.has("late") || q.Down == 0 && !slices.ContainsFunc(q.Replicas, silent)
	}
}

func (s *script) command(img *metadata.Image, w words) *clusterv1.Command {
	c := &clusterv1.Command{}
	if id := w.get("req", ""); id != "" {
		f := strings.Split(id, "/")
		node, _ := strconv.Atoi(f[0])
		seq, _ := strconv.ParseUint(f[2], 10, 64)
		c.RequestId = &clusterv1.RequestId{Node: int32(node), Incarnation: wordBytes(f[1]), Sequence: seq}
	}
	broker := func() (int32, int64) {
		id := w.int("1", 0)
		epoch := int64(-1)
		if b := img.Broker(id); b != nil {
			epoch = b.Epoch
		}
		return id, int64(w.int("epoch", int32(epoch)))
	}
	switch w.verb {
	case "form":
		f := &clusterv1.FormCluster{ClusterId: w.get("1", ""), Generation: 1}
		for _, d := range w.list("founders") {
			f.Founders = append(f.Founders, &clusterv1.Founder{NodeId: int32(len(f.Founders) + 1), DirectoryId: wordBytes(d)})
		}
		c.Kind = &clusterv1.Command_FormCluster{FormCluster: f}
	case "activate":
		c.Kind = &clusterv1.Command_ActivateController{ActivateController: &clusterv1.ActivateController{Node: w.int("1", 0), Term: uint64(w.int("term", 1))}}
	case "repair":
		c.Kind = &clusterv1.Command_RepairPartitions{RepairPartitions: &clusterv1.RepairPartitions{}}
	case "register":
		c.Kind = &clusterv1.Command_RegisterBroker{RegisterBroker: &clusterv1.RegisterBroker{Request: registration(w), SessionAlive: w.has("alive")}}
	case "unregister":
		c.Kind = &clusterv1.Command_UnregisterBroker{UnregisterBroker: &clusterv1.UnregisterBroker{BrokerId: w.int("1", 0), ValidateOnly: w.has("validate"), Decommissioned: w.has("decommissioned")}}
	case "join":
		r := &clusterv1.JoinRequest{NodeId: w.int("1", 0), DirectoryId: wordBytes(w.get("dir", "")), ReplaceDisk: w.has("replace"), Roles: roles(w)}
		if !w.has("old") {
			r.Features = metadata.AnnouncedFeatures()
		}
		c.Kind = &clusterv1.Command_AdmitNode{AdmitNode: &clusterv1.AdmitNode{Request: r, Alive: w.has("alive")}}
	case "fence":
		id, epoch := broker()
		c.Kind = &clusterv1.Command_FenceBroker{FenceBroker: &clusterv1.FenceBroker{BrokerId: id, BrokerEpoch: epoch}}
	case "unfence":
		id, epoch := broker()
		c.Kind = &clusterv1.Command_UnfenceBroker{UnfenceBroker: &clusterv1.UnfenceBroker{BrokerId: id, BrokerEpoch: epoch}}
	case "shutdown":
		id, epoch := broker()
		c.Kind = &clusterv1.Command_ShutdownBroker{ShutdownBroker: &clusterv1.ShutdownBroker{BrokerId: id, BrokerEpoch: epoch}}
	case "ids":
		id, epoch := broker()
		c.Kind = &clusterv1.Command_AllocateProducerIds{AllocateProducerIds: &clusterv1.AllocateProducerIds{BrokerId: id, BrokerEpoch: epoch}}
	case "assign":
		id, epoch := broker()
		c.Kind = &clusterv1.Command_AssignDirectories{AssignDirectories: assignDirectories(w, id, epoch)}
	case "isr":
		id, epoch := broker()
		c.Kind = &clusterv1.Command_AlterPartition{AlterPartition: alterPartition(img, w, id, epoch)}
	case "disk":
		id, epoch := broker()
		c.Kind = &clusterv1.Command_SetStorage{SetStorage: &clusterv1.SetStorage{
			BrokerId: id, BrokerEpoch: epoch, Storage: clusterv1.Storage(clusterv1.Storage_value["STORAGE_"+strings.ToUpper(w.get("is", "unspecified"))]),
		}}
	case "fail":
		id, epoch := broker()
		c.Kind = &clusterv1.Command_FailReplicas{FailReplicas: failReplicas(img, w, id, epoch)}
	case "create":
		c.Kind = &clusterv1.Command_CreateTopics{CreateTopics: createTopics(w)}
	case "delete":
		c.Kind = &clusterv1.Command_DeleteTopics{DeleteTopics: deleteTopics(w)}
	case "partitions":
		c.Kind = &clusterv1.Command_CreatePartitions{CreatePartitions: createPartitions(w)}
	case "alter":
		c.Kind = &clusterv1.Command_AlterConfigs{AlterConfigs: alterConfigs(w)}
	case "quota":
		c.Kind = &clusterv1.Command_AlterClientQuotas{AlterClientQuotas: alterClientQuotas(w)}
	case "user":
		c.Kind = &clusterv1.Command_AlterScramCredentials{AlterScramCredentials: alterScramCredentials(w)}
	case "allow", "deny":
		c.Kind = &clusterv1.Command_CreateAcls{CreateAcls: createACLs(w)}
	case "unacl":
		c.Kind = &clusterv1.Command_DeleteAcls{DeleteAcls: deleteACLs(w)}
	case "features":
		c.Kind = &clusterv1.Command_UpdateFeatures{UpdateFeatures: updateFeatures(w)}
	case "elect":
		c.Kind = &clusterv1.Command_ElectLeaders{ElectLeaders: electLeaders(w)}
	case "raise": // the topic and how many partitions at once
		moves := MoreReplicas(img, w.get("1", ""), int(w.int("n", 1)))
		c.Kind = &clusterv1.Command_AlterPartitionReassignments{AlterPartitionReassignments: moves}
	case "reassign":
		c.Kind = &clusterv1.Command_AlterPartitionReassignments{AlterPartitionReassignments: reassignments(w)}
	case "nodes":
		state := clusterv1.AdminState(clusterv1.AdminState_value["ADMIN_STATE_"+strings.ToUpper(w.get("state", ""))])
		c.Kind = &clusterv1.Command_SetNodeStates{SetNodeStates: &clusterv1.SetNodeStates{NodeIds: []int32{w.int("1", 0)}, State: state}}
	case "rebalance":
		action := clusterv1.SetRebalancing_Action(clusterv1.SetRebalancing_Action_value["ACTION_"+strings.ToUpper(w.get("1", ""))])
		c.Kind = &clusterv1.Command_SetRebalancing{SetRebalancing: &clusterv1.SetRebalancing{Action: action, Unpin: w.list("unpin")}}
	case "unknown":
	default:
		s.t.Fatalf("no command %q", w.verb)
	}
	return c
}

func roles(w words) clusterv1.Roles {
	return clusterv1.Roles(clusterv1.Roles_value["ROLES_"+strings.ToUpper(w.get("roles", "unspecified"))])
}

func registration(w words) *clusterv1.RegisterRequest {
	r := &clusterv1.RegisterRequest{
		NodeId: w.int("1", 0), Incarnation: wordBytes(w.get("inc", "i1")), ClusterId: w.get("cluster", "c1"),
		Generation: uint64(w.int("generation", 1)), PreviousBrokerEpoch: int64(w.int("prev", -1)), BootId: w.get("boot", ""),
		RaftAddress: w.get("raft", "h:5001"), Rack: w.get("rack", ""), Roles: roles(w),
	}
	for _, d := range w.list("dirs") {
		r.Directories = append(r.Directories, wordBytes(d))
	}
	for i, inc := range w.list("interrupted") {
		if i == 0 {
			r.Interrupted = wordBytes(inc)
		} else {
			r.InterruptedBefore = append(r.InterruptedBefore, wordBytes(inc))
		}
	}
	for _, e := range w.list("noted") {
		n, _ := strconv.ParseInt(e, 10, 64)
		r.DirectoryEpochs = append(r.DirectoryEpochs, n)
	}
	if !w.has("old") {
		r.Features = metadata.AnnouncedFeatures()
	}
	r.InitialUsers = alterScramCredentials(w).GetCredentials()
	if host := w.get("host", "h"); host != "none" {
		r.Listeners = []*clusterv1.Listener{{Name: "PLAINTEXT", Host: strings.Trim(host, `"`), Port: w.int("port", 9092)}}
	}
	return r
}

// createTopics reads topics separated by "|".
func createTopics(w words) *clusterv1.CreateTopics {
	c := &clusterv1.CreateTopics{ValidateOnly: w.has("validate")}
	for _, w := range w.split() {
		t := &clusterv1.CreateTopics_Topic{
			Name: w.get("name", ""), NumPartitions: w.int("partitions", -1), ReplicationFactor: w.int("rf", -1),
			Assignments: w.assignments("assign"), Internal: w.has("internal"),
		}
		for _, kv := range w.all("config") {
			k, v, _ := strings.Cut(kv, ":")
			t.Configs = append(t.Configs, &clusterv1.ConfigEntry{Name: k, Value: v})
		}
		c.Topics = append(c.Topics, t)
	}
	return c
}

// alterConfigs reads resources separated by "|": type=2 name=a set=retention.ms:5 append=cleanup.policy:compact del=x.
func alterConfigs(w words) *clusterv1.AlterConfigs {
	c := &clusterv1.AlterConfigs{ValidateOnly: w.has("validate")}
	ops := map[string]clusterv1.ConfigOp{
		"set": clusterv1.ConfigOp_CONFIG_OP_SET, "del": clusterv1.ConfigOp_CONFIG_OP_DELETE, "append": clusterv1.ConfigOp_CONFIG_OP_APPEND,
		"sub": clusterv1.ConfigOp_CONFIG_OP_SUBTRACT, "what": 9,
	}
	for _, w := range w.split() {
		r := &clusterv1.AlterConfigs_Resource{Type: w.int("type", 2), Name: w.get("name", ""), Replace: w.has("replace")}
		for _, f := range w.fields {
			verb, kv, _ := strings.Cut(f, "=")
			if op := ops[verb]; op != 0 {
				k, v, _ := strings.Cut(kv, ":")
				r.Changes = append(r.Changes, &clusterv1.AlterConfigs_Change{Name: k, Op: op, Value: v})
			}
		}
		c.Resources = append(c.Resources, r)
	}
	return c
}

// alterClientQuotas reads entities separated by "|", where an empty name is the default: user=a client= set=producer_byte_rate:5 del=x.
func alterClientQuotas(w words) *clusterv1.AlterClientQuotas {
	c := &clusterv1.AlterClientQuotas{ValidateOnly: w.has("validate")}
	for _, w := range w.split() {
		e := &clusterv1.AlterClientQuotas_Entry{Entity: &clusterv1.QuotaEntity{}}
		for _, f := range w.fields {
			key, value, _ := strings.Cut(f, "=")
			switch key {
			case "user":
				e.Entity.User = &value
			case "client":
				e.Entity.ClientId = &value
			case "ip":
				e.Entity.Ip = &value
			case "set":
				name, number, _ := strings.Cut(value, ":")
				n, err := strconv.ParseFloat(number, 64)
				if err != nil {
					panic(err)
				}
				e.Changes = append(e.Changes, &clusterv1.QuotaValue{Key: name, Value: &n})
			case "del":
				e.Changes = append(e.Changes, &clusterv1.QuotaValue{Key: value})
			}
		}
		c.Entries = append(c.Entries, e)
	}
	return c
}

// alterScramCredentials reads set=alice:1 del=bob:2, a user and the number of a mechanism each. iterations=, salt= (its length) and keys=short are for all.
func alterScramCredentials(w words) *clusterv1.AlterScramCredentials {
	c := &clusterv1.AlterScramCredentials{}
	for _, f := range w.fields {
		verb, what, _ := strings.Cut(f, "=")
		user, number, _ := strings.Cut(what, ":")
		mechanism, _ := strconv.Atoi(number)
		switch verb {
		case "set":
			key := bytes.Repeat([]byte{1}, max(metadata.ScramMechanism(mechanism).KeySize(), 1))
			if w.get("keys", "") == "short" {
				key = key[1:]
			}
			c.Credentials = append(c.Credentials, &clusterv1.AlterScramCredentials_Credential{
				User: user, Mechanism: int32(mechanism), Iterations: w.int("iterations", 4096), Salt: make([]byte, w.int("salt", 16)), StoredKey: key, ServerKey: key,
			})
		case "del":
			c.Removals = append(c.Removals, &clusterv1.AlterScramCredentials_Removal{User: user, Mechanism: int32(mechanism)})
		}
	}
	return c
}

// updateFeatures reads upgrade=metadata.version:30, safe= and unsafe= for downgrades.
func updateFeatures(w words) *clusterv1.UpdateFeatures {
	c := &clusterv1.UpdateFeatures{ValidateOnly: w.has("validate")}
	types := map[string]clusterv1.UpgradeType{"upgrade": 1, "safe": 2, "unsafe": 3, "what": 4}
	for _, f := range w.fields {
		kind, feature, ok := strings.Cut(f, "=")
		if name, level, _ := strings.Cut(feature, ":"); ok {
			n, _ := strconv.Atoi(level)
			c.Updates = append(c.Updates, &clusterv1.UpdateFeatures_Update{Name: name, Level: int32(n), Type: types[kind]})
		}
	}
	return c
}

// electLeaders reads a=0,1 b=0, or all.
func electLeaders(w words) *clusterv1.ElectLeaders {
	c := &clusterv1.ElectLeaders{Unclean: w.has("unclean"), All: w.has("all")}
	for _, f := range w.fields {
		name, partitions, ok := strings.Cut(f, "=")
		if !ok {
			continue
		}
		t := &clusterv1.ElectLeaders_Topic{Name: name}
		for p := range strings.SplitSeq(partitions, ",") {
			n, _ := strconv.Atoi(p)
			t.Partitions = append(t.Partitions, int32(n))
		}
		c.Topics = append(c.Topics, t)
	}
	return c
}

func deleteTopics(w words) *clusterv1.DeleteTopics {
	c := &clusterv1.DeleteTopics{}
	for _, w := range w.split() {
		t := &clusterv1.DeleteTopics_Topic{Name: w.get("name", "")}
		if id := w.get("id", ""); id != "" {
			t.TopicId = wordBytes(id)
		}
		c.Topics = append(c.Topics, t)
	}
	return c
}

func createPartitions(w words) *clusterv1.CreatePartitions {
	c := &clusterv1.CreatePartitions{ValidateOnly: w.has("validate")}
	for _, w := range w.split() {
		c.Topics = append(c.Topics, &clusterv1.CreatePartitions_Topic{
			Name: w.get("name", ""), Count: w.int("count", 0), Assignments: w.assignments("assign"),
		})
	}
	return c
}

// assignDirectories reads topic-id/partition=directory.
func assignDirectories(w words, id int32, epoch int64) *clusterv1.AssignDirectories {
	c := &clusterv1.AssignDirectories{BrokerId: id, BrokerEpoch: epoch}
	for _, f := range w.fields[1:] {
		key, dir, _ := strings.Cut(f, "=")
		topic, part, ok := strings.Cut(key, "/")
		if !ok {
			continue
		}
		n, _ := strconv.Atoi(part)
		c.Assignments = append(c.Assignments, &clusterv1.AssignDirectories_Assignment{TopicId: wordBytes(topic), Partition: int32(n), DirectoryId: wordBytes(dir)})
	}
	return c
}

// failReplicas reads topic-id/partition. The leader epochs are the present ones, unless leader-epoch= says otherwise.
func failReplicas(img *metadata.Image, w words, id int32, epoch int64) *clusterv1.FailReplicas {
	c := &clusterv1.FailReplicas{BrokerId: id, BrokerEpoch: epoch}
	for _, f := range w.fields[1:] {
		topic, part, ok := strings.Cut(f, "/")
		if !ok {
			continue
		}
		n, _ := strconv.Atoi(part)
		r := &clusterv1.FailReplicas_Partition{TopicId: wordBytes(topic), Index: int32(n), Usable: w.has("usable")}
		if p := img.Partition(word(topic), r.Index); p != nil {
			r.LeaderEpoch = w.int("leader-epoch", p.LeaderEpoch)
		}
		c.Partitions = append(c.Partitions, r)
	}
	return c
}

// alterPartition reads topic-id/partition=members. Epochs are the present ones, unless leader-epoch=, version= or member:epoch say otherwise.
func alterPartition(img *metadata.Image, w words, id int32, epoch int64) *clusterv1.AlterPartition {
	c := &clusterv1.AlterPartition{BrokerId: id, BrokerEpoch: epoch}
	for _, f := range w.fields[1:] {
		key, members, _ := strings.Cut(f, "=")
		topic, part, ok := strings.Cut(key, "/")
		if !ok {
			continue
		}
		n, _ := strconv.Atoi(part)
		a := &clusterv1.AlterPartition_Partition{TopicId: wordBytes(topic), Index: int32(n), Durable: w.has("durable")}
		if p := img.Partition(word(topic), a.Index); p != nil {
			a.LeaderEpoch, a.PartitionEpoch = w.int("leader-epoch", p.LeaderEpoch), w.int("version", p.PartitionEpoch)
		}
		for m := range strings.SplitSeq(members, ",") {
			name, at, given := strings.Cut(m, ":")
			n, _ := strconv.Atoi(name)
			member := &clusterv1.AlterPartition_Member{BrokerId: int32(n)}
			if b := img.Broker(member.BrokerId); b != nil {
				member.BrokerEpoch = b.Epoch
			}
			if given {
				member.BrokerEpoch, _ = strconv.ParseInt(at, 10, 64)
			}
			a.Isr = append(a.Isr, member)
		}
		c.Partitions = append(c.Partitions, a)
	}
	return c
}
