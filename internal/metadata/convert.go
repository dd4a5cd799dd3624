package metadata

import (
	"maps"
	"slices"

	clusterv1 "github.com/chronik-stream/chronik/proto/cluster/v1"
	metadatav1 "github.com/chronik-stream/chronik/proto/metadata/v1"
)

// toID converts an id whose length CheckRecords has checked; a missing one is zero.
func toID(b []byte) ID {
	var id ID
	copy(id[:], b)
	return id
}

// toIDs converts n ids; missing ones are zero.
func toIDs(list [][]byte, n int) []ID {
	ids := make([]ID, n)
	for i := range min(n, len(list)) {
		ids[i] = toID(list[i])
	}
	return ids
}

func idBytes(ids []ID) [][]byte {
	list := make([][]byte, len(ids))
	for i := range ids {
		list[i] = ids[i][:]
	}
	return list
}

// sortedIDs converts ids, sorts them and removes duplicates.
func sortedIDs(list [][]byte) []ID {
	ids := toIDs(list, len(list))
	slices.SortFunc(ids, compareID)
	return slices.Compact(ids)
}

func brokerOf(r *metadatav1.Broker) *Broker {
	b := &Broker{
		ID:                   r.GetId(),
		Incarnation:          toID(r.GetIncarnation()),
		Epoch:                r.GetEpoch(),
		Directories:          sortedIDs(r.GetDirectories()),
		MetadataDirectory:    toID(r.GetMetadataDirectory()),
		BootID:               r.GetBootId(),
		RaftAddr:             r.GetRaftAddress(),
		Rack:                 r.GetRack(),
		Fenced:               r.GetFenced(),
		InControlledShutdown: r.GetInControlledShutdown(),
		Storage:              r.GetStorage(),
		Roles:                Roles(r.GetRoles()),
		Cordoned:             r.GetCordoned(),
		Store:                r.GetStore(),
		StoreError:           r.GetStoreError(),
		Registry:             r.GetRegistry(),
	}
	for _, s := range r.GetImpaired() {
		b.Impaired = append(b.Impaired, DirectoryState{toID(s.GetId()), s.GetStorage()})
	}
	for _, l := range r.GetListeners() {
		b.Listeners = append(b.Listeners, Listener{
			Name: l.GetName(), Host: l.GetHost(), Port: l.GetPort(), SecurityProtocol: int16(l.GetSecurityProtocol()),
		})
	}
	for _, f := range r.GetFeatures() {
		b.Features = append(b.Features, FeatureRange{Name: f.GetName(), Min: f.GetMin(), Max: f.GetMax()})
	}
	return b
}

// BrokerRecord is the record of a registration. With epoch 0 in the log, the
// epoch becomes the index of its entry.
func BrokerRecord(b *Broker) *Record {
	r := &metadatav1.Broker{
		Id:                   b.ID,
		Incarnation:          b.Incarnation[:],
		Epoch:                b.Epoch,
		Directories:          idBytes(b.Directories),
		BootId:               b.BootID,
		RaftAddress:          b.RaftAddr,
		Rack:                 b.Rack,
		Fenced:               b.Fenced,
		InControlledShutdown: b.InControlledShutdown,
		Storage:              b.Storage,
		Roles:                clusterv1.Roles(b.Roles),
		Cordoned:             b.Cordoned,
		Store:                b.Store,
		StoreError:           b.StoreError,
		Registry:             b.Registry,
	}
	if b.HasSeveralDirectories() {
		r.MetadataDirectory = b.MetadataDirectory[:]
	}
	for _, s := range b.Impaired {
		r.Impaired = append(r.Impaired, &clusterv1.DirectoryState{Id: s.ID[:], Storage: s.Storage})
	}
	for _, l := range b.Listeners {
		r.Listeners = append(r.Listeners, &clusterv1.Listener{
			Name: l.Name, Host: l.Host, Port: l.Port, SecurityProtocol: int32(l.SecurityProtocol),
		})
	}
	for _, f := range b.Features {
		r.Features = append(r.Features, &clusterv1.FeatureRange{Name: f.Name, Min: f.Min, Max: f.Max})
	}
	return &Record{Kind: &metadatav1.Record_Broker{Broker: r}}
}

