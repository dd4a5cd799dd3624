package state

import (
	"fmt"
	"slices"
)

func unresolved(r Reference) string {
	return fmt.Sprintf("it references version %d of subject %q, which is missing or differs here", r.Version, r.Subject)
}

// lacks reports whether only the source resolves a reference.
func (m *merger) lacks(r Reference) bool {
	return m.local.Referenced(r) == nil && m.from.Referenced(r) != nil
}

// supply copies the version and the alias that a reference lacks, unless their subjects have a separate history here.
func (m *merger) supply(r Reference) {
	if !m.lacks(r) || m.leadsElsewhere(r) {
		return
	}
	theirs := m.from.Referenced(r)
	if !m.needed[theirs] && !m.diverged[theirs.Subject] {
		m.needed[theirs] = true
		m.addVersion(theirs) // after a conflict, the caller reports the reference
	}
	if theirs.Subject != r.Subject && m.Claim(r.Subject) == SharedClaim && !m.local.has(r.Subject) {
		m.write(Key{Kind: KindConfig, Subject: r.Subject}.record(m.from.configs.get(r.Subject)))
	}
}

// resolveUnparsed completes the references of unparsed schemas, which are copied without them.
func (m *merger) resolveUnparsed() {
	for theirs := range m.from.schemas.under("") {
		if !theirs.Unparsed || !sameSchema(m.local.Schema(theirs.ID), theirs) {
			continue
		}
		for _, r := range theirs.References {
			m.supply(r)
			if m.lacks(r) {
				m.Conflicts = append(m.Conflicts, fmt.Sprintf("the records with ID %d do not decode: %s", theirs.ID, unresolved(r)))
			}
		}
	}
}

// leadsElsewhere reports whether a reference leads to another schema here than in the source, now or once its subject has the
// source's alias. The IDs may differ, because a reference names only a version.
func (m *merger) leadsElsewhere(r Reference) bool {
	theirs := m.from.Referenced(r)
	return slices.ContainsFunc([]string{m.local.Target(r.Subject), m.from.Target(r.Subject)}, func(target string) bool {
		ours := m.local.served(r, target)
		return ours != nil && (theirs == nil || !m.sameMeaning(m.local.SchemaOf(ours), m.from.SchemaOf(theirs), map[[2]int32]bool{}))
	})
}
