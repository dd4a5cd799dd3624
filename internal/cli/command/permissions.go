package command

import (
	"cmp"
	"errors"
	"fmt"
	"regexp"
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/chronik-stream/chronik/internal/broker"
	"github.com/chronik-stream/chronik/internal/client"
	"github.com/chronik-stream/chronik/internal/platform/text"
	"github.com/chronik-stream/chronik/internal/security/acl"
)

// deniedResources has the resource type of each authorization error, and its flag of "acl create".
var deniedResources = map[*kerr.Error]struct {
	on   acl.ResourceType
	flag string
}{
	kerr.TopicAuthorizationFailed:           {acl.Topic, "--topic NAME"},
	kerr.GroupAuthorizationFailed:           {acl.Group, "--group NAME"},
	kerr.ClusterAuthorizationFailed:         {acl.Cluster, "--cluster"},
	kerr.TransactionalIDAuthorizationFailed: {acl.TransactionalID, "--transactional-id NAME"},
}

// namedPermission finds the operation in a denial. Chronik's own operations share one API, which therefore does not imply it.
var namedPermission = regexp.MustCompile(` needs ([A-Z_]+) permission on the `)

// KafkaErrorText describes an error of the broker. After a denial, it adds the command that grants the permission.
func (c *Client) KafkaErrorText(err error, message string) string {
	described := client.ErrorText(err, message)
	return described + c.grantAdvice(err, described)
}

func (c *Client) grantAdvice(err error, described string) string {
	code, _ := errors.AsType[*kerr.Error](err)
	resource, denied := deniedResources[code]
	if !denied {
		return ""
	}
	op, found := broker.Permission(int16(c.observer.answered.Load()-1), resource.on)
	if !found {
		op = acl.Describe
	}
	if op == acl.Describe && resource.on == acl.Cluster && c.Alters {
		op = acl.Alter // it implies DESCRIBE, and the command needs it next
	}
	name := op.String()
	if named := namedPermission.FindStringSubmatch(described); named != nil && op == acl.Describe {
		name = named[1]
	}
	flags := "--operation " + strings.ToLower(strings.ReplaceAll(name, "_", "-")) + " " + resource.flag
	return fmt.Sprintf("; grant the permission with 'chronik-server acl create --allow %s %s'", text.ShellWord(cmp.Or(c.security.User, "USER")), cmp.Or(c.Needs, flags))
}
