package metasync

import (
	"strconv"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kfake"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/chronik-stream/chronik/internal/metadata"
	clusterv1 "github.com/chronik-stream/chronik/proto/cluster/v1"
)

func TestABrokerWithOutdatedACLsGrantsNothing(t *testing.T) {
	allow := kmsg.DescribeACLsResponseResourceACL{Principal: "User:u", Host: "*", Operation: kmsg.ACLOperationRead, PermissionType: kmsg.ACLPermissionTypeAllow}
	deny := allow
	deny.PermissionType = kmsg.ACLPermissionTypeDeny
	onRig(t, &clusterv1.Mirror{Acls: true}, func(r *rig) {
		list := func(byBroker ...kmsg.DescribeACLsResponseResourceACL) {
			on(r, func(req *kmsg.DescribeACLsRequest) kmsg.Response {
				return &kmsg.DescribeACLsResponse{Version: req.Version, Resources: []kmsg.DescribeACLsResponseResource{{
					ResourceType: kmsg.ACLResourceTypeTopic, ResourceName: "a", ResourcePatternType: kmsg.ACLResourcePatternTypeLiteral,
					ACLs: []kmsg.DescribeACLsResponseResourceACL{byBroker[r.source.CurrentNode()]},
				}}}
			})
		}
		permissions := func() (list []kmsg.ACLPermissionType) {
			for b := range r.image().ACLs().All() {
				list = append(list, kmsg.ACLPermissionType(b.Permission))
			}
			return list
		}
		list(allow, allow)
		r.wantNoNote(r.pass(), "different ACLs")
		r.want(permissions(), "[ALLOW]")

		list(deny, allow)
		revoked := false
		for range 50 {
			notes := r.pass()
			revoked = revoked || permissions()[0] == kmsg.ACLPermissionTypeDeny
			if revoked {
				r.want(permissions(), "[DENY]")
				r.wantNote(notes, "the source's brokers list different ACLs")
			}
		}
		r.want(revoked, "true")

		list(allow, allow)
		r.wantNoNote(r.pass(), "different ACLs")
		r.want(permissions(), "[ALLOW]")
	}, kfake.NumBrokers(2), kfake.Ports(9092, 9093))
}

func onTwoBrokers(t *testing.T, test func(*rig)) {
	t.Helper()
	onRig(t, &clusterv1.Mirror{Acls: true, Quotas: true}, test, kfake.NumBrokers(2), kfake.Ports(9092, 9093), kfake.SeedTopics(1, "a"))
}

// serveSetting makes the source describe one property of a resource, with the value and origin of the responding broker.
func (r *rig) serveSetting(kind kmsg.ConfigResourceType, resource, name string, of func() (string, kmsg.ConfigSource)) {
	on(r, func(req kmsg.Request) kmsg.Response {
		switch req := req.(type) {
		case *kmsg.ListGroupsRequest:
			return &kmsg.ListGroupsResponse{Version: req.Version, Groups: []kmsg.ListGroupsResponseGroup{{Group: "workers", GroupType: typeShare}}}
		case *kmsg.DescribeShareGroupOffsetsRequest:
			return &kmsg.DescribeShareGroupOffsetsResponse{Version: req.Version, Groups: []kmsg.DescribeShareGroupOffsetsResponseGroup{{GroupID: "workers"}}}
		case *kmsg.DescribeConfigsRequest:
			described := kmsg.DescribeConfigsResponseResource{ResourceType: req.Resources[0].ResourceType, ResourceName: req.Resources[0].ResourceName}
			if described.ResourceType == kind && described.ResourceName == resource {
				value, source := of()
				described.Configs = []kmsg.DescribeConfigsResponseResourceConfig{{Name: name, Value: &value, Source: source}}
			}
			return &kmsg.DescribeConfigsResponse{Version: req.Version, Resources: []kmsg.DescribeConfigsResponseResource{described}}
		}
		return nil
	})
}

// sourceSetting is a number in the source's metadata.
type sourceSetting struct {
	serve func(r *rig, value func() int)
	local func(r *rig) string
}

func configSetting(kind kmsg.ConfigResourceType, resource, name string, source kmsg.ConfigSource) sourceSetting {
	return sourceSetting{
		serve: func(r *rig, value func() int) {
			r.serveSetting(kind, resource, name, func() (string, kmsg.ConfigSource) { return strconv.Itoa(value()), source })
		},
		local: func(r *rig) string {
			if kind == groupResource {
				return r.image().Config(metadata.ResourceGroup, resource)[name]
			}
			return r.image().TopicByName(resource).Configs[name]
		},
	}
}

