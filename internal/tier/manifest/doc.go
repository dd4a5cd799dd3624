// Package manifest defines the names of a partition's objects, and the manifest that lists them. It performs no I/O.
//
// A manifest has two levels. The root lists pages and the newest data objects, and each page lists PageObjects older
// ones. Finding an offset or a time therefore takes at most two reads, and an upload rewrites only the root. Roots
// and pages are immutable.
//
// The log start is in metadata.TierPointer, and rises without a new manifest. A manifest may therefore list objects
// that have expired and were deleted. Callers skip everything that ends at or below the log start.
//
// docs/development/formats/tier-manifest.md has the encoding.
package manifest
