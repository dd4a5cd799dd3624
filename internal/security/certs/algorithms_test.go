package certs

import (
	"os"
	"strings"
	"testing"
)

func TestUnsupportedKeysAreNamed(t *testing.T) {
	w := newWorkshop(t, "openssl")
	read := func(name string) []byte {
		content, err := os.ReadFile(w.path(name))
		if err != nil {
			t.Fatal(err)
		}
		return content
	}
	for _, algorithm := range []string{"RSA-PSS", "Ed448"} {
		w.run("openssl req -x509 -nodes -subj /CN=a -keyout plain.key -out a.crt -newkey " + algorithm)
		w.run("openssl pkcs8 -topk8 -in plain.key -out encrypted.key -passout pass:secret")
		w.run("openssl pkcs12 -export -in a.crt -inkey plain.key -out a.p12 -passout pass:secret")
		for _, file := range []string{"plain.key", "encrypted.key", "a.p12"} {
			_, err := readKeys(read(file), &Settings{KeyPassword: "secret", KeyStorePassword: "secret"})
			if err == nil || !strings.Contains(err.Error(), "unsupported algorithm "+algorithm) {
				t.Errorf("%s in %s: %v", algorithm, file, err)
			}
		}
		list, err := pemCertificates(read("a.crt"), "")
		if err != nil {
			t.Fatal(err)
		}
		if got := UnsupportedAlgorithm(list[0]); got != algorithm {
			t.Errorf("the certificate has the algorithm %s, want %s", got, algorithm)
		}
	}
}
