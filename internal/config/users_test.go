package config

import (
	"fmt"
	"strings"
	"testing"
)

func TestParseInitialUsers(t *testing.T) {
	for text, want := range map[string]string{
		"": "[]",
		"SCRAM-SHA-256=[name=admin,password=a=b]":                                                 "[SCRAM-SHA-256 admin a=b 4096]",
		`SCRAM-SHA-512=[name="a,]b",password="x, y",iterations=8192]`:                             "[SCRAM-SHA-512 a,]b x, y 8192]",
		"SCRAM-SHA-256=[name=a,password=b]\nSCRAM-SHA-512=[name=a,password=b]\n":                  "[SCRAM-SHA-256 a b 4096 SCRAM-SHA-512 a b 4096]",
		"SCRAM-SHA-256=[name=a,password=b], SCRAM-SHA-256=[name=c,salt=AAAA,saltedpassword=BB==]": "[SCRAM-SHA-256 a b 4096 SCRAM-SHA-256 c  4096]",
	} {
		users, err := ParseInitialUsers(text)
		var got []string
		for _, u := range users {
			got = append(got, fmt.Sprint(u.Mechanism, " ", u.Name, " ", u.Password, " ", u.Iterations))
		}
		if fmt.Sprint(got) != want || err != nil {
			t.Errorf("%s: %s (%v), want %s", text, got, err, want)
		}
	}
	for text, why := range map[string]string{
		"admin:secret": "user 1 does not start",
		"SCRAM-SHA-256=[name=a,password=b] SCRAM-SHA-1=[name=a,password=secret]": "user 2 does not start",
		"SCRAM-SHA-256=[name=a,password=secret":                                  "closing ]",
		"SCRAM-SHA-256=[name=a,secret]":                                          "expected name=value",
		"SCRAM-SHA-256=[name=a,password=secret,password=secret]":                 "repeated",
		"SCRAM-SHA-256=[name=a]":                                                 "exactly one of password",
		"SCRAM-SHA-256=[password=secret]":                                        "name is missing",
		"SCRAM-SHA-256=[name=a,password=secret,iterations=1]":                    "between 4096",
		"SCRAM-SHA-256=[name=a,password=secret,iterations=secret]":               "value for iterations",
		"SCRAM-SHA-256=[name=a,saltedpassword=AAAA]":                             "requires salt",
		"SCRAM-SHA-256=[name=a,password=secret,role=admin]":                      "unknown field",
	} {
		if _, err := ParseInitialUsers(text); err == nil || !strings.Contains(err.Error(), why) || strings.Contains(err.Error(), "secret") {
			t.Errorf("%s: %v, want %s", text, err, why)
		}
	}
}

func FuzzParseInitialUsers(f *testing.F) {
	f.Add(`SCRAM-SHA-512=[name="a,]b",password=x,iterations=8192,salt=AAAA]`)
	f.Fuzz(func(t *testing.T, text string) {
		users, err := ParseInitialUsers(text)
		for _, u := range users {
			if err != nil || u.Name == "" || len(u.Name)+len(u.Password) > len(text) {
				t.Errorf("%+v (%v)", u, err)
			}
		}
	})
}
