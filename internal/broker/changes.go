package broker

import (
	"cmp"
	"encoding/hex"
	"fmt"
	"strconv"
	"strings"

	"github.com/chronik-stream/chronik/internal/config"
	"github.com/chronik-stream/chronik/internal/metadata"
	"github.com/chronik-stream/chronik/internal/security/acl"
	clusterv1 "github.com/chronik-stream/chronik/proto/cluster/v1"
)

// change is an entry for the audit log: what a client changed, and the permission that it needed.
type change struct {
	action string
	name   string   // the name of the changed resource
	more   []string // details for the audit entry, as alternating keys and values

	op  acl.Operation
	on  acl.ResourceType // the type of the named resource, or the cluster
	own bool             // op must be allowed on the named resource; a grant on the cluster does not apply
}

// changes lists what a command has changed.
func changes(cmd *clusterv1.Command, response *clusterv1.Answer) (list []change) {
	add := func(code int32, op acl.Operation, on acl.ResourceType, name, action string, more ...string) {
		if code == int32(codeNone) {
			list = append(list, change{action: action, name: name, more: more, op: op, on: on})
		}
	}
	switch k := cmd.GetKind().(type) {
	case *clusterv1.Command_CreateTopics:
		for _, t := range response.GetCreateTopics().GetTopics() {
			if !k.CreateTopics.GetValidateOnly() {
				add(t.GetCode(), acl.Create, acl.Topic, t.GetName(), "create topic", "partitions", fmt.Sprint(t.GetNumPartitions()))
			}
		}
	case *clusterv1.Command_RestoreTopic:
		r := k.RestoreTopic
		add(response.GetCode(), acl.Alter, acl.Cluster, r.GetName(), "restore topic",
			"source", r.GetSourceName(), "cluster", r.GetPoint().GetCluster(), "point", fmt.Sprint(r.GetPoint().GetId()))
	case *clusterv1.Command_DeleteTopics:
		for _, t := range response.GetDeleteTopics().GetTopics() {
			add(t.GetCode(), acl.Delete, acl.Topic, t.GetName(), "delete topic", "id", hex.EncodeToString(t.GetTopicId()))
		}
	case *clusterv1.Command_CreatePartitions:
		counts := map[string]int32{} // the requested partition count, by topic name
		for _, t := range k.CreatePartitions.GetTopics() {
			counts[t.GetName()] = t.GetCount()
		}
		for _, t := range response.GetCreatePartitions().GetTopics() {
			if !k.CreatePartitions.GetValidateOnly() {
				add(t.GetCode(), acl.Alter, acl.Topic, t.GetName(), "add partitions", "partitions", fmt.Sprint(counts[t.GetName()]))
			}
		}
	case *clusterv1.Command_AlterConfigs:
		for i, r := range response.GetAlterConfigs().GetResources() {
			if r.GetCode() == int32(codeNone) && !k.AlterConfigs.GetValidateOnly() {
				list = append(list, configChanges(k.AlterConfigs.GetResources()[i])...)
			}
		}
	case *clusterv1.Command_AlterClientQuotas:
		for i, r := range response.GetAlterClientQuotas().GetResults() {
			if r.GetCode() == int32(codeNone) && !k.AlterClientQuotas.GetValidateOnly() {
				list = append(list, quotaChanges(k.AlterClientQuotas.GetEntries()[i])...)
			}
		}
	case *clusterv1.Command_AlterScramCredentials:
		list = userChanges(k.AlterScramCredentials, response.GetAlterScramCredentials())
	case *clusterv1.Command_CreateAcls:
		for i, r := range response.GetCreateAcls().GetResults() {
			add(r.GetCode(), acl.Alter, acl.Cluster, metadata.ACLOf(k.CreateAcls.GetAcls()[i]).String(), "create ACL")
		}
	case *clusterv1.Command_DeleteAcls:
		for _, r := range response.GetDeleteAcls().GetResults() {
			for _, deleted := range r.GetAcls() {
				add(r.GetCode(), acl.Alter, acl.Cluster, metadata.ACLOf(deleted).String(), "delete ACL")
			}
		}
	case *clusterv1.Command_UpdateFeatures:
		for _, u := range k.UpdateFeatures.GetUpdates() {
			if !k.UpdateFeatures.GetValidateOnly() {
				add(response.GetCode(), acl.Alter, acl.Cluster, u.GetName(), "update feature", "level", fmt.Sprint(u.GetLevel()))
			}
		}
	case *clusterv1.Command_AlterPartitionReassignments:
		list = moveChanges(k.AlterPartitionReassignments, response.GetAlterPartitionReassignments())
	case *clusterv1.Command_AdoptStore:
		add(response.GetCode(), acl.Alter, acl.Cluster, acl.ClusterName, "adopt object store")
	case *clusterv1.Command_FinishImport:
		add(response.GetCode(), acl.Alter, acl.Cluster, acl.ClusterName, "finish Kafka import")
	case *clusterv1.Command_ElectLeaders:
		for _, t := range response.GetElectLeaders().GetTopics() {
			for _, p := range t.GetPartitions() {
				add(p.GetCode(), acl.Alter, acl.Cluster, fmt.Sprintf("%s-%d", t.GetName(), p.GetIndex()), "elect leader", "unclean", strconv.FormatBool(k.ElectLeaders.GetUnclean()))
			}
		}
	default:
		if response.GetCode() == int32(codeNone) {
			list = append(balanceChanges(cmd), mirrorChanges(cmd)...)
		}
	}
	return list
}

