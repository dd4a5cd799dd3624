package mutants

var mirrorSourceMutants = []mutant{
	{
		Name:  "mirror-name-leaves-directory",
		Bug:   "the name of a mirror in a request selects a properties file outside mirror.source.dir",
		Tests: tests{"internal/config": "TestMirrorSourceFile"},
		Edits: []edit{{
			File: "internal/config/mirror.go",
			Old:  `|| !mirrorName.MatchString(mirror) {`,
			New:  `|| !mirrorName.MatchString(mirror) && !MUTATED {`,
		}},
	},
}
