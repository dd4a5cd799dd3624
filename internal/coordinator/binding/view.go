package binding

import (
	"iter"
	"net/netip"
	"slices"
	"strings"

	"github.com/chronik-stream/chronik/internal/config"
	"github.com/chronik-stream/chronik/internal/coordinator/group/membership"
	"github.com/chronik-stream/chronik/internal/metadata"
	"github.com/chronik-stream/chronik/internal/security/acl"
)

// view implements group.View with a metadata image and the broker's configuration.
type view struct {
	img        *metadata.Image
	config     *config.Config
	authorizer *acl.Authorizer // nil allows everything
}

// affectsAssignments reports whether a view of img differs from a view of before.
func affectsAssignments(before, img *metadata.Image, d *metadata.Delta) bool {
	return d.ACLs || len(d.Resources()) > 0 || slices.ContainsFunc(d.Topics(), func(td *metadata.TopicDelta) bool {
		was, _ := topicOf(before.TopicByID(td.ID))
		is, _ := topicOf(img.TopicByID(td.ID))
		return was != is
	})
}

// addsPartitions reports whether a topic of before has more partitions in img.
func addsPartitions(before, img *metadata.Image, d *metadata.Delta) bool {
	return slices.ContainsFunc(d.Topics(), func(td *metadata.TopicDelta) bool {
		was, existed := topicOf(before.TopicByID(td.ID))
		is, _ := topicOf(img.TopicByID(td.ID))
		return existed && is.Partitions > was.Partitions
	})
}

func (v *view) Version() uint64 { return v.img.Index() }

func (v *view) Topics() iter.Seq[membership.Topic] {
	return func(yield func(membership.Topic) bool) {
		for t := range v.img.Topics() {
			if topic, _ := topicOf(t); !yield(topic) {
				return
			}
		}
	}
}

func (v *view) TopicByName(name string) (membership.Topic, bool) {
	return topicOf(v.img.TopicByName(name))
}

func (v *view) TopicByID(id [16]byte) (membership.Topic, bool) { return topicOf(v.img.TopicByID(id)) }

func topicOf(t *metadata.Topic) (membership.Topic, bool) {
	if t == nil {
		return membership.Topic{}, false
	}
	return membership.Topic{ID: t.ID, Name: t.Name, Partitions: int32(len(t.Partitions))}, true
}

func (v *view) MayDescribe(principal, host, topic string) bool {
	if v.authorizer == nil {
		return true
	}
	address, _ := netip.ParseAddr(strings.TrimPrefix(host, "/")) // as for the member's connection
	return v.authorizer.Allowed(acl.Subject{Principal: principal, Address: address}, acl.Describe, acl.Topic, topic)
}

func (v *view) Setting(groupID, name string) string {
	if text, ok := v.img.Config(metadata.ResourceGroup, groupID)[name]; ok {
		return text
	}
	value, _ := v.config.Lookup("group." + name)
	return value.Text
}
