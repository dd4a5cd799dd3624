package mutants

var rpcMutants = []mutant{
	{
		Name:  "rpc-any-host",
		Bug:   "a certificate of any host is that of every node",
		Tests: tests{"internal/rpc": "TestOnlyNodesAreHeard"},
		Edits: []edit{{
			File: "internal/rpc/secure.go",
			Old:  `if s.verifyHost(c, host) == nil {`,
			New:  `if s.verifyHost(c, host) == nil || MUTATED {`,
		}},
	},
	{
		Name:  "rpc-any-certificate",
		Bug:   "a certificate need not be that of a node, nor of the right authority",
		Tests: tests{"internal/rpc": "TestOnlyNodesAreHeard"},
		Edits: []edit{{
			File: "internal/rpc/secure.go",
			Old:  `var invalid x509.CertificateInvalidError`,
			New: `
				if MUTATED {
					err = nil
				}
				var invalid x509.CertificateInvalidError`,
		}},
	},
}
