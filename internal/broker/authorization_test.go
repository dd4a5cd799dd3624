package broker

import (
	"cmp"
	"fmt"
	"math"
	"net"
	"os"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/chronik-stream/chronik/internal/metadata"
	"github.com/chronik-stream/chronik/internal/security/acl"
)

// testdata/rights.txt has what Kafka 4.4.0 with its StandardAuthorizer answers to each API that we serve, in each version that both have, with and without
// the rights that apis() names. This variable has the addresses of a Kafka, as TestKafkaGivesTheseRights of test/interop/clients sets it: of a listener where users
// log in, and of one where they do not. With it TestRights asks that Kafka, and with -update it writes the file.
const rightsOf = "TEST_RIGHTS_OF"

const rightsFile = "testdata/rights.txt"

// The users that a Kafka must have: these, with a number from 0 to 15 behind the first.
const (
	rightsUser, rightsSuper = "user", "super"
	rightsPassword          = "secret"
)

// rightsWorld is a broker that is asked, ours or Kafka.
type rightsWorld struct {
	t     *testing.T
	dial  func(login bool) *rawConn
	conns map[string]*rawConn
	ids   map[string]metadata.ID // of topics
}

func TestRights(t *testing.T) {
	recorded, err := os.ReadFile(rightsFile)
	if err != nil && !*update {
		t.Fatal(err)
	}
	if at := strings.Fields(os.Getenv(rightsOf)); len(at) == 2 {
		w := newRightsWorld(t, func(login bool) *rawConn {
			address := at[1]
			if login {
				address = at[0]
			}
			conn, err := net.Dial("tcp", address)
			if err != nil {
				t.Fatal(err)
			}
			return &rawConn{t: t, conn: conn, id: "raw"}
		})
		w.transactions()
		told := w.tell(w.served())
		if *update {
			err = os.WriteFile(rightsFile, []byte(told), 0o644)
		}
		if err != nil || !*update && told != string(recorded) {
			t.Errorf("Kafka answers otherwise (%v):\n%s", err, told)
		}
		return
	}
	inBox(t, func(t *testing.T, b *box) {
		w := newRightsWorld(t, func(login bool) *rawConn {
			if login {
				return b.dial()
			}
			return b.dialOutside()
		})
		w.transactions()
		want := blocks(string(recorded))
		for _, r := range apis() {
			if r.needsCollector { // Kafka advertises these only with a plugin; see TestTelemetryNeedsNoPermission
				continue
			}
			versions := map[int16][2]int16{}
			for head := range want {
				var name string
				var v [2]int16
				if _, err := fmt.Sscanf(head, "%s %d-%d", &name, &v[0], &v[1]); err == nil && name == r.name {
					if all, ok := versions[r.key]; ok { // each question has those from its first on
						v = [2]int16{min(all[0], v[0]), max(all[1], v[1])}
					}
					versions[r.key] = v
				}
			}
			if len(versions) == 0 {
				t.Errorf("%s has no line about %s", rightsFile, r.name)
				continue
			}
			for head, got := range blocks(w.tell(versions)) {
				if r.name == "AlterShareGroupOffsets" { // Kafka reveals the id of a topic that the client may not describe
					want[head] = strings.ReplaceAll(want[head], " id [29]", " [29]")
				}
				if got != want[head] {
					t.Errorf("%s\ngot\n%swant\n%s", head, got, want[head])
				}
			}
		}
	}, withRights, func(b *box) { b.ctl.outside = []int32{1} })
}

// blocks splits the file by the lines that are not indented.
func blocks(text string) map[string]string {
	all, head := map[string]string{}, ""
	for line := range strings.Lines(text) {
		if strings.HasPrefix(line, " ") {
			all[head] += line
		} else if head = strings.TrimSpace(line); head != "" && head[0] != '#' {
			all[head] = ""
		}
	}
	return all
}

// newRightsWorld makes the topics and groups that the questions are about.
func newRightsWorld(t *testing.T, dial func(login bool) *rawConn) *rightsWorld {
	w := &rightsWorld{t: t, dial: dial, conns: map[string]*rawConn{}, ids: map[string]metadata.ID{gone: {1}}}
	w.topic(seen)
	w.topic(hidden)
	for _, g := range []string{seen, hidden} {
		w.until("a commit", func(super *rawConn) bool {
			find := kmsg.NewPtrFindCoordinatorRequest()
			find.CoordinatorKey = g
			if do[*kmsg.FindCoordinatorResponse](super, find, 2).ErrorCode != codeNone {
				return false
			}
			commit := kmsg.NewPtrOffsetCommitRequest()
			commit.Group, commit.Generation = g, -1
			w.nameTopics(commit, seen, hidden)
			return do[*kmsg.OffsetCommitResponse](super, commit, 8).Topics[0].Partitions[0].ErrorCode == codeNone
		})
	}
	w.until("a producer id", func(super *rawConn) bool {
		return do[*kmsg.InitProducerIDResponse](super, kmsg.NewPtrInitProducerIDRequest(), 4).ErrorCode == codeNone
	})
	return w
}

