// Package logdirs runs the data directories of a node: it opens them, watches their disks, and tells the controller
// which of them are online. Package logdirs/moves moves replicas between them.
//
// The metadata directory has the node's identity and metadata log, and may have logs. The node cannot continue
// without it. Every other directory is secondary, and is accessed through a vfs.Detachable, so that a disk that fails
// or stalls takes only its own replicas offline.
//
// Each secondary path has a goroutine (slot.go) that opens whatever directory of the node appears there. So a disk
// that is mounted again returns by itself. The metadata directory lists the directories that the node has used
// (members.go). A path whose directory is missing is never formatted until Replace gives that directory up, because
// it may be an empty mount point.
package logdirs
