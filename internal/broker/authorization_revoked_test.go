package broker

import (
	"bytes"
	"fmt"
	"testing"
	"testing/synctest"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/chronik-stream/chronik/internal/metadata"
	"github.com/chronik-stream/chronik/internal/security/acl"
)

// withRights has an authorizer, and users who can log in.
func withRights(b *box) {
	withLogins(b)
	b.rights = &acl.Settings{SuperUsers: []string{"User:" + rightsSuper}}
	b.logins.Server.Passwords = map[string]string{rightsSuper: rightsPassword}
	for i := range 16 {
		b.logins.Server.Passwords[fmt.Sprint(rightsUser, i)] = rightsPassword
	}
}

// topicRight is an ACL that allows a user an operation on a topic.
func topicRight(user string, op acl.Operation, topic string) acl.Binding {
	return acl.Binding{
		Resource: acl.Topic, Pattern: acl.Literal, Name: topic, Principal: "User:" + user, Host: acl.Wildcard, Operation: op, Permission: acl.Allow,
	}
}

// From the answer to a DeleteAcls on nothing passes by the ACL: not on connections that have used it, nor in fetch sessions. A fetch that waits gets no
// records.
func TestRevokedRights(t *testing.T) {
	inBox(t, func(t *testing.T, b *box) {
		w := newRightsWorld(t, func(bool) *rawConn { return b.dial() })
		topic := topicRef{seen, w.ids[seen]}
		super, c := w.as(rightsSuper), w.as("user0")
		rights := []holder{{acls: []acl.Binding{topicRight("user0", acl.Read, seen), topicRight("user0", acl.Write, seen)}}}
		write := func(c *rawConn, version int16) int16 {
			return one(t, produceTo(c, version, produceOf(topic, acksAll, batchOf(t, nil, "x")))).ErrorCode
		}
		for _, version := range []int16{12, 13} {
			w.grant(rights)
			wantEqual(t, "allowed to write", write(c, version), codeNone)
			wantEqual(t, "and again", write(c, version), codeNone)

			// A fetch session at the end of the log, and two fetches that wait: in the session, and without one.
			end := do[*kmsg.ListOffsetsResponse](super, listOf(seen), 6).Topics[0].Partitions[0].Offset
			begin := fetchOf(topic, 0, func(r *kmsg.FetchRequest) { r.SessionEpoch = 0 })
			first := do[*kmsg.FetchResponse](c, begin, version)
			wantEqual(t, "records", len(fetchedParts(first)[0].RecordBatches) > 0, true)
			next := fetchOf(topic, end, func(r *kmsg.FetchRequest) { r.SessionID, r.SessionEpoch, r.MaxWaitMillis = first.SessionID, 1, 10_000 })
			inSession := c.send(next, version)
			other := b.dial()
			other.plain("user0", rightsPassword)
			without := other.send(fetchOf(topic, end, func(r *kmsg.FetchRequest) { r.MaxWaitMillis = 10_000 }), version)
			synctest.Wait()

			w.grant(nil)
			wantEqual(t, "the super user writes", write(super, version), codeNone)
			for what, read := range map[string]func() kmsg.Response{"in the session": inSession, "without one": without} {
				p := one(t, fetchedParts(read().(*kmsg.FetchResponse)))
				wantEqual(t, "a fetch that waited "+what, []any{p.ErrorCode, len(p.RecordBatches)}, []any{codeTopicAuthorizationFailed, 0})
			}
			next.SessionEpoch, next.MaxWaitMillis = 2, 0
			p := one(t, fetchedParts(do[*kmsg.FetchResponse](c, next, version)))
			wantEqual(t, "the session's next fetch", []any{p.ErrorCode, len(p.RecordBatches)}, []any{codeTopicAuthorizationFailed, 0})
			wantEqual(t, "a write", write(c, version), codeTopicAuthorizationFailed)

			w.grant(rights)
			next.SessionEpoch = 3
			p = one(t, fetchedParts(do[*kmsg.FetchResponse](c, next, version)))
			wantEqual(t, "with the right again", []any{p.ErrorCode, len(p.RecordBatches) > 0}, []any{codeNone, true})
		}
	}, withRights)
}

