package group

import (
	"strconv"
	"strings"
	"time"

	"github.com/chronik-stream/chronik/internal/coordinator/group/membership"
)

// View is an immutable view of the cluster's topics, ACLs and group settings.
type View interface {
	membership.Cluster
	// Setting returns a group's own value of a property such as "consumer.session.timeout.ms", or else the value of
	// the broker's property of that name with the prefix "group.".
	Setting(group, name string) string
}

// settings are the properties of one group. The configuration has validated their values.
type settings struct {
	view  View
	group string
}

func (m *Machine) settings(group string) settings { return settings{m.o.View(), group} }

func (s settings) text(name string) string { return strings.TrimSpace(s.view.Setting(s.group, name)) }

func (s settings) number(name string) int {
	n, _ := strconv.Atoi(s.text(name))
	return n
}

func (s settings) millis(name string) time.Duration {
	return time.Duration(s.number(name)) * time.Millisecond
}
