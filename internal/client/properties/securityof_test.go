package properties

import "testing"

// A sign-in must never succeed by the configured identity.
func TestSecurityOfRequiresAVerifiedPassword(t *testing.T) {
	for option, works := range map[string]bool{"sasl.mechanism=PLAIN": true, "security.protocol=SSL": false, "sasl.mechanism=OAUTHBEARER": false} {
		var p Properties
		if err := p.Options("-X", []string{option, "sasl.username=admin", "sasl.password=configured"}); err != nil {
			t.Fatal(err)
		}
		if _, err := p.SecurityOf("admin", ""); err == nil {
			t.Errorf("%s: accepted an empty password", option)
		}
		s, err := p.SecurityOf("shop", "typed")
		if (err == nil) != works {
			t.Fatalf("%s: %v", option, err)
		}
		if works {
			if _, sent, _ := s.Logins[0].Authenticate(t.Context(), ""); string(sent) != "\x00shop\x00typed" {
				t.Errorf("%s: sent %q", option, sent)
			}
		}
	}
}
