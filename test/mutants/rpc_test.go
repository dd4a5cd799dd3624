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
	{
		Name:  "rpc-duplicate-admitted",
		Bug:   "a process on a copy of a data directory displaces the live node",
		Tests: tests{"internal/cluster": "TestACloneDoesNotDisplaceItsOriginal"},
		Edits: []edit{{
			File: "internal/rpc/duplicates.go",
			Old:  `if !p.opts.Book.isMember(who.Identity) {`,
			New:  `if !p.opts.Book.isMember(who.Identity) || MUTATED {`,
		}},
	},
	{
		Name:  "rpc-uri-optional",
		Bug:   "a certificate without the URI passes for a node that has presented it",
		Tests: tests{"internal/rpc": "TestANodeThatHasPresentedItsURIMustKeepIt"},
		Edits: []edit{{
			File: "internal/rpc/uri.go",
			Old:  `named || !slices.Contains(b.Named(), id) {`,
			New:  `named || !slices.Contains(b.Named(), id) || MUTATED {`,
		}},
	},
	{
		Name:  "rpc-accepted-route-kept",
		Bug:   "an address that accepts connections is dialled again although the node never responds there",
		Tests: tests{"internal/rpc": "TestAStreamFindsTheNodeBehindAnAddressThatAccepts"},
		Edits: []edit{{
			File: "internal/rpc/routes.go",
			Old:  `if !slices.Contains(r.failed, a.route) {`,
			New:  `if !slices.Contains(r.failed, a.route) && !MUTATED {`,
		}},
	},
}
