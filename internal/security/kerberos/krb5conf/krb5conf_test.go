package krb5conf

import (
	"os"
	"path/filepath"
	"reflect"
	"strings"
	"testing"
	"time"

	"github.com/chronik-stream/chronik/internal/platform/vfs"
	"github.com/chronik-stream/chronik/internal/platform/vfs/vfstest"
)

func load(t *testing.T, paths string, files map[string]string) (*Config, error) {
	t.Chdir(t.TempDir())
	for name, content := range files {
		if err := os.MkdirAll(filepath.Dir(name), 0o700); err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(name, []byte(content), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	return Load(vfs.OS{}, paths)
}

func TestLoad(t *testing.T) {
	c, err := load(t, "main:absent:second", map[string]string{
		"main": `includedir conf.d
[libdefaults]
# default_realm = COMMENT
 dns_canonicalize_hostname = fallback
 OTHER.COM = {
  default_realm = NESTED
 }
 default_realm = "EXAMPLE.COM"
 dns_lookup_kdc = No
include realms
[domain_realm]
 .example.com = EXAMPLE.COM
 AD.example.com = IGNORED
 ad.example.com = AD.COM
`,
		"realms":                 "[realms]\r\nEXAMPLE.COM =\r\n{\r\nkdc = k1\r\nauth_to_local_names = {\r\nkdc = x\r\n}\r\nkdc = k2:750\r\nkdc = [::1]\r\n}\r\n",
		"conf.d/a.conf.bak":      "[libdefaults]\ndefault_realm = BACKUP",
		"conf.d/crypto-policies": "[libdefaults]\npermitted_enctypes = aes256-cts",
		"second":                 "[libdefaults]\ndefault_realm = LATER\nclockskew = 60",
	})
	if err != nil {
		t.Fatal(err)
	}
	for host, want := range map[string]string{"a.b.example.com": "EXAMPLE.COM", "ad.example.com": "AD.COM", "b.ad.example.com": "AD.COM", "example.com": ""} {
		if got := c.RealmOf(host); got != want {
			t.Errorf("the realm of %s is %q, want %q", host, got, want)
		}
	}
	c.domainRealms, c.Malformed = nil, ""
	want := &Config{
		DefaultRealm: "EXAMPLE.COM", ClockSkew: time.Minute, PermittedEnctypes: "aes256-cts",
		KDCs: map[string][]string{"EXAMPLE.COM": {"k1:88", "k2:750", "[::1]:88"}},
	}
	if !reflect.DeepEqual(c, want) {
		t.Errorf("got %+v, want %+v", c, want)
	}
}

func TestSpellings(t *testing.T) {
	for content, want := range map[string]time.Duration{
		"[LibDefaults]\nclockskew = 60":                     time.Minute,
		"[ libdefaults ]\nclockskew = '60'":                 time.Minute,
		"\ufeff#\r\n[libdefaults]\r\nclockskew = 0x3c":      time.Minute,
		"[libdefaults]\nblank =\nclockskew = 60":            time.Minute,
		"[libdefaults]\nR = { a = b }\nclockskew = 60":      time.Minute,
		"[libdefaults]\nR =\n# note\n{\nclockskew = 600\n}": defaultClockSkew,
		"[libdefaults]\nclockskew =\nclockskew = 600":       defaultClockSkew,
		"[libdefaults]\nclockskew = '600":                   defaultClockSkew,
		"[libdefaults]\n'clockskew' = 600":                  defaultClockSkew,
		"[libdefaults]\nclockskew = 060":                    time.Minute,
		"[libdefaults]\n\u00a0clockskew = 600":              defaultClockSkew,
		"[libdefaults]\nclockskew =\u00a0600":               defaultClockSkew,
		"[libdefaults]\nR =\n{ }\nclockskew = 60":           time.Minute,
		"[libdefaults] # [old]\nclockskew = 600":            defaultClockSkew,
		"[libdefaults]\nclockskew = 0x+258":                 defaultClockSkew,
		"[libdefaults]\nclockskew = 0x000000258":            defaultClockSkew,
		"[libdefaults]\nclockskew = ++60":                   time.Minute,
		"[libdefaults]\nclockskew = 10m":                    defaultClockSkew,
		"[libdefaults]\nclockskew = 600 # comment":          defaultClockSkew,
	} {
		if c, err := load(t, "main", map[string]string{"main": content}); err != nil || c.ClockSkew != want {
			t.Errorf("%q: got %+v, %v, want %s", content, c, err, want)
		}
	}
	c, err := load(t, "main", map[string]string{"main": "[libdefaults]\ndns_fallback = no\n[realms]\nR = {\nkdc = a b:1,c # primary\n}"})
	if err != nil || c.DNSLookupKDC || !reflect.DeepEqual(c.KDCs["R"], []string{"a:88", "b:1", "c:88"}) {
		t.Errorf("got %+v, %v", c, err)
	}
}

func TestMistakesThatJavaRejects(t *testing.T) {
	for content, want := range map[string]string{
		"junk\n[realms]\n# für\nR =\n{\nkdc = a\n}\nS = { kdc = b }": "",
		"# f\xfcr\n[libdefaults]":                                    "not UTF-8",
		"include other":                                              "absolute path",
		"[libdefaults] # note":                                       "section heading",
		"[libdefaults]\nclockskew = 600\n{":                          "surplus brace",
		"[libdefaults]\nclockskew = {\n}":                            "in place of a value",
		"[domain_realm]\nb1 =":                                       "without a realm",
		"[libdefaults]\ninclude other":                               "after a section",
		"[]":                                                         "section heading",
		"[libdefaults]\nforwardable":                                 "without =",
		"[realms]\nR = {\n}\n}":                                      "surplus brace",
		"[realms]\nR = {\n} # note":                                  "after a closing brace",
		"[realms]\nR = {":                                            "without a closing brace",
		"[realms]\nR = {\n[libdefaults]":                             "without a closing brace",
	} {
		c, err := load(t, "main", map[string]string{"main": content, "other": ""})
		if err != nil || !strings.Contains(c.Malformed, want) || want == "" && c.Malformed != "" {
			t.Errorf("%q: got %+v, %v, want %q", content, c, err, want)
		}
	}
}

func TestRepeatedInclude(t *testing.T) {
	other := filepath.Join(t.TempDir(), "other")
	c, err := load(t, "main", map[string]string{"main": strings.Repeat("include "+other+"\n", 2), other: ""})
	if err != nil || c.Malformed != other+" has been included twice" {
		t.Errorf("got %+v, %v", c, err)
	}
}

func TestDefaults(t *testing.T) {
	c, err := Load(vfstest.NewMem(), "")
	if err != nil || c.ClockSkew != 5*time.Minute || !c.DNSLookupKDC || c.DefaultRealm != "" {
		t.Errorf("got %+v, %v", c, err)
	}
}

func TestErrors(t *testing.T) {
	for content, want := range map[string]string{
		"include main":                         "includes itself",
		"\ufeff[libdefaults]\nclockskew = 600": "byte order mark",
		"include a=b":                          "a=b",
		"include\tother":                       "use a space",
		"[libdefaults]\npermitted_enctypes =":  "permits no encryption type",
		"[libdefaults]\nclockskew = \uff11":    "use a number of seconds",
		"include absent":                       "absent",
		"[libdefaults]\nclockskew = -1":        "use a number of seconds",
	} {
		if _, err := load(t, "main", map[string]string{"main": content}); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%q: got %v, want %q", content, err, want)
		}
	}
}

func TestNullDeviceIsAnEmptyFile(t *testing.T) {
	if c, err := Load(vfs.OS{}, os.DevNull); err != nil || c.ClockSkew != defaultClockSkew {
		t.Errorf("got %+v, error %v", c, err)
	}
}

func TestFinalNamesApplyOnlyToClients(t *testing.T) {
	const content = "[libdefaults]\ndns_lookup_kdc* = no\ndefault_realm* = R\n[domain_realm]\nh* = R\n[realms]\nR* = {\nkdc* = a\n}"
	c, err := load(t, "main", map[string]string{"main": content})
	if err != nil || c.DNSLookupKDC || !reflect.DeepEqual(c.KDCs["R"], []string{"a:88"}) || c.DefaultRealm != "" || c.RealmOf("h") != "" {
		t.Errorf("got %+v, %v", c, err)
	}
}