// until asks as the super user until something is so.
func (w *rightsWorld) until(what string, is func(super *rawConn) bool) {
	w.t.Helper()
	for deadline := time.Now().Add(time.Minute); !is(w.as(rightsSuper)); time.Sleep(10 * time.Millisecond) {
		if time.Now().After(deadline) {
			w.t.Fatalf("%s takes too long", what)
		}
	}
}

// topic creates a topic if it is not there, and returns its id.
func (w *rightsWorld) topic(name string) metadata.ID {
	w.t.Helper()
	w.until("the topic "+name, func(super *rawConn) bool {
		create := kmsg.NewPtrCreateTopicsRequest()
		create.TimeoutMillis = 10_000
		rt := kmsg.NewCreateTopicsRequestTopic()
		rt.Topic, rt.NumPartitions, rt.ReplicationFactor = name, 1, 1
		create.Topics = append(create.Topics, rt)
		do[*kmsg.CreateTopicsResponse](super, create, 7)
		m := kmsg.NewPtrMetadataRequest()
		m.Topics = []kmsg.MetadataRequestTopic{{Topic: &name}}
		topic := do[*kmsg.MetadataResponse](super, m, 12).Topics[0]
		w.ids[name] = topic.TopicID
		return topic.ErrorCode == codeNone && topic.Partitions[0].Leader >= 0 && topic.Partitions[0].ErrorCode == codeNone
	})
	// A leader creates the log after the metadata has the topic, and not all requests wait for that.
	w.until("the log of "+name, func(super *rawConn) bool {
		list, end := kmsg.NewPtrListOffsetsRequest(), kmsg.NewListOffsetsRequestTopicPartition()
		end.Timestamp = -1
		list.Topics = []kmsg.ListOffsetsRequestTopic{{Topic: name, Partitions: []kmsg.ListOffsetsRequestTopicPartition{end}}}
		return do[*kmsg.ListOffsetsResponse](super, list, 5).Topics[0].Partitions[0].ErrorCode == codeNone
	})
	return w.ids[name]
}

// as returns the connection of a user; "" is nobody in particular.
func (w *rightsWorld) as(user string) *rawConn {
	w.t.Helper()
	c := w.conns[user]
	if c == nil {
		c = w.dial(user != "")
		if user != "" {
			if r := c.plain(user, rightsPassword); r.ErrorCode != codeNone {
				w.t.Fatalf("%s cannot log in: %s", user, orNullText(r.ErrorMessage))
			}
		}
		w.conns[user] = c
	}
	return c
}

// served returns the versions of APIs that both the broker that is asked and we have.
func (w *rightsWorld) served() map[int16][2]int16 {
	req := kmsg.NewPtrApiVersionsRequest()
	req.ClientSoftwareName, req.ClientSoftwareVersion = "test", "1"
	both := map[int16][2]int16{}
	for _, k := range do[*kmsg.ApiVersionsResponse](w.as(rightsSuper), req, 3).ApiKeys {
		for _, r := range apis() {
			if r.key == k.ApiKey {
				both[r.key] = [2]int16{max(r.min, k.MinVersion), min(r.max, k.MaxVersion)}
			}
		}
	}
	return both
}

// holder is somebody with certain rights.
type holder struct {
	what string
	user string // "" without a login
	acls []acl.Binding
}

