package schemas

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"

	"github.com/spf13/cobra"

	"github.com/chronik-stream/chronik/internal/cli/command"
	"github.com/chronik-stream/chronik/internal/client/properties"
	"github.com/chronik-stream/chronik/internal/client/subjects"
	"github.com/chronik-stream/chronik/internal/platform/text"
	"github.com/chronik-stream/chronik/internal/schema/protobuf"
)

// schemaFile has the flags that describe the schema in a file.
type schemaFile struct {
	kind       string
	references []string
	normalize  bool
}

const fileHelp = "The extension selects the type: .avsc is Avro, .proto is Protobuf, and .json is JSON Schema. For another file,\n" +
	"or - for standard input, set --type."

func (f *schemaFile) addFlags(cmd *cobra.Command) {
	cmd.Args = command.RangeArgs(2, 2, "a subject and a file")
	cmd.CompletionOptions.SetDefaultShellCompDirective(cobra.ShellCompDirectiveDefault)
	flags := cmd.Flags()
	command.ChoiceVar(flags, &f.kind, "type", "", "schema type", "auto", "avro", "protobuf", "json")
	flags.StringArrayVar(&f.references, "reference", nil, "registered schema that this one uses, as `name=subject[:version]`; repeatable")
	flags.BoolVar(&f.normalize, "normalize", false, "ignore the order of properties, imports and options")
}

var (
	typesByExtension = map[string]string{".avsc": "avro", ".proto": "protobuf", ".json": "json"}
	// avroRecord recognizes an Avro schema in a .json file. Its type is not valid in JSON Schema.
	avroRecord = regexp.MustCompile(`"type"\s*:\s*"record"`)
	// referenceSyntax lets the name, which may be a URL, and the subject contain colons.
	referenceSyntax = regexp.MustCompile(`^([^=]+)=(.+?)(?::(\d{1,9}|latest))?$`)
)

func (f *schemaFile) read(ctx context.Context, env *command.Env, registry *subjects.Client, path string) (s subjects.Schema, err error) {
	if path == "-" {
		s.Text, err = text.ReadSmall(env.In)
	} else {
		s.Text, err = properties.ReadText(path)
	}
	if err != nil {
		return s, command.Usagef("cannot read the schema from %s: %v", command.InputName(path), err)
	}
	if strings.TrimSpace(s.Text) == "" { // a registry would substitute the subject's latest schema, and report success
		return s, command.Usagef("cannot read the schema from %s: it is empty", command.InputName(path))
	}
	if isAPIDocument(s.Text) {
		return s, command.Usagef("%s is a request or response of the registry's API; pass only the text of its member \"schema\"", command.InputName(path))
	}
	kind := f.kind
	if kind == "auto" {
		kind = typesByExtension[strings.ToLower(filepath.Ext(path))]
		if kind == "" || kind == "json" && avroRecord.MatchString(s.Text) {
			return s, command.Usagef("cannot determine the schema type of %s; set --type", command.InputName(path))
		}
	}
	s.Type = strings.ToUpper(kind)
	if kind == "protobuf" {
		s.Text = protobuf.MarkAsFile(s.Text)
	}
	for _, value := range f.references {
		reference, err := resolveReference(ctx, registry, value)
		if err != nil {
			return s, err
		}
		s.References = append(s.References, reference)
	}
	return s, nil
}

// isAPIDocument recognizes the output of 'schema get --format json', which would be valid as a JSON schema that accepts everything.
func isAPIDocument(content string) bool {
	var members map[string]any
	if json.Unmarshal([]byte(content), &members) != nil {
		return false
	}
	_, hasText := members["schema"].(string)
	return hasText && members["type"] == nil && members["$schema"] == nil && members["properties"] == nil
}

// resolveReference replaces a missing version by the number of the latest one, which not every registry does.
func resolveReference(ctx context.Context, registry *subjects.Client, value string) (subjects.Reference, error) {
	parts := referenceSyntax.FindStringSubmatch(value)
	if parts == nil {
		return subjects.Reference{}, command.Usagef("--reference %s: expected name=subject[:version], such as geo.City=city:1", value)
	}
	number, err := strconv.Atoi(parts[3])
	if err != nil {
		latest, err := registry.Version(ctx, parts[2], subjects.Latest, false)
		if number = latest.Number; err != nil {
			return subjects.Reference{}, fmt.Errorf("--reference %s: %w", value, err)
		}
	}
	return subjects.Reference{Name: parts[1], Subject: parts[2], Version: number}, nil
}

