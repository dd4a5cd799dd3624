package console

import (
	"strings"

	"github.com/twmb/franz-go/pkg/kadm"

	"github.com/chronik-stream/chronik/internal/client"
	"github.com/chronik-stream/chronik/internal/metadata"
	"github.com/chronik-stream/chronik/internal/sasl"
)

func (r *request) users() (any, error) {
	users, err := client.AllUsers(r.ctx, r.kafka)
	return filter(r, users.Sorted(), func(u kadm.DescribedUserSCRAM) string { return u.User }), err
}

// setPassword creates a user, or replaces the password of an existing one.
func (r *request) setPassword() (outcome, error) {
	name, password := r.form.Get("name"), r.form.Get("password")
	if name == "" || password == "" || strings.HasPrefix(name, "User:") {
		return outcome{}, client.Invalidf("enter a password, and a name without the prefix User:")
	}
	mechanisms, err := client.Mechanisms(r.ctx, r.admin, name)
	if len(mechanisms) > 0 {
		err = r.confirm(name, "Replace password", "This user exists. Clients with the old password will fail when they reconnect.")
	} else {
		mechanisms = metadata.ScramMechanisms
	}
	for i := 0; err == nil && i < len(mechanisms); i++ {
		err = client.SetPassword(r.ctx, r.admin, name, password, mechanisms[i], sasl.DefaultIterations)
	}
	return noticef("Set the password of %s", name), err
}

func (r *request) deleteUser() (outcome, error) {
	name := r.form.Get("name")
	if name == r.user { // the first deletion would close the connection and leave the other credential
		return outcome{}, client.Invalidf("you are signed in as this user; use 'chronik-server user delete' instead")
	}
	if err := r.confirm(name, "Delete user", "This deletes the user and closes its connections. Its ACLs remain."); err != nil {
		return outcome{}, err
	}
	mechanisms, err := client.Mechanisms(r.ctx, r.admin, name)
	for i := 0; err == nil && i < len(mechanisms); i++ {
		err = client.DeletePassword(r.ctx, r.admin, name, mechanisms[i])
	}
	return noticef("Deleted user %s", name), err
}