// A consumer that has read all there is learns from its next fetch that it may not read any more, and so does who gets hold of its session.
func TestRevokedRightsOfAQuietTopic(t *testing.T) {
	inBox(t, func(t *testing.T, b *box) {
		w := newRightsWorld(t, func(bool) *rawConn { return b.dial() })
		c, thief := w.as("user0"), w.as("user1")
		rights := []holder{{acls: []acl.Binding{topicRight("user0", acl.Read, seen)}}}
		for _, version := range []int16{12, 13} {
			w.grant(rights)
			end := do[*kmsg.ListOffsetsResponse](c, listOf(seen), 6).Topics[0].Partitions[0].Offset
			first := do[*kmsg.FetchResponse](c, fetchOf(topicRef{seen, w.ids[seen]}, end, func(r *kmsg.FetchRequest) { r.SessionEpoch = 0 }), version)
			next := kmsg.NewPtrFetchRequest()
			next.SessionID, next.SessionEpoch, next.MaxBytes = first.SessionID, 0, 1<<20
			codes := func(c *rawConn) (list []int16) {
				next.SessionEpoch++
				for _, p := range fetchedParts(do[*kmsg.FetchResponse](c, next, version)) {
					list = append(list, p.ErrorCode)
				}
				return list
			}
			wantEqual(t, "nothing new", len(codes(c)), 0)
			w.grant(nil)
			wantEqual(t, "without the right", codes(c), []int16{codeTopicAuthorizationFailed})
			w.grant(rights)
			wantEqual(t, "with the right again", codes(c), []int16{codeNone})
			wantEqual(t, "nothing new again", len(codes(c)), 0)
			wantEqual(t, "stolen", codes(thief), []int16{codeTopicAuthorizationFailed})
		}
	}, withRights)
}

// The replicas know a new topic before the image has it by which requests are decided. Who asks for it by its id meanwhile, and waits, gets no records either.
func TestFetchOfATopicThatIsNew(t *testing.T) {
	inBox(t, func(t *testing.T, b *box) {
		w := newRightsWorld(t, func(bool) *rawConn { return b.dial() })
		super, c := w.as(rightsSuper), w.as("user0")
		before := b.ctl.Image()
		topic := b.topicOf("new", 1)
		now := b.ctl.show(before)
		answer := c.send(fetchOf(topic, 0, func(r *kmsg.FetchRequest) { r.MaxWaitMillis = 10_000 }), 13)
		synctest.Wait()
		b.ctl.show(now)
		wantEqual(t, "written", one(t, produceTo(super, 13, produceOf(topic, acksAll, batchOf(t, nil, "x")))).ErrorCode, codeNone)
		p := one(t, fetchedParts(answer().(*kmsg.FetchResponse)))
		wantEqual(t, "read", []any{p.ErrorCode, len(p.RecordBatches)}, []any{codeTopicAuthorizationFailed, 0})
	}, withRights)
}

// show makes an image the one that the broker sees, and returns the one before.
func (c *boxController) show(img *metadata.Image) (before *metadata.Image) {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.img.Swap(img)
}

// Who may write to all topics does not make a broker remember names that no topic can have.
func TestLongNamesAreNotKept(t *testing.T) {
	a, g := new(acl.Edition), grantCache{}
	for length, kept := range map[int]bool{1: true, maxGrantedName: true, maxGrantedName + 1: false, 30_000: false} {
		name := bytes.Repeat([]byte("x"), length)
		g.has(a, false, name)
		g.add(name)
		if got := g.has(a, false, name); got != kept {
			t.Errorf("a name of %d bytes is kept: %v", length, got)
		}
	}
}

func listOf(topic string) *kmsg.ListOffsetsRequest {
	req := kmsg.NewPtrListOffsetsRequest()
	rt := kmsg.NewListOffsetsRequestTopic()
	rt.Topic = topic
	rp := kmsg.NewListOffsetsRequestTopicPartition()
	rp.Timestamp = latestTimestamp
	rt.Partitions = append(rt.Partitions, rp)
	req.Topics = append(req.Topics, rt)
	return req
}

