package records

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/chronik-stream/chronik/internal/cli/command"
	"github.com/chronik-stream/chronik/internal/client"
	"github.com/chronik-stream/chronik/internal/client/messages"
	"github.com/chronik-stream/chronik/internal/client/serde"
	"github.com/chronik-stream/chronik/internal/platform/text"
	"github.com/chronik-stream/chronik/internal/schema"
)

// selection decodes and filters the records of consume and replay.
type selection struct {
	criteria                  messages.Criteria
	schemas                   command.SchemaFlags
	keyAs, valueAs, headersAs string
	reproducible              bool // the output is an input of produce --json
	typeNames                 bool

	query   messages.Query
	tally   messages.Tally
	decoded serde.Decoded // of the last record
	warn    func(format string, args ...any)
}

func (s *selection) addFlags(cmd *cobra.Command) {
	flags := cmd.Flags()
	command.TextVar(flags, &s.criteria.Text, "contains", "", "text", "only records that contain this text, ignoring case")
	command.TextVar(flags, &s.criteria.Regexp, "match", "", "regexp", "only records that match this regular expression")
	flags.StringArrayVar(&s.criteria.Fields, "where", nil, "only records whose JSON fields or headers meet this `condition`, such as 'id=7 || total>100'; repeatable")
	command.ChoiceVar(flags, &s.criteria.In, "in", "", "part of a record that --contains, --match and --where search", messages.Parts...)
	flags.BoolVar(&s.criteria.Tombstones, "tombstones", false, "only records with a null value")
	decoders := "; one of " + strings.Join(serde.Choices, ", ")
	command.TextVar(flags, &s.keyAs, "key-as", "", "decoder", "decoder of keys"+decoders)
	command.TextVar(flags, &s.valueAs, "value-as", "", "decoder", "decoder of values"+decoders)
	command.TextVar(flags, &s.headersAs, "headers-as", "", "decoder", "decoder of header values"+decoders)
	for _, name := range []string{"key-as", "value-as", "headers-as"} {
		_ = cmd.RegisterFlagCompletionFunc(name, cobra.FixedCompletions(serde.Choices, cobra.ShellCompDirectiveNoFileComp))
	}
	s.schemas.Add(cmd)
}

func (s *selection) compile(cmd *cobra.Command, c *connection) error {
	filter, errFilter := s.criteria.Compile()
	decoder, errSchemas := s.schemas.Decoder(cmd, c.Client)
	err := cmp.Or(command.Filled(cmd, "contains", "match"), errFilter, errSchemas)
	if err != nil {
		return err
	}
	c.Warn(filter.Warnings()...)
	s.query.Filter, s.warn = filter, c.Notef
	decoder.TypeNames = s.typeNames
	s.query.Decoder, err = decoder.WithChoices(s.keyAs, s.valueAs, s.headersAs)
	if err == nil && s.typeNames && !s.query.Decoder.UsesSchemas() {
		return command.Usagef("--type-names needs a schema; add --schema-registry, --value-schema or --key-schema, " +
			"and omit the --value-as or --key-as that overrides it")
	}
	return err
}

// accept replaces the content of r by its decoded form, and reports whether to print it. If the user has interrupted
// the wait for its schema, r must be neither printed nor committed.
func (s *selection) accept(ctx context.Context, r *kgo.Record) (matches, interrupted bool) {
	before := s.tally
	matches = s.query.Examine(ctx, messages.Record{Record: r}, &s.decoded, &s.tally)
	if s.decoded.Problem() != nil && ctx.Err() != nil {
		s.tally = before
		return false, true
	}
	if s.tally.Undecoded == 1 && s.decoded.Problem() != nil {
		effect := "using the raw bytes of records and fields that cannot be decoded"
		if errors.Is(s.decoded.Problem(), serde.ErrDoubtful) {
			effect = "decoding ambiguous records"
		}
		s.warn("chronik-server: warning: %s, first %s-%d@%d: %s",
			effect, r.Topic, r.Partition, r.Offset, text.Printable(s.tally.DecodeErr.Error()))
	}
	if s.reproducible { // with such a header, a deserializer would read the decoded text as Avro or Protobuf
		stale := s.decoded.StaleHeaders(r)
		s.decoded.Headers = slices.DeleteFunc(s.decoded.Headers, func(h kgo.RecordHeader) bool { return slices.Contains(stale, h.Key) })
	}
	r.Key, r.Value, r.Headers = s.decoded.Key.Data, s.decoded.Value.Data, s.decoded.Headers
	return matches, false
}

// toJSON converts the record that accept has just decoded.
func (s *selection) toJSON(r *kgo.Record) messages.RecordJSON {
	j := messages.JSON(r)
	j.KeySchemaInHeader = s.decoded.Key.InHeader && !slices.ContainsFunc(r.Headers, func(h kgo.RecordHeader) bool { return h.Key == schema.KeyHeader })
	return j
}

func (s *selection) reportUndecoded() {
	if s.tally.Undecoded > 0 {
		s.warn("chronik-server: warning: could not fully decode %d of %s", s.tally.Undecoded, client.Plural(s.tally.Records, "record"))
	}
}