// TopicRecord is the record of a new topic; those of its partitions follow.
func TopicRecord(id ID, name string, importEpochs ...int32) *Record {
	return &Record{Kind: &metadatav1.Record_Topic{Topic: &metadatav1.Topic{Id: id[:], Name: name, ImportEpochs: importEpochs}}}
}

func partitionOf(r *metadatav1.Partition) *Partition {
	return &Partition{
		Index:          r.GetIndex(),
		Leader:         r.GetLeader(),
		LeaderEpoch:    r.GetLeaderEpoch(),
		PartitionEpoch: r.GetPartitionEpoch(),
		Replicas:       slices.Clone(r.GetReplicas()),
		Directories:    toIDs(r.GetDirectories(), len(r.GetReplicas())),
		ISR:            slices.Clone(r.GetIsr()),
		LastKnownELR:   slices.Clone(r.GetLastKnownElr()),
		Recovering:     r.GetRecovery() == metadatav1.Recovery_RECOVERY_RECOVERING,
		ELR:            slices.Clone(r.GetElr()),
		Adding:         slices.Clone(r.GetAdding()),
		Removing:       slices.Clone(r.GetRemoving()),
		Durable:        r.GetDurable(),
		Pinned:         r.GetPinned(),
		Balancing:      r.GetBalancing(),
		Restoring:      r.GetRestoring(),
		Barrier:        barrierOf(r.GetBarrier()),
	}
}

// PartitionRecord is the record of a whole partition.
func PartitionRecord(topic ID, p *Partition) *Record {
	r := &metadatav1.Partition{
		TopicId:        topic[:],
		Index:          p.Index,
		Leader:         p.Leader,
		LeaderEpoch:    p.LeaderEpoch,
		PartitionEpoch: p.PartitionEpoch,
		Replicas:       p.Replicas,
		Isr:            p.ISR,
		LastKnownElr:   p.LastKnownELR,
		Elr:            p.ELR,
		Adding:         p.Adding,
		Removing:       p.Removing,
		Durable:        p.Durable,
		Pinned:         p.Pinned,
		Balancing:      p.Balancing,
		Restoring:      p.Restoring,
		Barrier:        p.Barrier.Message(),
	}
	if slices.ContainsFunc(p.Directories, func(id ID) bool { return id != ID{} }) {
		r.Directories = idBytes(p.Directories)
	}
	if p.Recovering {
		r.Recovery = metadatav1.Recovery_RECOVERY_RECOVERING
	}
	return &Record{Kind: &metadatav1.Record_Partition{Partition: r}}
}

// ConfigRecord is the record that sets configs of a topic; nil if there are none.
func ConfigRecord(topic string, configs map[string]string) *Record {
	return configRecord(ResourceTopic, topic, configs)
}

// Record returns the record that sets the resource's configuration; nil if it has none.
func (r *Resource) Record() *Record { return configRecord(r.Type, r.Name, r.Configs) }

func configRecord(kind ResourceType, resource string, configs map[string]string) *Record {
	if len(configs) == 0 {
		return nil
	}
	c := &metadatav1.Config{Type: metadatav1.ConfigType(kind), Name: resource}
	for _, name := range slices.Sorted(maps.Keys(configs)) {
		value := configs[name]
		c.Entries = append(c.Entries, &metadatav1.Config_Entry{Name: name, Value: &value})
	}
	return &Record{Kind: &metadatav1.Record_Config{Config: c}}
}

func resultRecord(r *Result) *Record {
	return &Record{Kind: &metadatav1.Record_CommandResult{CommandResult: &metadatav1.CommandResult{
		RequestId: &clusterv1.RequestId{Node: r.Node, Incarnation: r.Incarnation[:], Sequence: r.Sequence},
		Answer:    r.Answer,
		Index:     r.Index,
	}}}
}

func encodeInitialVoters(initialVoters []InitialVoter) []*clusterv1.Founder {
	var list []*clusterv1.Founder
	for _, f := range initialVoters {
		list = append(list, &clusterv1.Founder{NodeId: f.Node, DirectoryId: f.Directory[:]})
	}
	return list
}

func sortedKeys[V any](m map[int32]V) []int32 { return slices.Sorted(maps.Keys(m)) }