// Who gets hold of the id of another client's fetch session reads nothing by that client's rights.
func TestFetchSessionOfAnotherUser(t *testing.T) {
	inBox(t, func(t *testing.T, b *box) {
		w := newRightsWorld(t, func(bool) *rawConn { return b.dial() })
		topic := topicRef{seen, w.ids[seen]}
		super, thief := w.as(rightsSuper), w.as("user0")
		wantEqual(t, "written", one(t, produceTo(super, 12, produceOf(topic, acksAll, batchOf(t, nil, "x")))).ErrorCode, codeNone)
		first := do[*kmsg.FetchResponse](super, fetchOf(topic, 0, func(r *kmsg.FetchRequest) { r.SessionEpoch = 0 }), 12)
		next := kmsg.NewPtrFetchRequest()
		next.SessionID, next.SessionEpoch, next.MaxBytes = first.SessionID, 1, 1<<20
		p := one(t, fetchedParts(do[*kmsg.FetchResponse](thief, next, 12)))
		wantEqual(t, "stolen", []any{p.ErrorCode, len(p.RecordBatches)}, []any{codeTopicAuthorizationFailed, 0})
	}, withRights)
}

// Clients that see the same share the answer about all topics, and no others do.
func TestAllTopicsForWhoSeesTheSame(t *testing.T) {
	inBox(t, func(t *testing.T, b *box) {
		w := newRightsWorld(t, func(bool) *rawConn { return b.dial() })
		w.grant([]holder{{acls: []acl.Binding{
			topicRight("user0", acl.Read, seen), topicRight("user1", acl.Describe, seen), topicRight("user2", acl.Read, hidden),
		}}})
		b.settle() // a log that has just been created is reported, which makes another image
		kept := func() int { e, _ := b.broker.metadataCache.Load("PLAINTEXT"); return len(e.([]*cachedMetadata)) }
		for _, step := range []struct {
			user       string
			operations bool
			want       []string
			kept       int
		}{
			{"user0", false, []string{seen}, 1},
			{"user1", false, []string{seen}, 1},
			{"user2", false, []string{hidden}, 2},
			{"user3", false, nil, 3},
			{rightsSuper, false, []string{"__consumer_offsets", hidden, seen}, 4},
			{"user0", true, []string{seen}, 5},
			{"user1", true, []string{seen}, 6}, // it may do less there
			{"user0", false, []string{seen}, 6},
		} {
			req := kmsg.NewPtrMetadataRequest()
			req.IncludeTopicAuthorizedOperations = step.operations
			wantEqual(t, step.user+" sees", names(do[*kmsg.MetadataResponse](w.as(step.user), req, 12)), step.want)
			wantEqual(t, "answers that are kept", kept(), step.kept)
		}
		all, _ := b.broker.metadataCache.Load("PLAINTEXT")
		first := all.([]*cachedMetadata)[5]
		wantEqual(t, "the first is known to be for", len(first.known), 2)
		w.grant(nil)
		wantEqual(t, "without the right", len(names(metadataOf(w.as("user0"), 12))), 0)
	}, withRights)
}

// Who may not read a topic does not learn whether it exists by naming a partition twice.
func TestRepeatedPartitionsTellNothing(t *testing.T) {
	inBox(t, func(t *testing.T, b *box) {
		w := newRightsWorld(t, func(bool) *rawConn { return b.dial() })
		for _, epoch := range []int32{-1, 0} { // without a session, and with one
			answers := func(name string) int {
				req := fetchOf(topicRef{name: name}, 0, func(q *kmsg.FetchRequest) { q.SessionEpoch = epoch })
				req.Topics[0].Partitions = append(req.Topics[0].Partitions, req.Topics[0].Partitions[0])
				return len(fetchFrom(w.as("user0"), 12, req))
			}
			wantEqual(t, "answers about a topic that exists", answers(hidden), answers(gone))
		}
	}, withRights)
}
