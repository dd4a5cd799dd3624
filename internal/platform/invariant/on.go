//go:build invariant

package invariant

// Enabled tells whether assertions are checked in this build.
const Enabled = true
