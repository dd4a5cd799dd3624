package node

import (
	"bytes"
	"errors"
	"io/fs"
	"slices"
	"strings"

	"github.com/chronik-stream/chronik/internal/config"
	"github.com/chronik-stream/chronik/internal/metadata"
	"github.com/chronik-stream/chronik/internal/platform/text"
	"github.com/chronik-stream/chronik/internal/platform/vfs"
	"github.com/chronik-stream/chronik/internal/sasl"
)

// maxUsers is the size of the largest file with initial users.
const maxUsers = 1 << 20

// reason is an error without the name of the file, which stands before it.
func reason(err error) string {
	var p *fs.PathError
	if errors.As(err, &p) {
		err = p.Err
	}
	return err.Error()
}

// namedUsers reads the users of initial.users, else those in initial.users.file.
func (n *Node) namedUsers() ([]config.InitialUser, error) {
	given := n.cfg.InitialUsers
	mistake := &config.Error{Name: "initial.users.file", Value: n.cfg.InitialUsersFile, Hint: "write one line per user: " +
		"SCRAM-SHA-256=[name=admin,password=...]"}
	if given == "" && mistake.Value != "" {
		content, err := vfs.ReadNamed(n.env.FS, mistake.Value, maxUsers)
		if err == nil {
			given, err = text.ReadSmall(bytes.NewReader(content))
		}
		if err != nil {
			mistake.Why = "cannot be read: " + reason(err)
			return nil, mistake
		}
	}
	users, err := config.ParseInitialUsers(given)
	if err != nil {
		mistake.Why = err.Error()
		return nil, mistake
	}
	return users, nil
}

// hasBitnamiUsers reports whether initial.users comes from the password variables of Bitnami's image. That image applies them only
// when it formats a directory, so an import must not restore a user that was deleted in Kafka.
func hasBitnamiUsers(cfg *config.Config) bool {
	v, _ := cfg.Lookup("initial.users")
	return v.Origin.Kind == config.FromEnvironment && strings.HasPrefix(v.Origin.Place, "KAFKA_") && strings.Contains(v.Origin.Place, "_PASSWORD")
}

// initialUsers makes the credentials of the users that the cluster is to be founded with. A node that was registered before names none.
func (n *Node) initialUsers() ([]*metadata.ScramCredential, error) {
	if n.dir.registered.Epoch != 0 || n.dir.fromKafka && hasBitnamiUsers(n.cfg) {
		return nil, nil
	}
	users, err := n.namedUsers()
	if err != nil {
		return nil, err
	}
	var list []*metadata.ScramCredential
	for _, u := range users {
		m := metadata.ScramSHA256
		if u.Mechanism == metadata.ScramSHA512.String() {
			m = metadata.ScramSHA512
		}
		c := &metadata.ScramCredential{User: u.Name, Mechanism: m, Salt: u.Salt, Iterations: u.Iterations}
		if u.SaltedPassword != nil {
			c.StoredKey, c.ServerKey = sasl.Keys(m, u.SaltedPassword)
		} else if c, err = sasl.NewCredential(u.Name, m, u.Password, u.Salt, u.Iterations); err != nil {
			return nil, err
		}
		list = append(list, c)
	}
	return list, nil
}

// logInitialUsers says whether the cluster has the users that this node has named, with their passwords. Another founder may have been first.
func (n *Node) logInitialUsers() {
	if len(n.users) == 0 {
		return
	}
	img := n.cluster.Image()
	named, _ := n.namedUsers() // the node keeps no passwords; if their file is gone by now, only equal keys count
	for _, c := range n.users {
		because := "the cluster has no such user with " + c.Mechanism.String()
		if stored := img.ScramCredential(c.User, c.Mechanism); stored != nil {
			if samePassword(c, stored, named) {
				continue
			}
			because = "the user appears to have another password in the cluster"
		}
		var has []string
		for _, c := range img.ScramCredentials() {
			if len(has) < 5 && (len(has) == 0 || has[len(has)-1] != c.User) {
				has = append(has, c.User)
			}
		}
		n.log.Warn("ignoring initial users: the cluster has other users or was already bootstrapped", "user", c.User, "reason", because, "users", has)
		return
	}
	n.log.Info("initial users exist in the cluster", "first", n.users[0].User, "credentials", len(n.users))
}

// samePassword reports whether two credentials of a user are known to be made of one password. Each founder draws its own salt, so that the keys differ also then.
func samePassword(own, stored *metadata.ScramCredential, named []config.InitialUser) bool {
	return bytes.Equal(own.StoredKey, stored.StoredKey) || slices.ContainsFunc(named, func(u config.InitialUser) bool {
		return u.Name == own.User && u.Mechanism == own.Mechanism.String() && madeOf(stored, u.Password)
	})
}

// madeOf reports whether a credential is that of a password.
func madeOf(c *metadata.ScramCredential, password string) bool {
	again, err := sasl.NewCredential(c.User, c.Mechanism, password, c.Salt, c.Iterations)
	return err == nil && bytes.Equal(again.StoredKey, c.StoredKey)
}
