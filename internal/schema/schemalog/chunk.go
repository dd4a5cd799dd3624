package schemalog

// Chunk is the result of one read of the topic in which another cluster stores its schemas.
type Chunk struct {
	// Topic is empty if the cluster has no such topic, or if it is skipped.
	Topic string
	// Skipped is why a topic that may exist is not read.
	Skipped string
	// Obstacle is why a topic that may exist cannot be read, although this cluster would serve its schemas.
	Obstacle string
	// Absent means that the source has no topic with schemas, although this cluster would serve them.
	Absent bool
	// First means that the records are the first of the topic, so that all earlier chunks are void.
	First   bool
	Records []Record
	// Last means that the topic had no further records.
	Last bool
}
