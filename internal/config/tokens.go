package config

import (
	"errors"
	"net/netip"
	"net/url"
	"strings"
)

// oauthBearer is the mechanism with which clients show the token of an identity provider.
const oauthBearer = "OAUTHBEARER"

// tokenProperties declares how the tokens of OAUTHBEARER are checked. They are read by their names, for each listener.
func tokenProperties() []Property {
	return []Property{
		{
			Name: "sasl.oauthbearer.jwks.endpoint.url", Type: String, Unset: true,
			Doc: "Where the identity provider publishes the keys that its tokens are signed with: https://, file:///, or http:// for this machine. They are fetched at the start, regularly, and when a token has an unknown key. A name and a password in it, as in https://name:password@host/keys, are for the provider; the password is not shown.",
		},
		{Name: "sasl.oauthbearer.jwks.endpoint.refresh.ms", Type: Long, Default: "3600000", Doc: "How often the keys of the identity provider are fetched."},
		{Name: "sasl.oauthbearer.jwks.endpoint.retry.backoff.ms", Type: Long, Default: "100", Doc: "The first pause before they are fetched again after a failure. It doubles."},
		{Name: "sasl.oauthbearer.jwks.endpoint.retry.backoff.max.ms", Type: Long, Default: "10000", Doc: "The longest of these pauses."},
		{Name: "sasl.oauthbearer.expected.issuer", Type: String, Unset: true, Doc: "The issuer that tokens must have."},
		{Name: "sasl.oauthbearer.expected.audience", Type: List, Unset: true, Empty: true, Limit: notEmpty(Limit{}), Doc: "The audiences of which tokens must have one."},
		{Name: "sasl.oauthbearer.allow.unverified.issuer", Type: Boolean, Default: "false", Doc: "Whether there may be no expected issuer."},
		{Name: "sasl.oauthbearer.allow.unverified.audience", Type: Boolean, Default: "false", Doc: "Whether there may be no expected audience."},
		{Name: "sasl.oauthbearer.clock.skew.seconds", Type: Int, Default: "30", Doc: "How far the clocks of the identity provider and of the node may differ."},
		{Name: "sasl.oauthbearer.sub.claim.name", Type: String, Default: "sub", Doc: "The claim of a token that names the user."},
	}
}

// CheckKeysURL refuses a URL that anyone on the way could answer.
func CheckKeysURL(text string) error {
	u, err := url.Parse(text)
	if err != nil {
		return errors.New("it is no URL")
	}
	ip, _ := netip.ParseAddr(u.Hostname())
	switch {
	case u.Scheme == "https" && u.Host != "", u.Scheme == "file" && u.Host == "" && u.Path != "", u.Scheme == "http" && (ip.IsLoopback() || u.Hostname() == "localhost"):
		return nil
	}
	return errors.New("it must begin with https://, or with file:/// for a file; http:// is for this machine alone")
}

// ForTokens returns the value of a property for the logins with OAUTHBEARER at a listener.
func (c *Config) ForTokens(listener, property string) Value {
	if v := c.ForListener(listener, strings.ToLower(oauthBearer)+"."+property); v.Property != nil {
		return v
	}
	return c.ForListener(listener, property)
}

// checkTokens refuses a listener at which tokens are checked with no keys, or with too little of what they say.
func (c *Config) checkTokens(l *Listener) *Error {
	const prefix, keys = "sasl.oauthbearer.", "sasl.oauthbearer.jwks.endpoint.url"
	set := func(property string) bool { return c.ForTokens(l.Name, property).Text != "" }
	if !set(keys) {
		return &Error{Name: keys, Why: "is missing: the listener " + l.Name + " has " + oauthBearer, Hint: "set it to where the identity provider publishes its keys"}
	}
	v := c.ForTokens(l.Name, keys)
	if err := CheckKeysURL(v.Text); err != nil {
		return &Error{Name: v.Property.Name, Value: v.Shown(), Why: err.Error()}
	}
	for _, claim := range []struct{ name, others string }{{"audience", "for"}, {"issuer", "of"}} {
		if anyone := prefix + "allow.unverified." + claim.name; !set(prefix+"expected."+claim.name) && c.ForTokens(l.Name, anyone).Text != "true" {
			return &Error{
				Name: prefix + "expected." + claim.name, Why: "is missing: tokens " + claim.others + " others would let their owners in at the listener " + l.Name,
				Hint: "set it, or " + anyone + "=true",
			}
		}
	}
	return nil
}
