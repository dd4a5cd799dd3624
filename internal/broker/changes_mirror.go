package broker

import (
	"encoding/hex"
	"strconv"
	"strings"

	"github.com/chronik-stream/chronik/internal/security/acl"
	clusterv1 "github.com/chronik-stream/chronik/proto/cluster/v1"
)

// mirrorChanges describes a command on mirrors for the audit log.
func mirrorChanges(cmd *clusterv1.Command) (list []change) {
	add := func(action, name string, more ...string) {
		list = append(list, change{action: action, name: name, more: more, op: acl.Alter, on: acl.Cluster})
	}
	switch k := cmd.GetKind().(type) {
	case *clusterv1.Command_PutMirror:
		m, action := k.PutMirror.GetMirror(), "alter mirror"
		if k.PutMirror.GetCreate() {
			action = "create mirror"
		}
		add(action, m.GetName(), "source", m.GetSourceClusterId(),
			"topics", strings.Join(m.GetTopics(), " "), "exclude_topics", strings.Join(m.GetExcludeTopics(), " "),
			"groups", strings.Join(m.GetGroups(), " "), "exclude_groups", strings.Join(m.GetExcludeGroups(), " "),
			"acls", strconv.FormatBool(m.GetAcls()), "quotas", strconv.FormatBool(m.GetQuotas()),
			"max_bytes_per_second", strconv.FormatInt(m.GetMaxBytesPerSecond(), 10))
	case *clusterv1.Command_DeleteMirror:
		add("delete mirror", k.DeleteMirror.GetName())
	case *clusterv1.Command_ChangeMirror:
		action := strings.ToLower(strings.TrimPrefix(k.ChangeMirror.GetAction().String(), "ACTION_")) + " mirror"
		for _, topic := range k.ChangeMirror.GetTopics() {
			add(action, k.ChangeMirror.GetMirror(), "topic", topic)
		}
		if len(list) == 0 {
			add(action, k.ChangeMirror.GetMirror())
		}
	case *clusterv1.Command_SyncMirrorTopic:
		add("resync mirror", k.SyncMirrorTopic.GetMirror(), "topic", k.SyncMirrorTopic.GetTopic().GetName())
	case *clusterv1.Command_AdoptMirrorEntries:
		add("reverse mirror", k.AdoptMirrorEntries.GetMirror(), "adopted_entries", strconv.Itoa(len(k.AdoptMirrorEntries.GetEntries())))
	case *clusterv1.Command_ReverseMirrorTopic:
		r := k.ReverseMirrorTopic
		var offsets []string
		for _, p := range r.GetPoints() {
			offsets = append(offsets, strconv.FormatInt(p.GetOffset(), 10))
		}
		add("reverse mirror", r.GetMirror(), "topic_id", hex.EncodeToString(r.GetTopicId()), "offsets", strings.Join(offsets, ","))
	}
	return list
}
