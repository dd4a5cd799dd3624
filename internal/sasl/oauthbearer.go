package sasl

import (
	"strings"
)

// OAuthBearer is the mechanism in which the client shows a token of an identity provider (RFC 7628).
const OAuthBearer = "OAUTHBEARER"

// oauthBearer is a login with OAUTHBEARER. A refusal takes two steps: the client is told why, says that it has understood, and only then fails.
type oauthBearer struct {
	s      *Server
	l      *Login
	failed *Refused
}

// invalidToken is what a client is told of a token that is refused.
const invalidToken = `{"status":"invalid_token"}`

func (o *oauthBearer) next(token []byte) ([]byte, string, error) {
	if o.failed != nil {
		return nil, "", o.failed
	}
	malformed := &Refused{Why: "malformed OAUTHBEARER message"}
	header, rest, _ := strings.Cut(string(token), "\x01")
	as, hasUser := strings.CutPrefix(header, "n,a=")
	as, ended := strings.CutSuffix(as, ",")
	as, valid := saslName(as)
	if header != "n,," && !(hasUser && ended && valid) || !strings.HasSuffix(rest, "\x01") {
		return nil, "", malformed
	}
	bearer := ""
	for field := range strings.SplitSeq(rest, "\x01") {
		if value, ok := strings.CutPrefix(field, "auth="); ok {
			if len(value) < 7 || !strings.EqualFold(value[:7], "bearer ") || bearer != "" {
				return nil, "", malformed
			}
			bearer = strings.TrimSpace(value[7:])
		}
	}
	if bearer == "" {
		return nil, "", malformed
	}
	user, ends, err := o.s.Tokens(bearer)
	if err == nil && hasUser && as != user {
		return nil, "", &Refused{User: user, Why: "the authorization id differs from the authenticated user"}
	}
	if err != nil {
		o.failed = &Refused{Why: "token rejected: " + err.Error(), Tell: invalidToken}
		return []byte(invalidToken), "", nil
	}
	o.l.ends = ends
	return []byte{}, user, nil
}
