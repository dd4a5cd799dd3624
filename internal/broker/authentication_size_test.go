package broker

import (
	"encoding/binary"
	"fmt"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// Before a login SaslAuthenticate may be as long as sasl.server.max.receive.size, whether that is more or less than other requests may be. A longer one closes
// the connection before it is read.
func TestSizeOfSaslAuthenticate(t *testing.T) {
	inBox(t, func(t *testing.T, b *box) {
		for _, limit := range []int{1 << 10, 2 * unauthenticatedFrame} {
			b.logins.Receive = limit
			req := kmsg.NewPtrSASLAuthenticateRequest()
			req.SetVersion(1)
			req.SASLAuthBytes = []byte("\x00root\x00")
			frame := kmsg.NewRequestFormatter(kmsg.FormatterClientID("raw")).AppendRequest(nil, req, 1)
			password := strings.Repeat("x", limit-(len(frame)-4))
			b.logins.Server.Passwords["root"] = password
			req.SASLAuthBytes = append(req.SASLAuthBytes, password...)

			c := b.dial()
			c.handshake("PLAIN", 1)
			wantEqual(t, fmt.Sprint("a request of ", limit, " bytes"), do[*kmsg.SASLAuthenticateResponse](c, req, 1).ErrorCode, codeNone)

			c = b.dial()
			c.handshake("PLAIN", 1)
			binary.BigEndian.PutUint32(frame, uint32(limit+1))
			_, err := c.conn.Write(frame)
			b.must(err)
			wantEqual(t, fmt.Sprint("the beginning of one of ", limit+1, " closes the connection"), c.closed(), true)
		}
	}, withLogins)
}