var sourceSettings = map[string]sourceSetting{
	"topic":           configSetting(kmsg.ConfigResourceTypeTopic, "a", "retention.ms", kmsg.ConfigSourceDynamicTopicConfig),
	"cluster default": configSetting(kmsg.ConfigResourceTypeTopic, "a", "retention.ms", kmsg.ConfigSourceDynamicDefaultBrokerConfig),
	"group":           configSetting(groupResource, "workers", "share.record.lock.duration.ms", kmsg.ConfigSourceGroupConfig),
	"quota": {
		serve: func(r *rig, value func() int) {
			on(r, func(req *kmsg.DescribeClientQuotasRequest) kmsg.Response {
				return &kmsg.DescribeClientQuotasResponse{Version: req.Version, Entries: []kmsg.DescribeClientQuotasResponseEntry{{
					Entity: []kmsg.DescribeClientQuotasResponseEntryEntity{{Type: "user", Name: new("u")}},
					Values: []kmsg.DescribeClientQuotasResponseEntryValue{{Key: "producer_byte_rate", Value: float64(value())}},
				}}}
			})
		},
		local: func(r *rig) string {
			return strconv.Itoa(int(r.image().ClientQuotas()[0].Values["producer_byte_rate"]))
		},
	},
}

func TestABrokerWithOutdatedSettingsChangesNothing(t *testing.T) {
	for name, s := range sourceSettings {
		t.Run(name, func(t *testing.T) {
			onTwoBrokers(t, func(r *rig) {
				serve := func(byBroker ...int) { s.serve(r, func() int { return byBroker[r.source.CurrentNode()] }) }
				serve(30000, 30000)
				r.pass()
				r.want(s.local(r), "30000")

				serve(30000, 20000)
				r.change(clusterv1.ChangeMirror_ACTION_PROMOTE)
				notes := r.passes(func() { r.want(s.local(r), "30000") })
				r.wantNote(notes, "PROMOTION_BLOCKED a: ")
				r.want(r.state("a"), statePromoting.String())
				r.electControllerWithoutSource()
				r.wantNote(r.pass(), "restart the broker that has lost its controller")

				serve(20000, 20000)
				r.change(clusterv1.ChangeMirror_ACTION_RESUME)
				r.wantNoNote(r.pass(), "lost its controller")
				r.want(s.local(r), "20000")
			})
		})
	}
}

func TestAChangeThatReachesTheBrokersInTurnIsNotNoted(t *testing.T) {
	settings := map[string]sourceSetting{"ACL": {
		serve: func(r *rig, value func() int) {
			on(r, func(req *kmsg.DescribeACLsRequest) kmsg.Response {
				return &kmsg.DescribeACLsResponse{Version: req.Version, Resources: []kmsg.DescribeACLsResponseResource{{
					ResourceType: kmsg.ACLResourceTypeGroup, ResourceName: strconv.Itoa(value()), ResourcePatternType: kmsg.ACLResourcePatternTypeLiteral,
					ACLs: []kmsg.DescribeACLsResponseResourceACL{
						{Principal: "User:u", Host: "*", Operation: kmsg.ACLOperationRead, PermissionType: kmsg.ACLPermissionTypeAllow},
					},
				}}}
			})
		},
		local: func(r *rig) (names string) {
			for b := range r.image().ACLs().All() {
				names += b.Name
			}
			return names
		},
	}, "topic": sourceSettings["topic"], "quota": sourceSettings["quota"]}
	for name, s := range settings {
		t.Run(name, func(t *testing.T) {
			onTwoBrokers(t, func(r *rig) {
				for value := 20000; value < 20010; value++ {
					arrival := time.Now().Add(200 * time.Millisecond)
					s.serve(r, func() int {
						if r.source.CurrentNode() == 1 && time.Now().Before(arrival) {
							return value - 1
						}
						return value
					})
					r.wantNoNote(r.pass(), "lost its controller")
					time.Sleep(time.Second)
					r.pass()
					r.want(s.local(r), strconv.Itoa(value))
				}
			})
		})
	}
}

func TestBrokersMayHaveDifferentDefaults(t *testing.T) {
	for _, sources := range [][]kmsg.ConfigSource{
		{kmsg.ConfigSourceStaticBrokerConfig, kmsg.ConfigSourceDefaultConfig},
		{kmsg.ConfigSourceDynamicBrokerConfig, kmsg.ConfigSourceDynamicDefaultBrokerConfig},
	} {
		onTwoBrokers(t, func(r *rig) {
			r.serveSetting(kmsg.ConfigResourceTypeTopic, "a", "retention.ms", func() (string, kmsg.ConfigSource) {
				return strconv.Itoa(1000 + int(r.source.CurrentNode())), sources[r.source.CurrentNode()]
			})
			r.wantNoNote(r.pass(), "lost its controller")
			r.want(r.state("a"), stateMirroring.String())
		})
	}
}

func TestABrokerThatLacksATopicDoesNotPreventItsCopy(t *testing.T) {
	onTwoBrokers(t, func(r *rig) {
		requests := 0
		on(r, func(req *kmsg.DescribeConfigsRequest) kmsg.Response {
			if requests++; requests == 1 || r.source.CurrentNode() == 0 {
				return nil
			}
			return &kmsg.DescribeConfigsResponse{Version: req.Version, Resources: []kmsg.DescribeConfigsResponseResource{
				{ResourceName: "a", ErrorCode: kerr.UnknownTopicOrPartition.Code},
			}}
		})
		r.pass()
		r.want(r.state("a"), stateMirroring.String())
	})
}
