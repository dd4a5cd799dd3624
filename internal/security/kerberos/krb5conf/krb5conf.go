// Package krb5conf reads the few settings of krb5.conf that Chronik uses, and ignores the others.
//
// The parser of the Kerberos library cannot replace it. That parser does not follow include directives, and fails on
// nested blocks and on values such as "dns_canonicalize_hostname = fallback".
//
// The package has no state.
package krb5conf

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"net"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/chronik-stream/chronik/internal/platform/vfs"
)

// Variable is the environment variable that names the configuration files.
const Variable = "KRB5_CONFIG"

const (
	defaultPath      = "/etc/krb5.conf"
	defaultClockSkew = 5 * time.Minute
	kdcPort          = "88"
)

// Config is a Kerberos configuration.
type Config struct {
	DefaultRealm      string
	ClockSkew         time.Duration
	PermittedEnctypes string              // as written; empty if unset
	DNSLookupKDC      bool                // whether DNS locates the KDCs of a realm that lists none
	KDCs              map[string][]string // host:port, by realm

	domainRealms map[string]string
}

// Load reads a list of files, separated by colons. The first value of a setting wins. Without paths, Load reads
// /etc/krb5.conf if it exists.
func Load(fsys vfs.FS, paths string) (*Config, error) {
	if _, err := fsys.Stat(defaultPath); paths == "" && !errors.Is(err, fs.ErrNotExist) {
		paths = defaultPath
	}
	p := &parser{fs: fsys}
	for _, path := range filepath.SplitList(paths) {
		if err := p.readFile(path, 0); err != nil {
			return nil, err
		}
	}
	return interpret(p.relations)
}

func interpret(relations []relation) (*Config, error) {
	c := &Config{KDCs: map[string][]string{}, domainRealms: map[string]string{}}
	defaults := map[string]string{}
	for _, r := range relations {
		section, name := r.path[0], r.path[1]
		switch {
		case section == "libdefaults" && len(r.path) == 2:
			defaults[name] = cmp.Or(defaults[name], r.value)
		case section == "domain_realm" && len(r.path) == 2:
			domain := strings.ToLower(name)
			c.domainRealms[domain] = cmp.Or(c.domainRealms[domain], r.value)
		case section == "realms" && len(r.path) == 3 && r.path[2] == "kdc":
			c.KDCs[name] = append(c.KDCs[name], withPort(r.value))
		}
	}
	c.DefaultRealm, c.PermittedEnctypes = defaults["default_realm"], defaults["permitted_enctypes"]
	c.DNSLookupKDC = !slices.Contains([]string{"false", "no", "n", "off", "0"}, strings.ToLower(defaults["dns_lookup_kdc"]))
	var err error
	c.ClockSkew, err = parseClockSkew(defaults["clockskew"])
	return c, err
}

func withPort(address string) string {
	if _, _, err := net.SplitHostPort(address); err == nil {
		return address
	}
	return net.JoinHostPort(strings.Trim(address, "[]"), kdcPort)
}

// parseClockSkew accepts a number of seconds, or a duration such as 5m.
func parseClockSkew(text string) (time.Duration, error) {
	if text == "" {
		return defaultClockSkew, nil
	}
	skew, err := time.ParseDuration(text)
	if err != nil {
		skew, err = time.ParseDuration(text + "s")
	}
	if err != nil || skew < 0 {
		return 0, fmt.Errorf("clockskew is %q; use a number of seconds", text)
	}
	return skew, nil
}

// RealmOf returns the realm that [domain_realm] assigns to a host in lower case, or "".
func (c *Config) RealmOf(host string) string {
	for host != "" {
		_, parent, _ := strings.Cut(host, ".")
		if realm := cmp.Or(c.domainRealms[host], c.domainRealms["."+parent]); realm != "" {
			return realm
		}
		host = parent
	}
	return ""
}