func (c connection) register() *cobra.Command {
	var file schemaFile
	cmd := &cobra.Command{
		Use:   "register SUBJECT FILE",
		Short: "Add a schema to a subject",
		Long:  "Registers a schema as the next version of a subject. If the subject has the schema already, it prints that version.\n\n" + fileHelp,
		Example: "  chronik-server schema register orders-value order.avsc\n" +
			"  chronik-server schema register trips-value trip.proto --reference geo/city.proto=city:1",
	}
	file.addFlags(cmd)
	return c.withRegistry(cmd, func(ctx context.Context, registry *subjects.Client, args []string) error {
		schema, err := file.read(ctx, c.Env, registry, args[1])
		if err != nil {
			return err
		}
		v, err := registry.Register(ctx, args[0], schema, file.normalize)
		if subjects.Status(err) == http.StatusConflict {
			return fmt.Errorf("%w; change the schema, or the subject's level with 'chronik-server schema config'", err)
		} else if err != nil {
			return err
		}
		if schema.Type == "PROTOBUF" && protobuf.NeedsNormalizingWriters(v.Text) {
			c.Warn(fmt.Sprintf("with ID %d, a record of a nested message after a map can decode as another type, unless Java serializers "+
				`with normalize.schemas=true write it; for other producers, follow "Replace an ambiguous version" in docs/applications/protobuf.md`, v.ID))
		}
		return c.Print(command.Result{
			Value: row{v.Subject, v.Number, v.ID, v.GUID, schema.Type, false, v.Unparsed}, Names: []string{strconv.Itoa(v.ID)},
			Table: func(t *command.Table) { t.Line("%s version %d has ID %d", v.Subject, v.Number, v.ID) },
		})
	})
}

func (c connection) check() *cobra.Command {
	var (
		file    schemaFile
		version versionFlag
	)
	cmd := &cobra.Command{
		Use:     "check SUBJECT FILE",
		Short:   "Test whether a schema is compatible with a subject",
		Long:    "Applies the subject's compatibility level without registering the schema. The exit code is 3 if the schema is\nincompatible.\n\n" + fileHelp,
		Example: "  chronik-server schema check orders-value order.avsc",
	}
	file.addFlags(cmd)
	cmd.Flags().Var(&version, "version", "compare with this version only")
	return c.withRegistry(cmd, func(ctx context.Context, registry *subjects.Client, args []string) error {
		schema, err := file.read(ctx, c.Env, registry, args[1])
		if err != nil {
			return err
		}
		verdict, err := registry.Check(ctx, args[0], int(version), schema, file.normalize)
		if version == 0 && subjects.Status(err) == http.StatusNotFound && !subjects.IsNotFound(err) {
			return fmt.Errorf("%w; if the registry is Karapace, add --version latest", err)
		}
		if err != nil {
			return err
		}
		if _, err := registry.Versions(ctx, args[0], false); subjects.IsNotFound(err) { // a misspelled subject accepts everything
			c.Warn(fmt.Sprintf("subject %q has no versions to compare with", args[0]))
		}
		if err = c.Print(verdictResult(verdict)); !verdict.Compatible {
			return errors.Join(command.Exit(command.ExitUnhealthy), err)
		}
		return err
	})
}

func verdictResult(v subjects.Verdict) command.Result {
	word := "incompatible"
	if v.Compatible {
		word = "compatible"
	}
	value := struct {
		Compatible bool     `json:"compatible"`
		Messages   []string `json:"messages"`
	}{v.Compatible, append([]string{}, v.Messages...)}
	return command.Result{Value: value, Names: []string{word}, Table: func(t *command.Table) {
		t.Line("%s", word)
		for _, message := range v.Messages {
			if !strings.HasPrefix(message, "{oldSchema:") { // the whole text of the other version
				t.Line("  %s", message)
			}
		}
	}}
}
