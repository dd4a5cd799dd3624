package config

import (
	"strings"
	"testing"
)

func TestRoles(t *testing.T) {
	for value, want := range map[string][2]bool{
		"broker": {true, false}, "controller": {false, true}, "controller, broker": {true, true},
	} {
		c := load(t, Sources{Mode: RaftCluster, Flags: set("node.id=1", "process.roles="+value)})
		if got := [2]bool{c.HasRole(RoleBroker), c.HasRole(RoleController)}; got != want {
			t.Errorf("process.roles=%s: broker and controller are %v", value, got)
		}
	}
	if c := load(t, Sources{}); !c.HasRole(RoleBroker) || !c.HasRole(RoleController) {
		t.Error("the default is not both roles")
	}
}

func TestInvalidRolesAndVoters(t *testing.T) {
	for flag, want := range map[string]string{
		"process.roles=observer":   "one of: broker, controller",
		"process.roles=broker":     "a standalone node needs both roles",
		"process.roles=controller": "a standalone node needs both roles",
		"raft.voters=4":            "must be 3 or 5",
		"raft.voters=0":            "must be 3 or 5",
	} {
		if _, err := Load(Sources{Mode: Standalone, Flags: set(flag)}); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: got %v, want %q", flag, err, want)
		}
	}
}
