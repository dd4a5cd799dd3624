package broker

import (
	"fmt"
	"net"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/chronik-stream/chronik/internal/security/acl"
)

// The host of an ACL is compared with the address that a client comes from.
func TestRightsByHost(t *testing.T) {
	inBox(t, func(t *testing.T, b *box) {
		w := newRightsWorld(t, func(bool) *rawConn { return b.dial() })
		topic := topicRef{seen, w.ids[seen]}
		var clients []*rawConn
		for i, host := range []string{"third", "fourth", "fifth"} { // after the broker and the super user
			conn, err := b.net.Host(host).DialContext(t.Context(), "tcp", "b1:9092")
			b.must(err)
			defer conn.Close()
			wantEqual(t, "the address of the "+host+" host", conn.LocalAddr().(*net.TCPAddr).IP, fmt.Sprint("10.0.0.", 3+i))
			c := &rawConn{t: t, conn: conn, id: "raw"}
			wantEqual(t, "login", c.plain("user0", rightsPassword).ErrorCode, codeNone)
			clients = append(clients, c)
		}
		from := func(host string, p acl.Permission) acl.Binding {
			right := topicRight("user0", acl.All, seen)
			right.Host, right.Permission = host, p
			return right
		}
		const yes, no = codeNone, codeTopicAuthorizationFailed
		for _, tt := range []struct {
			what string
			acls []acl.Binding
			want []int16 // for 10.0.0.3, 10.0.0.4 and 10.0.0.5
		}{
			{"an address is allowed", []acl.Binding{from("10.0.0.4", acl.Allow)}, []int16{no, yes, no}},
			{"a network is allowed", []acl.Binding{from("10.0.0.4/30", acl.Allow)}, []int16{no, yes, yes}},
			{"an address is denied", []acl.Binding{from(acl.Wildcard, acl.Allow), from("10.0.0.4", acl.Deny)}, []int16{yes, no, yes}},
			{"a network is denied", []acl.Binding{from(acl.Wildcard, acl.Allow), from("10.0.0.4/30", acl.Deny)}, []int16{yes, no, no}},
		} {
			w.grant([]holder{{acls: tt.acls}})
			var wrote, read []int16
			for _, c := range clients {
				wrote = append(wrote, one(t, produceTo(c, 12, produceOf(topic, acksAll, batchOf(t, nil, "x")))).ErrorCode)
				read = append(read, one(t, fetchedParts(do[*kmsg.FetchResponse](c, fetchOf(topic, 0), 12))).ErrorCode)
			}
			wantEqual(t, tt.what+": Produce", wrote, tt.want)
			wantEqual(t, tt.what+": Fetch", read, tt.want)
		}
	}, withRights)
}
