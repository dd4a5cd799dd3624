package validation

import (
	"fmt"
	"slices"
	"time"

	"github.com/chronik-stream/chronik/internal/config"
	"github.com/chronik-stream/chronik/internal/platform/clock"
	"github.com/chronik-stream/chronik/internal/record"
	"github.com/chronik-stream/chronik/internal/schema"
)

// maxMissing bounds the schemas of one Lookup. Arbitrary bytes may look like any number of IDs.
const maxMissing = 16

// Enabled reports whether a topic validates its records.
func Enabled(t *config.Topic) bool { return t.KeySchemaValidation || t.ValueSchemaValidation }

// Check validates a batch for a topic. records is the result of the batch's Open. The error is a *record.RejectedError for
// invalid records, ErrLookup, ErrUnavailable, or record.ErrTooLarge if the payloads take too long.
func (v *Validator) Check(r *Request, topic string, t *config.Topic, b record.Batch, records []byte) error {
	r.missing, r.compile = r.missing[:0], false
	c := check{Validator: v, request: r, topic: topic, payloads: t.PayloadValidation}
	key := field{name: "key", header: schema.KeyHeader, strategy: config.ParseSubjectStrategy(t.KeySubjectStrategy)}
	value := field{name: "value", header: schema.ValueHeader, strategy: config.ParseSubjectStrategy(t.ValueSubjectStrategy)}
	err := b.CheckEach(records, func(rec record.Record) (why string, _ error) {
		if t.KeySchemaValidation && rec.Key != nil {
			why = c.field(&key, rec.Key, rec.Headers)
		}
		if t.ValueSchemaValidation && rec.Value != nil && why == "" {
			why = c.field(&value, rec.Value, rec.Headers)
		}
		return why, c.abort
	})
	// A batch that is known to be invalid still gets one lookup, so that the response can name its other invalid records.
	if len(r.missing) > 0 && c.abort == nil && (err == nil || !r.repeated) {
		return ErrLookup
	}
	r.repeated = false
	switch {
	case err != nil:
		v.metrics.rejected.Inc()
		return err
	case c.unavailable != nil:
		v.metrics.unavailable.Inc()
		return fmt.Errorf("%w: %s", ErrUnavailable, c.unavailable.Error()) // the cause must not decide the error code
	}
	v.metrics.accepted.Inc()
	return nil
}

// check is one pass over a batch.
type check struct {
	*Validator
	request  *Request
	topic    string
	payloads bool

	unavailable error        // why a record could not be decided
	abort       error        // stops the pass
	lastJSON    time.Time    // when the previous JSON payload started; zero before the first
	effort      clock.Effort // since the first JSON payload
}

// field is the key or the value of a topic's records.
type field struct {
	name, header string
	strategy     config.SubjectStrategy

	// Most records have the schema of their predecessor.
	key        schema.Key
	known      result
	matches    bool
	recordName string // the record name for which matches was computed
}

// field returns why a key or value is invalid. It returns "" if it is valid, or if it has recorded that it cannot decide.
func (c *check) field(f *field, data []byte, headers record.Headers) (why string) {
	frame, body, err := schema.ParseFrame(headers.Last(f.header), data)
	if err != nil {
		return fmt.Sprintf("the %s has no valid schema ID or GUID in its prefix or in the header %s; use a schema registry serializer",
			f.name, f.header)
	}
	if frame.Key != f.key || f.known.entry == nil {
		f.key, f.known, f.matches = frame.Key, c.find(frame.Key), false
	}
	e, named := f.known.entry, f.strategy != config.TopicNameStrategy
	if e == nil {
		return c.mismatch(f, "")
	}
	var s *schema.Schema
	if named || c.payloads {
		switch compiled := e.compiled.Load(); {
		case compiled == nil:
			c.postpone(f)
			return ""
		case compiled.err != nil:
			return fmt.Sprintf("the %s has schema %v, which the broker cannot compile: %v", f.name, f.key, compiled.err)
		default:
			s = compiled.schema
		}
	}
	var recordName string
	if named {
		if recordName, err = s.RecordName(frame, body); err != nil {
			return fmt.Sprintf("the %s has no record name in schema %v: %v", f.name, f.key, err)
		}
	}
	if !f.matches || recordName != f.recordName {
		var buffer [128]byte
		_, f.matches = e.subjects[string(f.appendSubject(buffer[:0], c.topic, recordName))]
		f.recordName = recordName
		if !f.matches {
			return c.mismatch(f, recordName)
		}
	}
	if c.payloads {
		if err := c.payload(s, frame, body); err != nil {
			return fmt.Sprintf("the %s does not match schema %v: %v", f.name, f.key, err)
		}
	}
	return ""
}

func (f *field) appendSubject(to []byte, topic, recordName string) []byte {
	switch f.strategy {
	case config.RecordNameStrategy:
		return append(to, recordName...)
	case config.TopicRecordNameStrategy:
		return append(append(append(to, topic...), '-'), recordName...)
	default:
		return append(append(append(to, topic...), '-'), f.name...)
	}
}

func (c *check) find(key schema.Key) result {
	if found, ok := c.request.results[key]; ok {
		return found
	}
	return result{entry: c.cached(key)}
}

// mismatch handles a schema that is not known to belong to the subject.
func (c *check) mismatch(f *field, recordName string) (why string) {
	switch {
	case f.known.err != nil:
		c.unavailable = f.known.err
		return ""
	case !f.known.confirmed:
		c.postpone(f)
		return ""
	case f.strategy != config.TopicNameStrategy && f.known.entry == nil:
		return fmt.Sprintf("the %s has schema %v, which is not registered", f.name, f.key)
	}
	return fmt.Sprintf("the %s has schema %v, which is not registered under the subject %q", f.name, f.key,
		f.appendSubject(nil, c.topic, recordName))
}

// postpone leaves the field's schema to Lookup.
func (c *check) postpone(f *field) {
	r := c.request
	if len(r.missing) < maxMissing && !slices.Contains(r.missing, f.key) {
		r.missing = append(r.missing, f.key)
	}
	r.compile = r.compile || c.payloads || f.strategy != config.TopicNameStrategy
}

// payload decodes a key or value. The patterns of a JSON schema may be slow for each record, and other batches wait for
// this one's slot, so JSON has a time limit.
func (c *check) payload(s *schema.Schema, frame schema.Frame, body []byte) error {
	if s.Type() == schema.JSON {
		now := time.Now()
		if !c.lastJSON.IsZero() && c.effort.Add(now.Sub(c.lastJSON)) >= c.payloadTimeout {
			c.abort = errSlowPayloads
			return nil
		}
		c.lastJSON = now
	}
	return s.Validate(frame, body)
}

var errSlowPayloads = fmt.Errorf("%w: the JSON payloads take too long to validate; send smaller batches, or simplify the schema",
	record.ErrTooLarge)
