package protobuf

import (
	"regexp"
	"slices"
	"strings"

	"google.golang.org/protobuf/types/descriptorpb"
)

// The parser of Confluent's Java client accepts a proto2 group only if it has plain fields and no options, and declares no type
// for it. Confluent's registry prints each group as a message field, so Java reads the other fields of such a record.

var (
	groupStart = regexp.MustCompile(`^ *(?:(?:optional|required|repeated) )?group ([A-Z]\w*) = \d+ (.*)$`)
	plainField = regexp.MustCompile(`^ *(?:optional|required|repeated) [\w.]+ \w+ = \d+(?: \[.*)?;$`)
)

// hasComplexGroup reports whether a canonical text has a group that Java cannot parse or resolve.
func hasComplexGroup(text string) bool {
	if !groupField.MatchString(text) {
		return false
	}
	lines := strings.Split(text, "\n")
	for i, line := range lines {
		group := groupStart.FindStringSubmatch(line)
		if group == nil {
			continue
		}
		name, rest := group[1], group[2]
		if strings.HasPrefix(rest, "[") || strings.Contains(text, "."+name+" ") {
			return true
		}
		end := slices.IndexFunc(lines[i+1:], func(member string) bool { return member != "" && !plainField.MatchString(member) })
		if rest == "{" && end >= 0 && strings.TrimSpace(lines[i+1+end]) != "}" {
			return true
		}
	}
	return false
}

// withGroupsAsMessages returns s if Java would then resolve a message index differently than the writers.
func (s *Schema) withGroupsAsMessages() *Schema {
	file := s.javaDescriptor()
	eachPart(file, groupToMessage)
	if converted := s.withoutEdition(file); !s.Ambiguous() && !converted.Ambiguous() {
		return converted
	}
	return s
}

func groupToMessage(f *descriptorpb.FieldDescriptorProto) {
	if f.GetType() == descriptorpb.FieldDescriptorProto_TYPE_GROUP {
		f.Type = descriptorpb.FieldDescriptorProto_TYPE_MESSAGE.Enum()
	}
}
