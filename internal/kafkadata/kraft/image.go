package kraft

import (
	"cmp"
	"fmt"
	"slices"
	"strconv"
	"strings"
)

// Image is the metadata of a Kafka cluster. Most of its values are the records that would recreate them. Change it
// only with Apply.
type Image struct {
	Features       map[string]int16 // includes metadata.version
	KRaftVersion   int16
	Voters         []Voter // nil in a static quorum, whose voters are in the nodes' configuration
	ZkMigration    ZkMigrationState
	Brokers        map[int32]RegisterBroker
	Controllers    map[int32]RegisterController
	Topics         map[UUID]TopicImage
	TopicIDs       map[string]UUID
	Configs        map[Resource]map[string]string
	Quotas         map[string]ClientQuota // the key is opaque
	ACLs           map[UUID]AccessControlEntry
	Credentials    map[ScramUser]UserScramCredential
	Tokens         map[string]DelegationToken
	NextProducerID int64 // all lower IDs may be in use
}

// Resource is the owner of a dynamic configuration. The broker with an empty name has the cluster's defaults.
type Resource struct {
	Type int8
	Name string
}

const topicResource = 2

// ScramUser identifies a credential.
type ScramUser struct {
	Name      string
	Mechanism int8
}

// NewImage returns an empty image.
func NewImage() *Image {
	return &Image{
		Features:    map[string]int16{},
		Brokers:     map[int32]RegisterBroker{},
		Controllers: map[int32]RegisterController{},
		Topics:      map[UUID]TopicImage{},
		TopicIDs:    map[string]UUID{},
		Configs:     map[Resource]map[string]string{},
		Quotas:      map[string]ClientQuota{},
		ACLs:        map[UUID]AccessControlEntry{},
		Credentials: map[ScramUser]UserScramCredential{},
		Tokens:      map[string]DelegationToken{},
	}
}

// Apply applies a committed record, and keeps its slices. After an error, the image is unchanged. It rejects the
// records that delimit a transaction, which only Replay can resolve.
func (m *Image) Apply(record Record) error {
	switch r := record.Data.(type) {
	case FeatureLevel:
		m.setFeature(r)
	case QuorumVersion:
		m.KRaftVersion = r.KRaftVersion
	case Voters:
		m.Voters = r.Voters
	case ZkMigrationState:
		m.ZkMigration = r
	case RegisterBroker:
		m.Brokers[r.BrokerID] = r
	case BrokerRegistrationChange:
		return m.changeBroker(r)
	case FenceBroker:
		return m.changeBroker(BrokerRegistrationChange{BrokerID: r.ID, BrokerEpoch: r.Epoch, Fenced: 1})
	case UnfenceBroker:
		return m.changeBroker(BrokerRegistrationChange{BrokerID: r.ID, BrokerEpoch: r.Epoch, Fenced: -1})
	case UnregisterBroker:
		delete(m.Brokers, r.BrokerID)
	case RegisterController:
		m.Controllers[r.ControllerID] = r
	case UnregisterController:
		delete(m.Controllers, r.ControllerID)
	case Topic:
		return m.createTopic(r)
	case RemoveTopic:
		return m.removeTopic(r.TopicID)
	case Partition:
		return m.setPartition(r)
	case PartitionChange:
		return m.changePartition(r)
	case ClearELR:
		return m.clearELR(r.TopicName)
	case Config:
		m.setConfig(r)
	case ClientQuota:
		m.setQuota(r)
	case AccessControlEntry:
		m.ACLs[r.ID] = r
	case RemoveAccessControlEntry:
		delete(m.ACLs, r.ID)
	case UserScramCredential:
		m.Credentials[ScramUser{r.Name, r.Mechanism}] = r
	case RemoveUserScramCredential:
		delete(m.Credentials, ScramUser(r))
	case DelegationToken:
		m.Tokens[r.TokenID] = r
	case RemoveDelegationToken:
		delete(m.Tokens, r.TokenID)
	case ProducerIDs:
		m.NextProducerID = max(m.NextProducerID, r.NextProducerID)
	case NoOp, LeaderChange, SnapshotHeader, SnapshotFooter:
	case BeginTransaction, EndTransaction, AbortTransaction:
		return fmt.Errorf("%w: unexpected %s", ErrInconsistent, record.Type())
	default:
		return fmt.Errorf("%w %T", ErrUnknownType, r)
	}
	return nil
}

func (m *Image) setFeature(r FeatureLevel) {
	switch {
	case r.Name == "kraft.version": // Kafka ignores it; only the control record applies
	case r.FeatureLevel == 0:
		delete(m.Features, r.Name)
	default:
		m.Features[r.Name] = r.FeatureLevel
	}
}

func (m *Image) changeBroker(c BrokerRegistrationChange) error {
	b, ok := m.Brokers[c.BrokerID]
	if !ok || b.BrokerEpoch != c.BrokerEpoch {
		return fmt.Errorf("%w: broker %d is not registered with epoch %d", ErrInconsistent, c.BrokerID, c.BrokerEpoch)
	}
	if c.Fenced != 0 {
		b.Fenced = c.Fenced > 0
	}
	if c.InControlledShutdown != 0 {
		b.InControlledShutdown = true
	}
	if len(c.LogDirs) > 0 {
		b.LogDirs = c.LogDirs
	}
	update(&b.CordonedLogDirs, c.CordonedLogDirs)
	m.Brokers[b.BrokerID] = b
	return nil
}

// update applies a nullable list of a change record.
func update[T any](list *[]T, change []T) {
	if change != nil {
		*list = change
	}
}

func (m *Image) setConfig(r Config) {
	resource := Resource{r.ResourceType, r.ResourceName}
	switch values := m.Configs[resource]; {
	case r.Value == nil:
		if delete(values, r.Name); len(values) == 0 {
			delete(m.Configs, resource)
		}
	case values == nil:
		m.Configs[resource] = map[string]string{r.Name: *r.Value}
	default:
		values[r.Name] = *r.Value
	}
}

func (m *Image) setQuota(r ClientQuota) {
	// The order of an entity's parts has no meaning.
	r.Entity = slices.SortedStableFunc(slices.Values(r.Entity), func(a, b QuotaEntity) int {
		return cmp.Compare(a.EntityType, b.EntityType)
	})
	var key strings.Builder
	for _, e := range r.Entity {
		key.WriteString(strconv.Quote(e.EntityType))
		if e.EntityName != nil {
			key.WriteString("=" + strconv.Quote(*e.EntityName))
		}
	}
	key.WriteString(strconv.Quote(r.Key))
	if r.Remove {
		delete(m.Quotas, key.String())
	} else {
		m.Quotas[key.String()] = r
	}
}
