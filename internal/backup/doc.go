// Package backup writes restore points to the object store, and expires them. See docs/development/architecture.md for the design,
// and package point for what a point contains.
//
// The broker that sweeps the store is the coordinator. It keeps the catalog of uploaded records, and writes a point in
// these steps:
//
//  1. The leaders upload large backlogs. This also shows whether a cut can succeed.
//  2. All brokers hold their high watermarks, the coordinator takes the metadata image, and the brokers report and
//     release the watermarks. This is the cut.
//  3. The leaders upload the records up to the cut.
//  4. The coordinator writes the index, commits its name to the metadata, and then writes the root.
//
// Leaders keep no state between calls. They upload from snapshots of their logs, so retention and compaction neither
// wait for the store nor change what is uploaded. Uploads are paced; see pacer.
package backup
