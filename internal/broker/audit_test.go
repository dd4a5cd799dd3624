package broker

import (
	"bytes"
	"errors"
	"fmt"
	"log/slog"
	"math"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/chronik-stream/chronik/internal/config"
	"github.com/chronik-stream/chronik/internal/metadata"
	"github.com/chronik-stream/chronik/internal/platform/vfs/vfstest"
	"github.com/chronik-stream/chronik/internal/security/acl"
	"github.com/chronik-stream/chronik/internal/security/audit"
)

// withAudit has the audit log written to a buffer, without times.
func withAudit(out *bytes.Buffer) func(*box) {
	return func(b *box) {
		b.audit = audit.New(slog.New(slog.NewTextHandler(out, &slog.HandlerOptions{ReplaceAttr: func(_ []string, a slog.Attr) slog.Attr {
			if a.Key == slog.TimeKey || a.Key == slog.LevelKey {
				return slog.Attr{}
			}
			return a
		}})))
	}
}

// Every accepted change of users, configurations and topics is a line, with who has made it from where. What was refused or only checked is none.
func TestChangesAreAudited(t *testing.T) {
	var out bytes.Buffer
	inBox(t, func(t *testing.T, b *box) {
		b.user("ada", "b")
		c := b.dial()
		wantEqual(t, "login", c.plain("ada", "b").ErrorCode, codeNone)
		for _, step := range []struct {
			do   func()
			want string // but for user, address and listener; ";" between lines
		}{
			{func() {
				for _, only := range []bool{true, false} {
					req := kmsg.NewPtrCreateTopicsRequest()
					req.TimeoutMillis, req.ValidateOnly = 1000, only
					for _, name := range []string{"t", "bad name", "u"} {
						rt := kmsg.NewCreateTopicsRequestTopic()
						rt.Topic, rt.NumPartitions, rt.ReplicationFactor = name, 3, 1
						req.Topics = append(req.Topics, rt)
					}
					do[*kmsg.CreateTopicsResponse](c, req, 7)
				}
			}, `action="create topic" on=t partitions=3; action="create topic" on=u partitions=3`},
			{func() {
				req := kmsg.NewPtrCreatePartitionsRequest()
				req.TimeoutMillis = 1000
				for name, count := range map[string]int32{"t": 5, "u": 1} {
					rt := kmsg.NewCreatePartitionsRequestTopic()
					rt.Topic, rt.Count = name, count
					req.Topics = append(req.Topics, rt)
				}
				do[*kmsg.CreatePartitionsResponse](c, req, 3)
			}, `action="add partitions" on=t partitions=5`},
			{func() {
				req := kmsg.NewPtrIncrementalAlterConfigsRequest()
				add := func(kind config.Kind, name string, changes ...string) {
					r := kmsg.NewIncrementalAlterConfigsRequestResource()
					r.ResourceType, r.ResourceName = kmsg.ConfigResourceType(kind), name
					for i := 0; i < len(changes); i += 2 {
						e := kmsg.NewIncrementalAlterConfigsRequestResourceConfig()
						e.Name, e.Value = changes[i], &changes[i+1]
						if changes[i+1] == "" {
							e.Op, e.Value = 1, nil
						}
						r.Configs = append(r.Configs, e)
					}
					req.Resources = append(req.Resources, r)
				}
				add(config.KindTopic, "t", "retention.ms", "1000", "cleanup.policy", "")
				add(config.KindTopic, "u", "retention.ms", "soon")
				add(config.KindBroker, "1", "log.retention.ms", "5000")
				do[*kmsg.IncrementalAlterConfigsResponse](c, req, 1)
			}, `action="alter config of topic" on=t property=retention.ms value=1000; action="alter config of topic" on=t property=cleanup.policy value=default; ` +
				`action="alter config of broker" on=1 property=log.retention.ms value=5000`},
			{func() {
				req := kmsg.NewPtrAlterClientQuotasRequest()
				e, name := kmsg.NewAlterClientQuotasRequestEntry(), "bob"
				part := kmsg.NewAlterClientQuotasRequestEntryEntity()
				part.Type, part.Name = "user", &name
				e.Entity = append(e.Entity, part)
				op := kmsg.NewAlterClientQuotasRequestEntryOp()
				op.Key, op.Value = "consumer_byte_rate", 1e6
				e.Ops = append(e.Ops, op)
				req.Entries = append(req.Entries, e)
				do[*kmsg.AlterClientQuotasResponse](c, req, 1)
			}, `action="alter quota" on="user bob" property=consumer_byte_rate value=1e+06`},
			{func() {
				req := kmsg.NewPtrAlterUserSCRAMCredentialsRequest()
				up, del := kmsg.NewAlterUserSCRAMCredentialsRequestUpsertion(), kmsg.NewAlterUserSCRAMCredentialsRequestDeletion()
				up.Name, up.Mechanism, up.Iterations, up.Salt, up.SaltedPassword = "eve", 1, 4096, []byte("a salt"), make([]byte, 32)
				del.Name, del.Mechanism = "nobody", int8(metadata.ScramSHA512)
				req.Upsertions, req.Deletions = append(req.Upsertions, up), append(req.Deletions, del)
				do[*kmsg.AlterUserSCRAMCredentialsResponse](c, req, 0)
			}, `action="set user's password" on=eve mechanism=SCRAM-SHA-256`},
			{func() {
				req := kmsg.NewPtrElectLeadersRequest()
				req.ElectionType, req.TimeoutMillis = 1, 1000
				rt := kmsg.NewElectLeadersRequestTopic()
				rt.Topic, rt.Partitions = "t", []int32{0}
				req.Topics = append(req.Topics, rt)
				do[*kmsg.ElectLeadersResponse](c, req, 2)
				b.settle() // the partition is open
				produceTo(c, 12, produceOf(topicRef{name: "t"}, acksAll, batchOf(t, nil, "x")))
				del := kmsg.NewPtrDeleteRecordsRequest()
				del.TimeoutMillis = 1000
				for _, name := range []string{"t", "u"} {
					dt, dp := kmsg.NewDeleteRecordsRequestTopic(), kmsg.NewDeleteRecordsRequestTopicPartition()
					dt.Topic, dp.Offset = name, -1
					dt.Partitions = append(dt.Partitions, dp)
					del.Topics = append(del.Topics, dt)
				}
				do[*kmsg.DeleteRecordsResponse](c, del, 2)
			}, `action="delete records" on=t`}, // no partition needs an election, and u has no records
			{func() {
				req := kmsg.NewPtrDeleteTopicsRequest()
				req.TimeoutMillis = 1000
				for _, name := range []string{"t", "none"} {
					rt := kmsg.NewDeleteTopicsRequestTopic()
					rt.Topic = &name
					req.Topics = append(req.Topics, rt)
				}
				do[*kmsg.DeleteTopicsResponse](c, req, 6)
			}, `action="delete topic" on=t id=`},
		} {
			out.Reset()
			step.do()
			const by = " user=ada address=10.0.0.2 listener=PLAINTEXT"
			if strings.Count(out.String(), by) != strings.Count(out.String(), "\n") {
				t.Errorf("a line lacks%s: %s", by, &out)
			}
			got := strings.NewReplacer("msg=accepted ", "", by, "", "\n", "; ").Replace(strings.TrimSuffix(out.String(), "\n"))
			if got != step.want && !(strings.HasSuffix(step.want, "id=") && strings.HasPrefix(got, step.want) && len(got) == len(step.want)+32) {
				t.Errorf("got\n%s\nwant\n%s", got, step.want)
			}
		}
	}, withLogins, withAudit(&out))
}

