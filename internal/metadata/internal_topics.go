package metadata

// The internal topics, in which coordinators store their state.
const (
	OffsetsTopic          = "__consumer_offsets"
	TransactionStateTopic = "__transaction_state"
	ShareGroupStateTopic  = "__share_group_state"
	SchemaRegistryTopic   = "__schema_registry"
)

// InternalTopic is a topic name that is reserved for a coordinator.
type InternalTopic struct {
	Name string
	// Feature must be enabled before the topic can be created. Empty: the topic needs no feature.
	Feature string
}

var internalTopics = [...]InternalTopic{
	{Name: OffsetsTopic},
	{Name: TransactionStateTopic, Feature: TransactionVersion},
	{Name: ShareGroupStateTopic, Feature: ShareVersion},
	{Name: SchemaRegistryTopic, Feature: RegistryVersion},
}

// InternalTopics returns all reserved topic names, whether their features are enabled or not.
func InternalTopics() []InternalTopic {
	list := internalTopics
	return list[:]
}

// ReservedBy returns the internal topic that reserves a name. Names that differ only in '.' and '_' cannot coexist, so
// an internal topic reserves those variants of its name too.
func ReservedBy(name string) (InternalTopic, bool) {
	for _, t := range &internalTopics {
		if equalFoldDots(name, t.Name) {
			return t, true
		}
	}
	return InternalTopic{}, false
}

// Enabled reports whether the cluster's feature levels allow the topic to be created.
func (t InternalTopic) Enabled(img *Image) bool {
	return t.Feature == "" || img.FeatureLevel(t.Feature) > 0
}

// IsInternalTopic reports whether a topic belongs to a coordinator, so that only brokers write to it.
//
// Earlier releases let users create topics with reserved names. Such a topic remains an ordinary one, and the
// controller does not enable the feature while it exists. The result is therefore constant during a topic's lifetime.
func (i *Image) IsInternalTopic(name string) bool {
	t, ok := ReservedBy(name)
	return ok && name == t.Name && (t.Enabled(i) || i.TopicByName(name) == nil)
}
