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
			Doc: "The JWKS URL where the identity provider publishes its signing keys: https://, file:///, or http:// on " +
				"loopback only. The keys are fetched at startup, periodically, and when a token has an unknown key. " +
				"Credentials in the URL, as in https://name:password@host/keys, are sent to the provider; the password is " +
				"never displayed.",
		},
		{Name: "sasl.oauthbearer.jwks.endpoint.refresh.ms", Type: Long, Default: "3600000", Doc: "The interval between JWKS refreshes."},
		{Name: "sasl.oauthbearer.jwks.endpoint.retry.backoff.ms", Type: Long, Default: "100", Doc: "The initial backoff after a failed JWKS fetch. It doubles with each failure."},
		{Name: "sasl.oauthbearer.jwks.endpoint.retry.backoff.max.ms", Type: Long, Default: "10000", Doc: "The maximum backoff after a failed JWKS fetch."},
		{Name: "sasl.oauthbearer.expected.issuer", Type: String, Unset: true, Doc: "The issuer (iss) that tokens must have."},
		{Name: "sasl.oauthbearer.expected.audience", Type: List, Unset: true, Empty: true, Limit: notEmpty(Limit{}), Doc: "The accepted audiences (aud). A token must have at least one of them."},
		{Name: "sasl.oauthbearer.allow.unverified.issuer", Type: Boolean, Default: "false", Doc: "Whether sasl.oauthbearer.expected.issuer may be unset, which accepts tokens from any issuer."},
		{Name: "sasl.oauthbearer.allow.unverified.audience", Type: Boolean, Default: "false", Doc: "Whether sasl.oauthbearer.expected.audience may be unset, which accepts tokens for any audience."},
		{Name: "sasl.oauthbearer.clock.skew.seconds", Type: Int, Default: "30", Doc: "The allowed clock skew between the identity provider and this node."},
		{Name: "sasl.oauthbearer.sub.claim.name", Type: String, Default: "sub", Doc: "The token claim that holds the user name."},
	}
}

// CheckKeysURL refuses a URL that anyone on the way could answer.
func CheckKeysURL(text string) error {
	u, err := url.Parse(text)
	if err != nil {
		return errors.New("is not a URL")
	}
	ip, _ := netip.ParseAddr(u.Hostname())
	switch {
	case u.Scheme == "https" && u.Host != "", u.Scheme == "file" && u.Host == "" && u.Path != "", u.Scheme == "http" && (ip.IsLoopback() || u.Hostname() == "localhost"):
		return nil
	}
	return errors.New("must start with https:// or file:///; http:// is allowed for loopback only")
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
		return &Error{Name: keys, Why: "is missing: listener " + l.Name + " enables " + oauthBearer, Hint: "set it to the JWKS URL of the identity provider"}
	}
	v := c.ForTokens(l.Name, keys)
	if err := CheckKeysURL(v.Text); err != nil {
		return &Error{Name: v.Property.Name, Value: v.Shown(), Why: err.Error()}
	}
	var missing *Error
	for _, claim := range []struct{ name, others string }{{"audience", "for"}, {"issuer", "from"}} {
		expected, anyone := prefix+"expected."+claim.name, prefix+"allow.unverified."+claim.name
		switch {
		case set(expected) || c.ForTokens(l.Name, anyone).Text == "true":
		case missing != nil:
			missing.Hint += "; also set " + expected + ", or " + anyone + "=true"
		default:
			missing = &Error{
				Name: expected, Why: "is missing: listener " + l.Name + " would accept tokens " + claim.others + " any " + claim.name,
				Hint: "set it, or set " + anyone + "=true",
			}
		}
	}
	return missing
}