// holders are all whose answers a question is about.
func (q *question) holders(r *row) []holder {
	all := []holder{{what: "nothing"}}
	rights := r.permissions
	if q.need > 0 {
		rights = rights[:q.need]
	}
	rights = rights[q.skip:]
	named := false
	bind := func(n permission, pattern acl.PatternType, name string, permission acl.Permission) acl.Binding {
		if n.on == acl.Cluster {
			pattern, name = acl.Literal, acl.ClusterName // Kafka takes no other
		} else {
			named = true
		}
		if n.on == acl.Group && name == seen {
			name = cmp.Or(q.group, name)
		}
		return acl.Binding{Resource: n.on, Pattern: pattern, Name: name, Host: acl.Wildcard, Operation: n.op, Permission: permission}
	}
	of := cmp.Or(q.of, seen)
	// with has the rights that leave picks: of each a binding.
	with := func(what string, pick func(i int, n permission) bool, pattern acl.PatternType, name string) holder {
		h := holder{what: what}
		for i, n := range rights {
			if pick(i, n) {
				h.acls = append(h.acls, bind(n, pattern, name, acl.Allow))
			}
		}
		return h
	}
	main := func(_ int, n permission) bool { return !n.instead }
	mains := 0
	for _, n := range rights {
		if !n.instead {
			mains++
		}
	}
	if mains > 0 {
		everything := with("the rights", main, acl.Literal, of)
		all = append(all, everything)
		denied := holder{what: "denied too", acls: slices.Clone(everything.acls)}
		for _, b := range everything.acls {
			b.Permission = acl.Deny
			denied.acls = append(denied.acls, b)
		}
		all = append(all, denied)
		blind := holder{what: "DESCRIBE denied", acls: slices.Clone(everything.acls)}
		for _, b := range everything.acls {
			deny := b
			deny.Operation, deny.Permission = acl.Describe, acl.Deny
			if b.Operation != acl.Describe && !slices.Contains(blind.acls, deny) {
				blind.acls = append(blind.acls, deny)
			}
		}
		if len(blind.acls) > len(everything.acls) {
			all = append(all, blind)
		}
	}
	for i, n := range rights {
		text := n.op.String() + " " + strings.ToLower(n.on.String())
		switch {
		case n.instead:
			all = append(all, with(text+" instead", func(j int, m permission) bool { return i == j || !m.instead && j != i-1 }, acl.Literal, of))
		case mains > 1:
			all = append(all, with("not "+text, func(j int, m permission) bool { return i != j && !m.instead }, acl.Literal, of))
		}
	}
	if named {
		all = append(all, with("by prefix", main, acl.Prefixed, of[:3]), with("by *", main, acl.Literal, acl.Wildcard))
	}
	for i := range all {
		all[i].user = fmt.Sprint(rightsUser, i)
		for j := range all[i].acls {
			all[i].acls[j].Principal = "User:" + all[i].user
		}
	}
	return append(all, holder{what: "super user", user: rightsSuper}, holder{what: "ANONYMOUS"})
}

// tell asks every question about the APIs with versions, as everybody, and returns the answers as the file has them.
func (w *rightsWorld) tell(versions map[int16][2]int16) string {
	var text strings.Builder
	text.WriteString("# What Kafka 4.4.0 answers to who has which rights: see authorization_test.go. Topics and groups are seen, hidden and gone.\n")
	for _, r := range apis() {
		served, ok := versions[r.key]
		if !ok {
			continue
		}
		for _, q := range questions[r.key] {
			first := max(served[0], q.from)
			fmt.Fprintf(&text, "\n%s %d-%d", r.name, first, served[1])
			if q.about != "" {
				text.WriteString(" " + q.about)
			}
			text.WriteString("\n")
			holders := q.holders(&r)
			w.grant(holders)
			from, before := first, ""
			for v := first; v <= served[1]; v++ {
				now := w.answers(&q, holders, v)
				if now != before && before != "" {
					fmt.Fprintf(&text, "  %d-%d\n%s", from, v-1, before)
					from = v
				}
				before = now
			}
			fmt.Fprintf(&text, "  %d-%d\n%s", from, served[1], before)
		}
	}
	return text.String()
}

// answers returns the answers to a question in one version. Who gets the same answer stands on one line.
func (w *rightsWorld) answers(q *question, holders []holder, version int16) string {
	var text strings.Builder
	var who []string
	before := ""
	line := func() {
		if len(who) > 0 {
			fmt.Fprintf(&text, "    %s: %s\n", strings.Join(who, ", "), before)
		}
	}
	for _, h := range holders {
		if q.prepare != nil {
			q.prepare(w)
		}
		now := w.ask(h.user, q.ask(w, version), version)
		if now != before {
			line()
			who = nil
		}
		who, before = append(who, h.what), now
	}
	line()
	return text.String()
}

// ask returns what a user is told, "closed" if the connection is closed.
func (w *rightsWorld) ask(user string, req kmsg.Request, version int16) string {
	w.t.Helper()
	if resp := w.response(user, req, version); resp != nil {
		return summary(reflect.ValueOf(resp).Elem())
	}
	return "closed"
}

// response returns the response that a user gets, nil if the connection is closed.
func (w *rightsWorld) response(user string, req kmsg.Request, version int16) kmsg.Response {
	w.t.Helper()
	c := w.as(user)
	c.next++
	req.SetVersion(version)
	_, err := c.conn.Write(kmsg.NewRequestFormatter(kmsg.FormatterClientID(c.id)).AppendRequest(nil, req, c.next))
	var resp kmsg.Response
	if err == nil {
		resp, err = c.read(req, version, c.next)
	}
	if err != nil {
		c.conn.Close()
		delete(w.conns, user)
		return nil
	}
	return resp
}

