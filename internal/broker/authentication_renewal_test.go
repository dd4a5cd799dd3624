package broker

import (
	"fmt"
	"math"
	"strconv"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/chronik-stream/chronik/internal/sasl"
)

// withTokens has every client log in with a token of alice, which is the number of milliseconds that it has left.
func withTokens(b *box) {
	withLogins(b)
	b.logins.Server.Mechanisms = func() []string { return []string{sasl.OAuthBearer} }
	b.logins.Server.Tokens = func(token string) (string, int64, error) {
		left, err := strconv.ParseInt(token, 10, 64)
		return "alice", b.clock.NowMillis() + left, err
	}
}

func tokenFor(ms int64) []byte { return fmt.Appendf(nil, "n,,\x01auth=Bearer %d\x01\x01", ms) }

// showToken logs in with a token that has some milliseconds left, and returns the lifetime that is told: none after SaslHandshake 0.
func (c *rawConn) showToken(handshake int16, ms int64) int64 {
	c.t.Helper()
	wantEqual(c.t, "the handshake", c.handshake(sasl.OAuthBearer, handshake).ErrorCode, codeNone)
	if handshake == 0 {
		c.writeRaw(tokenFor(ms))
		wantEqual(c.t, "the answer to a bare token", len(c.readRaw()), 0)
		return 0
	}
	resp := c.authenticate(tokenFor(ms))
	wantEqual(c.t, "the login", resp.ErrorCode, codeNone)
	return resp.SessionLifetimeMillis
}

// served reports whether a request is answered.
func (c *rawConn) served() bool {
	c.t.Helper()
	req := kmsg.NewPtrMetadataRequest()
	c.send(req, 12)
	_, err := c.read(req, 12, c.next)
	return err == nil
}

// wantEnd checks that a login which has just been made ends after a time, and no sooner.
func (c *rawConn) wantEnd(what string, after time.Duration) {
	c.t.Helper()
	time.Sleep(after - time.Millisecond)
	if !c.served() {
		c.t.Errorf("%s: the login ends before %s", what, after)
		return
	}
	time.Sleep(time.Millisecond)
	wantEqual(c.t, what+": served after the end", c.served(), false)
}

// A login ends by connections.max.reauth.ms or with its token, whichever is sooner.
func TestLoginsEndWithWhatIsSooner(t *testing.T) {
	inBox(t, func(t *testing.T, b *box) {
		for _, tt := range []struct {
			renewal     time.Duration
			token, want int64
		}{
			{2 * time.Second, 5000, 2000},
			{5 * time.Second, 2000, 2000},
			{0, 2000, 2000},
			{math.MaxInt64, 2000, 2000},
			{2 * time.Second, untilYear9999, 2000},
		} {
			what := fmt.Sprint("renewal after ", tt.renewal, " and a token for ", tt.token, " ms")
			b.logins.Renewal = func(string) time.Duration { return tt.renewal }
			c := b.dial()
			wantEqual(t, what, c.showToken(1, tt.token), tt.want)
			c.wantEnd(what, time.Duration(tt.want)*time.Millisecond)
		}
	}, withTokens)
}

// untilYear9999 is what a token with exp=253402300799 has left in a box, in ms.
const untilYear9999 = 253_402_300_799_000 - 1_700_000_000_000

// A login whose end is further away than a Duration can say goes on, and clients, which count nanoseconds too, can reckon with what they are told.
func TestLoginsThatEndVeryLate(t *testing.T) {
	inBox(t, func(t *testing.T, b *box) {
		const year = 365 * 24 * 3600 * 1000
		time.Sleep(time.Second) // the age of the broker is added
		for _, renewal := range []time.Duration{0, math.MaxInt64} {
			for _, token := range []int64{300 * year, untilYear9999, 1 << 52} {
				b.logins.Renewal = func(string) time.Duration { return renewal }
				c := b.dial()
				told := c.showToken(1, token)
				time.Sleep(time.Minute)
				if served := c.served(); !served || told < 50*year || told > 200*year {
					t.Errorf("renewal after %s and a token for %d ms: a lifetime of %d ms, served %v", renewal, token, told, served)
				}
			}
		}
		b.logins.Server.Mechanisms = func() []string { return sasl.Mechanisms }
		c := b.dial()
		if told := c.plain("root", "way in").SessionLifetimeMillis; !c.served() || told < 50*year || told > 200*year {
			t.Errorf("with a password the login has ended, or its lifetime is %d ms", told)
		}
	}, withTokens)
}

// After the end a renewal is served however late it comes, and nothing else: also after SaslHandshake 0, and if the token had ended at the login.
func TestLateRenewalsWithTokens(t *testing.T) {
	inBox(t, func(t *testing.T, b *box) {
		for _, first := range []int16{0, 1} {
			for _, left := range []int64{2000, -1000} {
				for _, second := range []int16{0, 1} {
					what := fmt.Sprint("SaslHandshake ", first, " with a token for ", left, " ms, then SaslHandshake ", second)
					renews, idle := b.dial(), b.dial()
					renews.showToken(first, left)
					idle.showToken(first, left)
					time.Sleep(time.Minute)
					wantEqual(t, what+": served without a renewal", idle.served(), false)
					renews.showToken(second, 3000)
					renews.wantEnd(what, 3*time.Second)
				}
			}
		}
	}, withTokens)
}

// A renewal does not overtake a fetch that waits, and the fetch gets records that come after the end of the old login.
func TestRenewalsAreAnsweredInOrder(t *testing.T) {
	inBox(t, func(t *testing.T, b *box) {
		topic := b.topicOf("t", 1)
		c, producer := b.dial(), b.dial()
		c.showToken(1, 2000)
		producer.showToken(1, 60_000)
		fetched := c.send(fetchOf(topic, 0, func(r *kmsg.FetchRequest) { r.MaxWaitMillis = 10_000 }), 12)
		synctest.Wait()
		handshake, token := kmsg.NewPtrSASLHandshakeRequest(), kmsg.NewPtrSASLAuthenticateRequest()
		handshake.Mechanism, token.SASLAuthBytes = sasl.OAuthBearer, tokenFor(60_000)
		shaken, renewed, described := c.send(handshake, 1), c.send(token, 2), c.send(kmsg.NewPtrMetadataRequest(), 12)
		time.Sleep(3 * time.Second)
		produceTo(producer, 11, produceOf(topic, acksAll, batchOf(t, nil, "x")))

		// Each fails if the next response has another correlation id.
		wantEqual(t, "records", len(one(t, fetchedParts(fetched().(*kmsg.FetchResponse))).RecordBatches) > 0, true)
		wantEqual(t, "the handshake", shaken().(*kmsg.SASLHandshakeResponse).ErrorCode, codeNone)
		wantEqual(t, "the lifetime", renewed().(*kmsg.SASLAuthenticateResponse).SessionLifetimeMillis, 60_000)
		described()
	}, withTokens)
}
