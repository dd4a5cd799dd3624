package config

import (
	"errors"
	"regexp"
	"strings"
)

// embedded matches what the value of an ordinary property contains when a script has joined lines, or when a secret
// was given in place of a path.
var embedded = regexp.MustCompile(`(ssl|sasl)\.[a-z.]*(password|secret|jaas\.config|keystore\.key|key\.pem)[=:\s]` + // a secret property
	`|(^|[\s,;\[]|\\[nr])(pass|password|saltedpassword|clientSecret)\s*=` + // a secret option
	`|([\s,;]|\\[nr])[a-z]+(\.[a-z0-9_-]+)+\s*=` + // any other property
	`|PRIVATE KEY-----`)

// hasEmbedded skips the slow pattern for values without a separator, which every alternative of the pattern needs.
func hasEmbedded(value string) bool {
	return strings.ContainsAny(value, "=: \t\n\f\r") && embedded.MatchString(value)
}

var errEmbedded = errors.New("the value appears to contain other properties or a secret, and is not shown; " +
	"put each property on a separate line, and give a path where a file is expected")

// CheckNoSecret returns an error if the value of a property that is not secret appears to contain a secret. Such a
// value must be rejected where it is read, because errors, logs and reports quote ordinary values.
func CheckNoSecret(value string) error {
	if hasEmbedded(value) {
		return errEmbedded
	}
	return nil
}

// Redacted returns what an error may quote of a value that should not be secret, such as a path.
func Redacted(value string) string {
	if hasEmbedded(value) {
		return "***"
	}
	return value
}

// ShownName returns what an error may quote of a malformed property name. With a wrong separator, as in
// "ssl.key.password:secret", the value is part of the name.
func ShownName(name string) string {
	if end := strings.IndexAny(name, "=:\"' \t\r\n"); end >= 0 {
		return name[:end] + "..."
	}
	return name
}