// grant gives everybody their rights, and nobody any other, and waits until they are in force.
func (w *rightsWorld) grant(holders []holder) {
	w.t.Helper()
	remove, create := kmsg.NewPtrDeleteACLsRequest(), kmsg.NewPtrCreateACLsRequest()
	for i := range 16 {
		f := kmsg.NewDeleteACLsRequestFilter()
		f.ResourceType, f.ResourcePatternType = kmsg.ACLResourceTypeAny, kmsg.ACLResourcePatternTypeAny
		f.Operation, f.PermissionType, f.Principal = kmsg.ACLOperationAny, kmsg.ACLPermissionTypeAny, kmsg.StringPtr(fmt.Sprint("User:", rightsUser, i))
		remove.Filters = append(remove.Filters, f)
	}
	for _, h := range holders {
		for _, b := range h.acls {
			c := kmsg.NewCreateACLsRequestCreation()
			c.ResourceType, c.ResourcePatternType, c.ResourceName = kmsg.ACLResourceType(b.Resource), kmsg.ACLResourcePatternType(b.Pattern), b.Name
			c.Principal, c.Host, c.Operation, c.PermissionType = b.Principal, b.Host, kmsg.ACLOperation(b.Operation), kmsg.ACLPermissionType(b.Permission)
			create.Creations = append(create.Creations, c)
		}
	}
	for _, r := range do[*kmsg.DeleteACLsResponse](w.as(rightsSuper), remove, 3).Results {
		wantEqual(w.t, "an ACL is deleted", r.ErrorCode, codeNone)
	}
	if len(create.Creations) > 0 {
		for _, r := range do[*kmsg.CreateACLsResponse](w.as(rightsSuper), create, 3).Results {
			wantEqual(w.t, "an ACL is created "+orNullText(r.ErrorMessage), r.ErrorCode, codeNone)
		}
	}
	w.until("a change of ACLs", func(super *rawConn) bool {
		req := kmsg.NewPtrDescribeACLsRequest()
		req.ResourceType, req.ResourcePatternType = kmsg.ACLResourceTypeAny, kmsg.ACLResourcePatternTypeAny
		req.Operation, req.PermissionType = kmsg.ACLOperationAny, kmsg.ACLPermissionTypeAny
		n := 0
		for _, r := range do[*kmsg.DescribeACLsResponse](super, req, 3).Resources {
			for _, a := range r.ACLs {
				if strings.HasPrefix(a.Principal, "User:"+rightsUser) {
					n++
				}
			}
		}
		return n == len(create.Creations)
	})
}

// summary formats what a response tells: codes, names, and whether there is what the client has asked for. Lists are sorted, for Kafka's have no order.
func summary(v reflect.Value) string {
	var all []string
	for i := range v.NumField() {
		f, name := v.Field(i), v.Type().Field(i).Name
		if f.Kind() == reflect.Pointer && f.Type().Elem().Kind() == reflect.String {
			if f.IsNil() {
				continue
			}
			f = f.Elem()
		}
		switch name {
		case "Topic", "Group", "GroupID", "ResourceName", "Name", "User", "Key", "Feature", "TransactionalID":
			if f.Kind() == reflect.String && f.String() != "" {
				all = append(all, f.String())
			}
		case "ErrorCode":
			all = append(all, fmt.Sprint(f.Int()))
		case "ConfigErrorCode":
			if f.Int() != 0 {
				all = append(all, fmt.Sprint("settings ", f.Int()))
			}
		case "TopicID":
			if !f.IsZero() {
				all = append(all, "id")
			}
		case "AuthorizedOperations", "ClusterAuthorizedOperations":
			if f.Int() != math.MinInt32 {
				all = append(all, fmt.Sprintf("may %b", f.Int()))
			}
		case "Offset", "StartOffset", "LowWatermark":
			if f.Int() >= 0 {
				all = append(all, "offset")
			}
		case "RecordBatches":
			if f.Len() > 0 {
				all = append(all, "records")
			}
		case "Configs":
			if f.Len() > 0 {
				all = append(all, "settings")
			}
		case "Topics", "Partitions", "Groups", "Resources", "Results", "Coordinators", "Dirs", "ConfigResources", "Entries", "MatchingACLs",
			"Transactions", "TransactionStates", "Markers":
			if f.Len() == 0 {
				continue
			}
			var list []string
			for j := range f.Len() {
				if f.Index(j).Kind() == reflect.Struct {
					list = append(list, summary(f.Index(j)))
				}
			}
			slices.Sort(list)
			all = append(all, "["+strings.Join(list, ", ")+"]")
		}
	}
	return strings.Join(all, " ")
}
