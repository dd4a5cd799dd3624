// Package records implements the produce, consume and replay commands, their input and output formats, and the flags
// that they share with kcat.
package records

import "github.com/chronik-stream/chronik/internal/cli/command"

// connection is a command's connection to the cluster, with methods to write and read records.
type connection struct{ *command.Client }