// A refused login is a line with the user as the client names it.
func TestRefusedLoginsAreAudited(t *testing.T) {
	var out bytes.Buffer
	inBox(t, func(t *testing.T, b *box) {
		for range 3 {
			b.dial().plain("ada\nmsg=accepted", "guess")
		}
		want := `msg=refused action="log in" on=PLAIN user="ada\\nmsg=accepted" address=10.0.0.2 listener=PLAINTEXT rule="there is no such user, or the password is wrong"` + "\n"
		wantEqual(t, "the log", out.String(), want)
	}, withLogins, withAudit(&out))
}

// With an authorizer, lines say by which rule something was allowed or refused; also who gives away the right to do it again.
func TestRulesAreAudited(t *testing.T) {
	var out bytes.Buffer
	inBox(t, func(t *testing.T, b *box) {
		b.user("ada", "b")
		b.user("root", "b")
		root, ada := b.dial(), b.dial()
		root.plain("root", "b")
		ada.plain("ada", "b")
		creation := kmsg.NewCreateACLsRequestCreation()
		creation.ResourceType, creation.ResourceName, creation.ResourcePatternType = kmsg.ACLResourceTypeTopic, "t", kmsg.ACLResourcePatternTypePrefixed
		creation.Principal, creation.Host, creation.Operation, creation.PermissionType = "User:ada", "*", kmsg.ACLOperationCreate, kmsg.ACLPermissionTypeAllow
		acls := kmsg.NewPtrCreateACLsRequest()
		acls.Creations = append(acls.Creations, creation)
		do[*kmsg.CreateACLsResponse](root, acls, 3)
		req := kmsg.NewPtrCreateTopicsRequest()
		req.TimeoutMillis = 1000
		for _, name := range []string{"t1", "u"} {
			rt := kmsg.NewCreateTopicsRequestTopic()
			rt.Topic, rt.NumPartitions, rt.ReplicationFactor = name, 1, 1
			req.Topics = append(req.Topics, rt)
		}
		do[*kmsg.CreateTopicsResponse](ada, req, 7)
		const rule = `ALLOW CREATE on PREFIXED TOPIC \"t\" for \"User:ada\" from \"*\"`
		for _, want := range []string{
			`msg=accepted action="create ACL" on="` + rule + `" user=root address=10.0.0.2 listener=PLAINTEXT rule="super user"`,
			`msg=refused action=CREATE on="topic u" user=ada address=10.0.0.2 listener=PLAINTEXT rule="no ACL allows it"`,
			`msg=accepted action="create topic" on=t1 user=ada address=10.0.0.2 listener=PLAINTEXT rule="` + rule + `" partitions=1`,
		} {
			if !strings.Contains(out.String(), want+"\n") {
				t.Errorf("the log lacks %s:\n%s", want, &out)
			}
		}
		wantEqual(t, "refusals counted", b.counter("chronik_authorization_refused_total", "CREATE", "TOPIC"), 1)
	}, withLogins, withAudit(&out), func(b *box) { b.rights = &acl.Settings{SuperUsers: []string{"User:root"}} })
}

