package oauth

import (
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/go-jose/go-jose/v4/json"
)

// Token is what a valid token says.
type Token struct {
	User string
	Ends int64 // wall clock in ms
}

// list is a claim that may have one text or several.
type list []string

// UnmarshalJSON implements json.Unmarshaler.
func (l *list) UnmarshalJSON(b []byte) error {
	var one string
	if json.Unmarshal(b, &one) == nil {
		*l = list{one}
		return nil
	}
	return unmarshal(b, (*[]string)(l))
}

// check returns what the claims say, or why they are not valid at a time.
func (o *Options) check(claims []byte, now int64) (Token, error) {
	var c struct {
		Issuer   string   `json:"iss"`
		Audience list     `json:"aud"`
		Expires  *float64 `json:"exp"`
		Begins   float64  `json:"nbf"`
		Issued   *float64 `json:"iat"`
	}
	var named map[string]json.RawMessage
	for _, into := range []any{&c, &named} {
		if err := unmarshal(claims, into); err != nil {
			return Token{}, fmt.Errorf("invalid claims: %.200s", err)
		}
	}
	t := Token{}
	skew := o.Skew.Milliseconds()
	expected := func(aud string) bool { return slices.Contains(o.Audience, aud) }
	switch err := json.Unmarshal(named[o.SubjectClaim], &t.User); {
	case err != nil || t.User == "":
		return Token{}, fmt.Errorf("claim %s is missing or empty", o.SubjectClaim)
	case c.Expires == nil || c.Issued == nil:
		return Token{}, errors.New("claim iat or exp is missing")
	case o.Issuer != "" && c.Issuer != o.Issuer:
		return Token{}, fmt.Errorf("unexpected issuer %.200q", c.Issuer)
	case len(o.Audience) > 0 && !slices.ContainsFunc(c.Audience, expected):
		return Token{}, fmt.Errorf("unexpected audience %.200q", c.Audience)
	}
	t.Ends = millis(*c.Expires)
	switch {
	case t.Ends <= now-skew:
		return Token{}, errors.New("it has expired")
	case millis(c.Begins) > now+skew:
		return Token{}, errors.New("it is not valid yet")
	}
	return t, nil
}

// millis converts seconds, which may have a fraction.
func millis(seconds float64) int64 {
	const most = float64(1 << 52)
	return int64(max(-most, min(seconds*float64(time.Second/time.Millisecond), most)))
}
