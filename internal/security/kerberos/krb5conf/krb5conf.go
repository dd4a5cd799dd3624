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
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"
	"unicode"

	"github.com/chronik-stream/chronik/internal/platform/vfs"
)

// Variable is the environment variable that names the configuration files.
const Variable = "KRB5_CONFIG"

// DefaultPath is the system's configuration file.
const DefaultPath = "/etc/krb5.conf"

const (
	defaultClockSkew = 5 * time.Minute
	kdcPort          = "88"
)

// Config is a Kerberos configuration.
type Config struct {
	DefaultRealm      string
	ClockSkew         time.Duration
	PermittedEnctypes string              // as written; empty if unset
	DefaultCache      string              // default_ccache_name as written; empty if unset
	DefaultKeytabs    []string            // default_keytab_name, which Java reads as a list
	DNSLookupKDC      bool                // whether DNS locates the KDCs of a realm that lists none
	KDCs              map[string][]string // host:port or a proxy, in the order of preference, by realm

	// Unordered names a setting that has different values in the files of an includedir, if there is one. The first file
	// by name wins, but Java 17 reads the files in the order of the file system.
	Unordered string

	// Malformed names a file and a mistake in it that Load tolerates, and that Java 17 rejects or misreads, if there is one.
	Malformed string

	domainRealms map[string]string
}

// Load reads a list of files, separated by colons. The first value of a setting wins, and one of the files must
// exist. Without paths, Load reads /etc/krb5.conf if it exists. /dev/null stands for an empty file.
func Load(fsys vfs.FS, paths string) (*Config, error) {
	exists := func(path string) bool {
		_, err := fsys.Stat(path)
		return !errors.Is(err, fs.ErrNotExist)
	}
	if paths == "" && exists(DefaultPath) {
		paths = DefaultPath
	}
	files := slices.DeleteFunc(filepath.SplitList(paths), func(path string) bool { return path == os.DevNull })
	if slices.ContainsFunc(files, exists) {
		files = slices.DeleteFunc(files, func(path string) bool { return !exists(path) })
	}
	p := &parser{fs: fsys}
	for _, path := range files {
		if err := p.readFile(path, 0); err != nil {
			return nil, err
		}
	}
	return p.interpret()
}

func (p *parser) interpret() (*Config, error) {
	c := &Config{KDCs: map[string][]string{}, Unordered: p.unordered, Malformed: p.malformed, domainRealms: map[string]string{}}
	defaults := map[string]string{}
	for _, r := range p.relations {
		section, name := r.path[0], r.path[1]
		if section != "domain_realm" && !slices.Contains(acceptorSettings, withoutFinalMark(name)) {
			name = withoutFinalMark(name)
		}
		switch {
		case section == "libdefaults" && len(r.path) == 2:
			if _, isSet := defaults[name]; !isSet {
				defaults[name] = r.value
			}
		case section == "domain_realm" && len(r.path) == 2:
			c.domainRealms[name] = cmp.Or(c.domainRealms[name], r.value) // a name in upper case matches no host
		case section == "realms" && len(r.path) == 3 && withoutFinalMark(r.path[2]) == "kdc":
			c.KDCs[name] = append(c.KDCs[name], addresses(r.value)...)
		}
	}
	c.DefaultRealm, c.PermittedEnctypes = defaults["default_realm"], defaults["permitted_enctypes"]
	if value, isSet := defaults["permitted_enctypes"]; isSet && value == "" {
		return nil, errors.New("permitted_enctypes is empty, which permits no encryption type; list the types, or remove it")
	}
	c.DefaultCache = defaults["default_ccache_name"]
	c.DefaultKeytabs = slices.Collect(strings.FieldsSeq(defaults["default_keytab_name"]))
	lookup := cmp.Or(defaults["dns_lookup_kdc"], defaults["dns_fallback"])
	c.DNSLookupKDC = !slices.Contains([]string{"false", "no", "n", "off", "0"}, strings.ToLower(lookup))
	var err error
	c.ClockSkew, err = parseClockSkew(defaults["clockskew"])
	return c, err
}

// withoutFinalMark removes the asterisk with which MIT Kerberos marks a name as final. Java ignores such a line, so it
// must not apply to the settings that decide which clients a node admits.
func withoutFinalMark(name string) string { return strings.TrimSuffix(name, "*") }

// addresses returns the KDCs on a line. Java accepts several, and MIT Kerberos ignores a comment after the first.
func addresses(value string) (list []string) {
	value, _, _ = strings.Cut(value, "#")
	for address := range strings.FieldsSeq(strings.ReplaceAll(value, ",", " ")) {
		list = append(list, withPort(address))
	}
	return list
}

// IsProxy reports whether an entry of Config.KDCs is the URL of a KDC proxy (MS-KKDCP).
func IsProxy(address string) bool { return strings.HasPrefix(address, "https://") }

func withPort(address string) string {
	if _, _, err := net.SplitHostPort(address); err == nil || IsProxy(address) {
		return address
	}
	return net.JoinHostPort(strings.Trim(address, "[]"), kdcPort)
}

// parseClockSkew parses a number of seconds. Java uses the default for any other text, such as 10m, so a node that
// understood it would accept clients that Kafka rejects.
func parseClockSkew(text string) (time.Duration, error) {
	digits, base := strings.TrimPrefix(text, "+"), 10
	if regexp.MustCompile(`^0x[[:xdigit:]]{0,8}$`).MatchString(text) {
		digits, base = "0"+text[2:], 16
	}
	hasOtherDigits := strings.ContainsFunc(text, func(r rune) bool { return r > unicode.MaxASCII && unicode.IsDigit(r) })
	seconds, err := strconv.ParseInt(digits, base, 32)
	switch {
	case hasOtherDigits || err == nil && seconds < 0:
		return 0, fmt.Errorf("clockskew is %q; use a number of seconds, with only the digits 0 to 9", text)
	case err != nil:
		return defaultClockSkew, nil
	}
	return time.Duration(seconds) * time.Second, nil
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