// What was asked for without an answer may have been done: it is written too, or a short timeout would hide a change.
func TestUnansweredChangesAreAudited(t *testing.T) {
	var out bytes.Buffer
	inBox(t, func(t *testing.T, b *box) {
		b.ctl.mu.Lock()
		b.ctl.lost = errors.New("no controller")
		b.ctl.mu.Unlock()
		c := b.dial()
		for range 2 {
			req := kmsg.NewPtrCreateTopicsRequest()
			req.TimeoutMillis = 1
			rt := kmsg.NewCreateTopicsRequestTopic()
			rt.Topic, rt.NumPartitions, rt.ReplicationFactor = "t", 1, 1
			req.Topics = append(req.Topics, rt)
			do[*kmsg.CreateTopicsResponse](c, req, 7)
		}
		wantEqual(t, "the log", out.String(), strings.Repeat(`msg="perhaps accepted" action="create topic" on=t user=ANONYMOUS address=10.0.0.2 listener=PLAINTEXT partitions=1`+"\n", 2))
	}, withAudit(&out))
}

// Clients that ask again and again for a topic, which no controller creates, do not fill the log.
func TestTopicsThatAreAskedForAreCounted(t *testing.T) {
	var out bytes.Buffer
	inBox(t, func(t *testing.T, b *box) {
		b.ctl.setLost(errors.New("no controller"))
		req := kmsg.NewPtrMetadataRequest()
		req.AllowAutoTopicCreation = true
		for i := range 1000 {
			name := fmt.Sprint("t", i)
			req.Topics = append(req.Topics, kmsg.MetadataRequestTopic{Topic: &name})
		}
		c := b.dial()
		for range 3 {
			do[*kmsg.MetadataResponse](c, req, 12)
		}
		wantEqual(t, "lines", strings.Count(out.String(), "\n"), 200)
		first, _, _ := strings.Cut(out.String(), "\n")
		wantEqual(t, "the first", first, `msg="perhaps accepted" action="create topic" on=t0 user=ANONYMOUS address=10.0.0.2 listener=PLAINTEXT`)
	}, withAudit(&out))
}

