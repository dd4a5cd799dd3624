package records

import (
	"context"
	"encoding/json"
	"fmt"
	"strings"
	"sync"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/chronik-stream/chronik/internal/cli/command"
	"github.com/chronik-stream/chronik/internal/client/serde"
	"github.com/chronik-stream/chronik/internal/client/subjects"
)

// schemaEncoding has the flags with which produce encodes JSON.
type schemaEncoding struct {
	registry   command.RegistryAddress
	key, value serde.Selection
}

func (s *schemaEncoding) addFlags(cmd *cobra.Command) {
	s.registry.Add(cmd)
	flags := cmd.Flags()
	for part, selection := range map[string]*serde.Selection{"key": &s.key, "value": &s.value} {
		command.TextVar(flags, &selection.Subject, part+"-subject", "", "subject", "encode JSON "+part+"s with a schema of this subject")
		flags.IntVar(&selection.Version, part+"-version", 0, "version `number` of --"+part+"-subject (default: the latest)")
		command.TextVar(flags, &selection.Message, part+"-message", "", "name", "Protobuf message of --"+part+"-subject (default: the first)")
		flags.BoolVar(&selection.InHeader, part+"-schema-header", false, "name the schema of --"+part+"-subject in a record header instead of a prefix")
	}
}

func (s *schemaEncoding) check(cmd *cobra.Command) error {
	changed := cmd.Flags().Changed
	for _, part := range []string{"key", "value"} {
		if version, _ := cmd.Flags().GetInt(part + "-version"); changed(part+"-version") && version < 1 {
			return command.Usagef("--%s-version %d: must be 1 or greater", part, version)
		}
		if (changed(part+"-version") || changed(part+"-message")) && !changed(part+"-subject") {
			return command.Usagef("--%s-version and --%[1]s-message need --%[1]s-subject", part)
		}
		if changed(part+"-schema-header") && !changed(part+"-subject") {
			return command.Usagef("--%s-schema-header needs --%[1]s-subject", part)
		}
	}
	if changed("schema-registry") && !changed("key-subject") && !changed("value-subject") {
		return command.Usagef("--schema-registry needs --value-subject or --key-subject, such as --value-subject TOPIC-value")
	}
	return command.Filled(cmd, "key-subject", "value-subject")
}

// encoded loads the schemas, and returns the records of next after encoding.
func (s *schemaEncoding) encoded(cmd *cobra.Command, c *command.Client, next nextRecord) (nextRecord, error) {
	if err := s.check(cmd); err != nil || s.key.Subject == "" && s.value.Subject == "" {
		return next, err
	}
	registry, err := c.Registry(cmd, s.registry)
	if err != nil {
		return nil, err
	}
	defer registry.Close()
	s.key.KeepsHeader = !cmd.Flags().Changed("key-schema-header")
	registry.RetryFor(c.Timeout)
	encoder, err := serde.NewEncoder(cmd.Context(), registry, s.key, s.value)
	registry.RetryFor(0)
	if err != nil {
		return nil, c.ExplainRegistryBesideKafka(err)
	}
	n, checkKeys := 0, sync.OnceFunc(func() { s.warnOfPlainKeys(cmd.Context(), c, registry) })
	return func() (*kgo.Record, error) {
		r, err := next()
		if err != nil {
			return nil, err
		}
		n++
		if s.key.Subject == "" && json.Valid(r.Key) {
			checkKeys()
		}
		if err := encoder.Encode(r); err != nil {
			return nil, fmt.Errorf("record %d: %w", n, err)
		}
		return r, nil
	}, nil
}

// warnOfPlainKeys covers a pipe from consume, which has decoded the keys too.
func (s *schemaEncoding) warnOfPlainKeys(ctx context.Context, c *command.Client, registry *subjects.Client) {
	topic, byTopic := strings.CutSuffix(s.value.Subject, "-value")
	if !byTopic {
		return
	}
	defer registry.Close()
	ctx, cancel := context.WithTimeout(ctx, c.Timeout)
	defer cancel()
	if _, err := registry.Versions(ctx, topic+"-key", false); err == nil {
		c.Warn(fmt.Sprintf("the keys are written as plain JSON, although the subject %q exists; add --key-subject to encode them", topic+"-key"))
	}
}
