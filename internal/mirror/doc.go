// Package mirror has the decisions of cluster mirroring. They are pure functions of what the source and the local
// cluster report.
//
// Package source is the client, package fetch copies the records, package metasync copies the metadata and checks
// promotions, and package service has the operator's requests. The controller changes the states.
package mirror
