package records

import (
	"cmp"
	"context"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/chronik-stream/chronik/internal/cli/command"
	"github.com/chronik-stream/chronik/internal/ops/messages"
	"github.com/chronik-stream/chronik/internal/ops/serde"
	"github.com/chronik-stream/chronik/internal/platform/text"
)

// selection decodes and filters the records that consume prints.
type selection struct {
	criteria messages.Criteria
	schemas  command.SchemaFlags

	filter  *messages.Filter
	decoder *serde.Decoder
	warn    func(format string, args ...any) // nil after the first warning
}

func (s *selection) addFlags(cmd *cobra.Command) {
	flags := cmd.Flags()
	command.TextVar(flags, &s.criteria.Text, "contains", "", "text", "print only records that contain this text, ignoring case")
	command.TextVar(flags, &s.criteria.Regexp, "match", "", "regexp", "print only records that match this regular expression")
	flags.StringArrayVar(&s.criteria.Fields, "where", nil, "print only records whose JSON field or header meets this `condition`, such as user.id=7; repeatable")
	command.ChoiceVar(flags, &s.criteria.In, "in", "", "part of a record that --contains, --match and --where search", messages.Parts...)
	s.schemas.Add(cmd)
}

func (s *selection) compile(cmd *cobra.Command, c *client) (err error) {
	if err := command.Filled(cmd, "contains", "match"); err != nil {
		return err
	}
	if s.filter, err = s.criteria.Compile(); err != nil {
		return err
	}
	s.warn = c.Notef
	s.decoder, err = s.schemas.Decoder(cmd)
	return err
}

// accept decodes r, and reports whether to print it.
func (s *selection) accept(ctx context.Context, r *kgo.Record) bool {
	s.decode(ctx, r)
	return s.filter.Match(r.Key, r.Value, r.Headers)
}

// decode replaces the key and value of r by their decoded forms.
func (s *selection) decode(ctx context.Context, r *kgo.Record) {
	key, value := s.decoder.Key(ctx, r), s.decoder.Value(ctx, r)
	if err := cmp.Or(value.Err, key.Err); err != nil && s.warn != nil {
		s.warn("chronik-server: warning: using the raw bytes of records that cannot be decoded, first %s-%d@%d: %s",
			r.Topic, r.Partition, r.Offset, text.Printable(err.Error()))
		s.warn = nil
	}
	r.Key, r.Value = key.Data, value.Data
}