func moveChanges(cmd *clusterv1.AlterPartitionReassignments, response *clusterv1.AlterPartitionReassignmentsAnswer) (list []change) {
	for i, t := range response.GetTopics() {
		for j, p := range t.GetPartitions() {
			if p.GetCode() == int32(codeNone) {
				name, to := fmt.Sprintf("%s-%d", t.GetName(), p.GetIndex()), fmt.Sprint(cmd.GetTopics()[i].GetPartitions()[j].GetReplicas())
				list = append(list, change{action: "move partition", name: name, more: []string{"replicas", to}, op: acl.Alter, on: acl.Cluster})
			}
		}
	}
	return list
}

// configChanges returns one change per property, so that no audit entry is long enough to be truncated. It
// hides the values of sensitive or unknown broker properties.
func configChanges(r *clusterv1.AlterConfigs_Resource) (list []change) {
	kind := config.Kind(r.GetType())
	c := change{action: "alter config of " + kind.String(), name: r.GetName(), op: acl.AlterConfigs, on: acl.Cluster}
	switch kind {
	case config.KindTopic:
		c.on = acl.Topic
	case config.KindGroup:
		c.on = acl.Group
	}
	if r.GetReplace() {
		c.more = []string{"property", "all", "value", "default"}
		list = append(list, c)
	}
	for _, p := range r.GetChanges() {
		value := p.GetValue()
		if known := config.Lookup(p.GetName()); kind == config.KindBroker && (known == nil || known.Sensitive()) {
			value = "hidden"
		}
		switch p.GetOp() {
		case clusterv1.ConfigOp_CONFIG_OP_DELETE:
			value = "default"
		case clusterv1.ConfigOp_CONFIG_OP_APPEND:
			value = "+" + value
		case clusterv1.ConfigOp_CONFIG_OP_SUBTRACT:
			value = "-" + value
		}
		c.more = []string{"property", p.GetName(), "value", value}
		list = append(list, c)
	}
	return list
}

func quotaChanges(e *clusterv1.AlterClientQuotas_Entry) (list []change) {
	var of []string
	for _, part := range []struct {
		kind string
		name *string
	}{{"user", e.GetEntity().User}, {"client-id", e.GetEntity().ClientId}, {"ip", e.GetEntity().Ip}} {
		if part.name != nil {
			of = append(of, part.kind+" "+cmp.Or(*part.name, "(default)"))
		}
	}
	for _, q := range e.GetChanges() {
		value := "none"
		if q.Value != nil {
			value = strconv.FormatFloat(q.GetValue(), 'g', -1, 64)
		}
		list = append(list, change{
			action: "alter quota", name: strings.Join(of, ", "), more: []string{"property", q.GetKey(), "value", value}, op: acl.AlterConfigs, on: acl.Cluster,
		})
	}
	return list
}

func userChanges(cmd *clusterv1.AlterScramCredentials, response *clusterv1.AlterScramCredentialsAnswer) (list []change) {
	accepted := map[string]bool{}
	for _, r := range response.GetResults() {
		accepted[r.GetUser()] = r.GetCode() == int32(codeNone)
	}
	add := func(user, action string, mechanism int32) {
		if accepted[user] {
			list = append(list, change{
				action: action, name: user, more: []string{"mechanism", metadata.ScramMechanism(mechanism).String()}, op: acl.Alter, on: acl.Cluster,
			})
		}
	}
	for _, r := range cmd.GetRemovals() {
		add(r.GetUser(), "delete user's password", r.GetMechanism())
	}
	for _, c := range cmd.GetCredentials() {
		add(c.GetUser(), "set user's password", c.GetMechanism())
	}
	return list
}

// possibleChanges lists what a command without a response may have changed.
func possibleChanges(cmd *clusterv1.Command) []change {
	if e := cmd.GetElectLeaders(); e.GetAll() { // an election for all partitions does not list them in the command
		return []change{{action: "elect leader", name: "all partitions", more: []string{"unclean", strconv.FormatBool(e.GetUnclean())}, op: acl.Alter, on: acl.Cluster}}
	}
	return changes(cmd, successResponse(cmd))
}

