// Package translate turns the metadata of an Apache Kafka cluster into the image that an imported cluster starts
// with, and reports what is kept, translated, dropped or blocking.
//
// Its functions are pure. Metadata does not depend on a node's configuration, so equal copies of Kafka's log yield
// equal images on all nodes. Findings contain no secrets.
package translate
