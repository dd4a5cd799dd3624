package verify

import "github.com/chronik-stream/chronik/internal/client/mirrors"

// schemas reports the comparison of the registries, which the cluster repeats after each change of either one.
func (v *verifier) schemas(s *mirrors.Schemas) {
	for _, failure := range s.Failures() {
		v.differ(Finding{}, "schemas: %s", failure)
	}
	if !s.Exist() {
		return
	}
	if s.Unknown() {
		v.differ(Finding{}, "schemas: %s; repeat the command, and if this persists, check the schema registry in 'chronik-server cluster status'", s.Summary())
	} else if len(s.Failures()) == 0 {
		v.note(Finding{}, "schemas: %s", s.Summary())
	}
	for _, note := range s.Notes {
		v.note(Finding{}, "schemas: %s", note)
	}
}
