// Package admin implements the commands that administer a running cluster: topics, partitions, consumer groups,
// configurations, quotas, users, ACLs and nodes.
package admin

import "github.com/chronik-stream/chronik/internal/cli/command"

// connection is a command's connection to the cluster, with the requests that only administration needs.
type connection struct{ *command.Client }
