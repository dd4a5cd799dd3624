package config

import (
	"errors"
	"slices"
	"strings"
)

// The items of process.roles.
const (
	RoleBroker     = "broker"
	RoleController = "controller"
)

// HasRole reports whether process.roles includes a role.
func (c *Config) HasRole(role string) bool {
	return len(c.ProcessRoles) == 0 || slices.Contains(c.ProcessRoles, role)
}

func (c *Config) checkRoles() *Error {
	if c.mode == Standalone && (!c.HasRole(RoleBroker) || !c.HasRole(RoleController)) {
		return &Error{
			Name: "process.roles", Value: strings.Join(c.ProcessRoles, ","), Why: "a standalone node needs both roles",
			Hint: "remove it, or start the node with raft-cluster",
		}
	}
	return nil
}

// voterCount is the limit of raft.voters.
func voterCount() Limit {
	return Limit{Text: "3 or 5", check: func(v any) error {
		if n, ok := v.(int64); ok && n != 3 && n != 5 {
			return errors.New("must be 3 or 5")
		}
		return nil
	}}
}
