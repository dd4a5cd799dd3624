package mutants

var securityMutants = []mutant{
	{
		Name:  "oauth-ignores-key-ops",
		Bug:   "a key that is published for encryption verifies tokens",
		Tests: tests{"internal/security/oauth": "TestKeysThatDoNotVerify"},
		Edits: []edit{{
			File: "internal/security/oauth/keys.go",
			Old:  `k.Operations == nil ||`,
			New:  `k.Operations == nil || MUTATED ||`,
		}},
	},
	{
		Name:  "certs-common-name-beside-san",
		Bug:   "the common name counts as a host although the certificate has DNS names",
		Tests: tests{"internal/security/certs/authority": "TestWithCommonName", "internal/rpc": "TestHostNameVerification"},
		Edits: []edit{{
			File: "internal/security/certs/authority/commonname.go",
			Old:  `len(c.DNSNames) > 0 ||`,
			New:  `len(c.DNSNames) > 0 && !MUTATED ||`,
		}},
	},
	{
		Name:  "certs-any-host",
		Bug:   "a client accepts a certificate for any host",
		Tests: tests{"internal/security/certs": "TestClientOfOtherNodes"},
		Edits: []edit{{
			File: "internal/security/certs/client.go",
			Old:  `err != nil || len(hosts) == 0 {`,
			New:  `err != nil || len(hosts) == 0 || MUTATED {`,
		}},
	},
	{
		Name:  "kerberos-any-realm",
		Bug:   "DEFAULT maps the principals of every realm",
		Tests: tests{"internal/security/kerberos": "TestRejections"},
		Edits: []edit{{
			File: "internal/security/kerberos/rules.go",
			Old:  `parameters[0] == defaultRealm`,
			New:  `parameters[0] == defaultRealm || MUTATED`,
		}},
	},
	{
		Name:  "kerberos-accepts-replay",
		Bug:   "a recorded Kerberos token authenticates again",
		Tests: tests{"internal/security/kerberos": "TestReplayedToken"},
		Edits: []edit{{
			File: "internal/security/kerberos/replays.go",
			Old:  `replayed || !expires`,
			New:  `replayed && !MUTATED || !expires`,
		}},
	},
	{
		Name:  "kerberos-accepts-expired",
		Bug:   "an expired Kerberos ticket authenticates",
		Tests: tests{"internal/security/kerberos": "TestRejections"},
		Edits: []edit{{
			File: "internal/security/kerberos/acceptor.go",
			Old:  `now.Sub(ticket.EndTime) > skew:`,
			New:  `now.Sub(ticket.EndTime) > skew && !MUTATED:`,
		}},
	},
}
