package telemetry

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"google.golang.org/protobuf/encoding/protowire"
)

// This file edits OTLP messages in their wire format. Decoded into generated types, a push of many empty messages
// would occupy about a hundred times its size, and the broker has no use for the data points.

// Field numbers from opentelemetry-proto. All these fields are length-delimited.
const (
	fieldResourceMetrics = 1 // of both MetricsData and ExportMetricsServiceRequest
	fieldResource        = 1 // of ResourceMetrics
	fieldScopeMetrics    = 2 // of ResourceMetrics
	fieldSchemaURL       = 3 // of ResourceMetrics
	fieldAttributes      = 1 // of Resource
	fieldKey             = 1 // of KeyValue
	fieldValue           = 2 // of KeyValue
	fieldStringValue     = 1 // of AnyValue
)

// maxResources bounds how often the labels are repeated in one push. Known clients send one distinct resource.
const maxResources = 64

// resource is what a ResourceMetrics message contains besides its metrics.
type resource struct {
	attributes string // encoded as a Resource
	schemaURL  string
}

// addLabels converts MetricsData to an export request in which every resource has the labels as attributes. They
// replace the client's attributes of the same names. Equal resources are merged, because the Java client repeats its
// resource for each metric.
func addLabels(data []byte, labels map[string]string) ([]byte, error) {
	var order []resource
	scopesOf := map[resource][]byte{}
	err := eachField(data, fieldResourceMetrics, func(message []byte) error {
		r, err := parseResource(message, labels)
		if err != nil {
			return err
		}
		scopes, known := scopesOf[r]
		if !known {
			if order = append(order, r); len(order) > maxResources {
				return fmt.Errorf("more than %d distinct resources", maxResources)
			}
		}
		err = eachField(message, fieldScopeMetrics, func(scope []byte) error {
			scopes = appendField(scopes, fieldScopeMetrics, scope)
			return nil
		})
		scopesOf[r] = scopes
		return err
	})
	if err != nil {
		return nil, err
	}
	var request []byte
	added := encodeAttributes(labels)
	for _, r := range order {
		message := appendField(nil, fieldResource, append([]byte(r.attributes), added...))
		message = append(message, scopesOf[r]...)
		if r.schemaURL != "" {
			message = appendField(message, fieldSchemaURL, []byte(r.schemaURL))
		}
		request = appendField(request, fieldResourceMetrics, message)
	}
	return request, nil
}

// parseResource returns the resource of a ResourceMetrics message, without the attributes that are named in omit.
func parseResource(message []byte, omit map[string]string) (resource, error) {
	var kept []byte
	err := eachField(message, fieldResource, func(part []byte) error { // protobuf merges the occurrences of a message field
		return eachField(part, fieldAttributes, func(attribute []byte) error {
			key, err := stringField(attribute, fieldKey)
			if _, omitted := omit[key]; !omitted {
				kept = appendField(kept, fieldAttributes, attribute)
			}
			return err
		})
	})
	if err != nil {
		return resource{}, err
	}
	schemaURL, err := stringField(message, fieldSchemaURL)
	return resource{string(kept), schemaURL}, err
}

// encodeAttributes returns a Resource with string attributes.
func encodeAttributes(attributes map[string]string) (out []byte) {
	for _, key := range slices.Sorted(maps.Keys(attributes)) {
		text := strings.ToValidUTF8(attributes[key], "\uFFFD") // protobuf requires it, and a client id may be any bytes
		value := appendField(nil, fieldStringValue, []byte(text))
		out = appendField(out, fieldAttributes, appendField(appendField(nil, fieldKey, []byte(key)), fieldValue, value))
	}
	return out
}

// eachField calls visit for every occurrence of a length-delimited field, and skips other fields.
func eachField(message []byte, want protowire.Number, visit func([]byte) error) error {
	for len(message) > 0 {
		number, kind, tagLen := protowire.ConsumeTag(message)
		if tagLen < 0 {
			return protowire.ParseError(tagLen)
		}
		// OTLP has no groups, and skipping nested ones would recurse.
		if kind == protowire.StartGroupType || number == want && kind != protowire.BytesType {
			return fmt.Errorf("field %d has unexpected wire type %d", number, kind)
		}
		message = message[tagLen:]
		valueLen := protowire.ConsumeFieldValue(number, kind, message)
		if valueLen < 0 {
			return protowire.ParseError(valueLen)
		}
		if number == want {
			value, _ := protowire.ConsumeBytes(message)
			if err := visit(value); err != nil {
				return err
			}
		}
		message = message[valueLen:]
	}
	return nil
}

// stringField returns the last occurrence of a field, as a protobuf decoder does.
func stringField(message []byte, number protowire.Number) (string, error) {
	var last []byte
	err := eachField(message, number, func(value []byte) error {
		last = value
		return nil
	})
	return string(last), err
}

func appendField(dst []byte, number protowire.Number, value []byte) []byte {
	return protowire.AppendBytes(protowire.AppendTag(dst, number, protowire.BytesType), value)
}