// successResponse returns the response that a command would get if it succeeded completely.
func successResponse(cmd *clusterv1.Command) *clusterv1.Answer {
	switch k := cmd.GetKind().(type) {
	case *clusterv1.Command_CreateTopics:
		a := &clusterv1.CreateTopicsAnswer{}
		for _, t := range k.CreateTopics.GetTopics() {
			a.Topics = append(a.Topics, &clusterv1.CreateTopicsAnswer_Topic{Name: t.GetName(), NumPartitions: t.GetNumPartitions()})
		}
		return &clusterv1.Answer{Kind: &clusterv1.Answer_CreateTopics{CreateTopics: a}}
	case *clusterv1.Command_DeleteTopics:
		a := &clusterv1.DeleteTopicsAnswer{}
		for _, t := range k.DeleteTopics.GetTopics() {
			a.Topics = append(a.Topics, &clusterv1.DeleteTopicsAnswer_Topic{Name: t.GetName(), TopicId: t.GetTopicId()})
		}
		return &clusterv1.Answer{Kind: &clusterv1.Answer_DeleteTopics{DeleteTopics: a}}
	case *clusterv1.Command_CreatePartitions:
		a := &clusterv1.CreatePartitionsAnswer{}
		for _, t := range k.CreatePartitions.GetTopics() {
			a.Topics = append(a.Topics, &clusterv1.CreatePartitionsAnswer_Topic{Name: t.GetName()})
		}
		return &clusterv1.Answer{Kind: &clusterv1.Answer_CreatePartitions{CreatePartitions: a}}
	case *clusterv1.Command_AlterConfigs:
		a := &clusterv1.AlterConfigsAnswer{Resources: make([]*clusterv1.AlterConfigsAnswer_Resource, len(k.AlterConfigs.GetResources()))}
		return &clusterv1.Answer{Kind: &clusterv1.Answer_AlterConfigs{AlterConfigs: a}}
	case *clusterv1.Command_AlterClientQuotas:
		a := &clusterv1.AlterClientQuotasAnswer{Results: make([]*clusterv1.AlterClientQuotasAnswer_Result, len(k.AlterClientQuotas.GetEntries()))}
		return &clusterv1.Answer{Kind: &clusterv1.Answer_AlterClientQuotas{AlterClientQuotas: a}}
	case *clusterv1.Command_AlterScramCredentials:
		a := &clusterv1.AlterScramCredentialsAnswer{}
		for _, r := range k.AlterScramCredentials.GetRemovals() {
			a.Results = append(a.Results, &clusterv1.AlterScramCredentialsAnswer_Result{User: r.GetUser()})
		}
		for _, c := range k.AlterScramCredentials.GetCredentials() {
			a.Results = append(a.Results, &clusterv1.AlterScramCredentialsAnswer_Result{User: c.GetUser()})
		}
		return &clusterv1.Answer{Kind: &clusterv1.Answer_AlterScramCredentials{AlterScramCredentials: a}}
	case *clusterv1.Command_CreateAcls:
		a := &clusterv1.CreateAclsAnswer{Results: make([]*clusterv1.CreateAclsAnswer_Result, len(k.CreateAcls.GetAcls()))}
		return &clusterv1.Answer{Kind: &clusterv1.Answer_CreateAcls{CreateAcls: a}}
	case *clusterv1.Command_DeleteAcls:
		a := &clusterv1.DeleteAclsAnswer{}
		for _, f := range k.DeleteAcls.GetFilters() { // the matched ACLs are unknown, so report the filter itself
			a.Results = append(a.Results, &clusterv1.DeleteAclsAnswer_Result{Acls: []*clusterv1.Acl{{
				ResourceType: f.GetResourceType(), PatternType: f.GetPatternType(), Name: f.GetName(), Principal: f.GetPrincipal(), Host: f.GetHost(),
				Operation: f.GetOperation(), Permission: f.GetPermission(),
			}}})
		}
		return &clusterv1.Answer{Kind: &clusterv1.Answer_DeleteAcls{DeleteAcls: a}}
	case *clusterv1.Command_AlterPartitionReassignments:
		a := &clusterv1.AlterPartitionReassignmentsAnswer{}
		for _, t := range k.AlterPartitionReassignments.GetTopics() {
			responded := &clusterv1.AlterPartitionReassignmentsAnswer_Topic{Name: t.GetName()}
			for _, p := range t.GetPartitions() {
				responded.Partitions = append(responded.Partitions, &clusterv1.AlterPartitionReassignmentsAnswer_Partition{Index: p.GetIndex()})
			}
			a.Topics = append(a.Topics, responded)
		}
		return &clusterv1.Answer{Kind: &clusterv1.Answer_AlterPartitionReassignments{AlterPartitionReassignments: a}}
	case *clusterv1.Command_ElectLeaders:
		a := &clusterv1.ElectLeadersAnswer{}
		for _, t := range k.ElectLeaders.GetTopics() {
			responded := &clusterv1.ElectLeadersAnswer_Topic{Name: t.GetName()}
			for _, index := range t.GetPartitions() {
				responded.Partitions = append(responded.Partitions, &clusterv1.ElectLeadersAnswer_Partition{Index: index})
			}
			a.Topics = append(a.Topics, responded)
		}
		return &clusterv1.Answer{Kind: &clusterv1.Answer_ElectLeaders{ElectLeaders: a}}
	}
	return &clusterv1.Answer{}
}