// The removal of a broker is a line also if there is no answer, or if it is refused because an earlier try may have done it.
func TestRemovedBrokersAreAudited(t *testing.T) {
	var out bytes.Buffer
	inBox(t, func(t *testing.T, b *box) {
		b.ctl.addBroker(2)
		b.ctl.fence(2)
		c := b.dial()
		remove := func() (code int16, log string) {
			req := kmsg.NewPtrUnregisterBrokerRequest()
			req.BrokerID = 2
			out.Reset()
			code = do[*kmsg.UnregisterBrokerResponse](c, req, 0).ErrorCode
			return code, strings.Replace(out.String(), ` action="unregister broker" on=2 user=ANONYMOUS address=10.0.0.2 listener=PLAINTEXT`, "", 1)
		}
		step := func(what string, wantCode int16, wantLog string) {
			t.Helper()
			code, log := remove()
			wantEqual(t, what, []any{code, log}, []any{wantCode, wantLog})
		}
		b.ctl.setLost(errors.New("no controller"))
		step("without an answer", codeRequestTimedOut, "msg=\"perhaps accepted\"\n")
		b.ctl.setLost(nil)
		step("removed", codeNone, "msg=accepted\n")
		step("refused", metadata.CodeBrokerIDNotRegistered, "")
		b.ctl.tried = true
		step("refused after a try", metadata.CodeBrokerIDNotRegistered, "msg=\"perhaps accepted\"\n")
	}, withAudit(&out))
}

// What coordinators delete is written when they have, and only that.
func TestDeletedGroupsAreAudited(t *testing.T) {
	var out bytes.Buffer
	inBox(t, func(t *testing.T, b *box) {
		b.topic("x", 2)
		b.topic("y", 1) // without a committed offset
		b.groupTopic()
		c := b.dial()
		b.commitAndFetch(c, 9, "g", "", -1)
		b.commitAndFetch(c, 9, "h", "", -1)
		out.Reset()
		deleteOffsets(c, "g", "x", "y")
		deleteGroups(c, 3, "h", "none")
		const by = "user=ANONYMOUS address=10.0.0.2 listener=PLAINTEXT"
		wantEqual(t, "the log", out.String(), `msg=accepted action="delete offset" on=g `+by+" topic=x partition=0\n"+`msg=accepted action="delete group" on=h `+by+"\n")
	}, withAudit(&out))
}

// The coordinator loses its leadership before it knows whether what it deletes is in the log. What it refuses is no line.
func TestUnfinishedDeletionsOfGroupsAreAudited(t *testing.T) {
	var out bytes.Buffer
	inBox(t, func(t *testing.T, b *box) {
		b.topic("x", 2)
		b.groupTopic()
		c, other := b.dial(), b.dial()
		b.commitAndFetch(c, 9, "g", "", -1)
		b.commitAndFetch(c, 9, "h", "", -1)
		out.Reset()
		b.disk.Inject(vfstest.Rule{Ops: vfstest.OpSync, Delay: time.Second})
		answers := make(chan int16, 2)
		go func() { answers <- deleteGroups(c, 3, "h")[0] }()
		go func() {
			code, _ := deleteOffsets(other, "g", "x")
			answers <- code
		}()
		synctest.Wait()
		for _, p := range b.broker.opts.Groups.Shards().Partitions() {
			b.broker.opts.Groups.Shards().Unload(p, math.MaxInt32)
		}
		wantEqual(t, "the answers", []int16{<-answers, <-answers}, []int16{codeNotCoordinator, codeNotCoordinator})
		wantEqual(t, "refused", deleteGroups(c, 3, "g"), []int16{codeNotCoordinator})
		lines := strings.Split(out.String(), "\n")
		slices.Sort(lines)
		const by = "user=ANONYMOUS address=10.0.0.2 listener=PLAINTEXT"
		wantEqual(t, "the log", lines, []string{"", `msg="perhaps accepted" action="delete group" on=h ` + by, `msg="perhaps accepted" action="delete offset" on=g ` + by + " topic=x partition=0"})
	}, withAudit(&out))
}
