package state

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/chronik-stream/chronik/internal/schema"
)

// reservedProperty lists the field names that a schema must not use, separated by commas.
const reservedProperty = "confluent:reserved"

func enabled(setting *bool) bool { return setting != nil && *setting }

// checkNames applies validateNames, validateNewSchemas and validateFields to the names and defaults in a new version.
func (c *candidate) checkNames(config Config) error {
	if field, found := c.parsed.InvalidAvroDefault(false); found {
		return invalidSchema("the default of the field %.200q is not a number, so Java clients cannot parse the schema; "+
			`use a number, "NaN" or "Infinity".`, field)
	}
	setting := "validateNames"
	if enabled(config.ValidateNew) {
		setting = "validateNewSchemas"
		if field, found := c.parsed.InvalidAvroDefault(true); found {
			return invalidSchema("%s rejects the default of the field %.200q, because it does not have the field's type.", setting, field)
		}
	}
	if enabled(cmp.Or(config.ValidateNew, config.ValidateNames)) {
		if name, found := c.parsed.InvalidAvroName(); found {
			return invalidSchema("%s rejects the name %.200q; use ASCII letters, digits and underscores, "+
				"and do not start with a digit.", setting, name)
		}
	}
	if enabled(config.ValidateFields) && c.Type == schema.JSON {
		for _, name := range c.parsed.TopLevelFields() {
			if strings.HasPrefix(name, "$$") {
				return invalidSchema("validateFields rejects the property %.200q, because it starts with $$.", name)
			}
		}
	}
	return nil
}

// reservedConflicts applies validateFields: a reserved field stays reserved, and is not used. previous may be nil.
func (s *State) reservedConflicts(c *candidate, previous *Version) (messages []string) {
	reserved := c.Metadata.reservedFields()
	if previous != nil {
		for _, name := range s.SchemaOf(previous).Metadata.reservedFields() {
			if _, kept := slices.BinarySearch(reserved, name); !kept {
				messages = append(messages, fmt.Sprintf("The new schema omits the reserved field %s of version %d from %s.",
					name, previous.Number, reservedProperty))
			}
		}
	}
	for _, name := range sortedSet(c.parsed.TopLevelFields()) {
		if _, isReserved := slices.BinarySearch(reserved, name); isReserved {
			messages = append(messages, fmt.Sprintf("The new schema has a field that conflicts with the reserved field %s.", name))
		}
	}
	return messages
}

// reservedFields returns the names in reservedProperty, in order.
func (m *Metadata) reservedFields() (names []string) {
	for item := range strings.SplitSeq(m.property(reservedProperty), ",") {
		if name := strings.TrimSpace(item); name != "" {
			names = append(names, name)
		}
	}
	return sortedSet(names)
}
