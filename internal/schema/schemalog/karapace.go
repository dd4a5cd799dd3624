package schemalog

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/chronik-stream/chronik/internal/schema"
)

// Karapace can continue Confluent's topic, but applies only compatibility levels and the modes READWRITE and IMPORT. The other
// settings stay in the topic, and apply again if Confluent returns, which writes a record when it becomes the leader.

// WriterHeader is the record header in which Karapace names itself.
const WriterHeader = "X-Registry-Version"

const levelSetting, aliasSetting, normalizeSetting = "compatibilityLevel", "alias", "normalize"

// contractSettings add to the content of new versions, and thereby affect their IDs.
var contractSettings = []string{"defaultMetadata", "overrideMetadata", "defaultRuleSet", "overrideRuleSet"}

func (r Record) isByKarapace() bool { return strings.HasPrefix(r.Writer, "karapace") }

// Config returns the settings of a subject that the topic's last writer applies, or nil. They include normalization: Karapace
// ignores the order of members, so its producers still find the schemas that Confluent has sorted.
func (l *Log) Config(subject string) map[string]any {
	stored := l.Configs[subject]
	if !l.servedByKarapace {
		return stored
	}
	applied := map[string]any{}
	if level := stored[levelSetting]; level != nil && (subject != Global || l.hasGlobalConfig) { // allContexts is just a subject
		applied[levelSetting] = level
	}
	if normalize := stored[normalizeSetting]; normalize != nil {
		applied[normalizeSetting] = normalize
	}
	if alias := stored[aliasSetting]; alias != nil && l.needsAlias(subject) {
		applied[aliasSetting] = alias
	}
	if len(applied) == 0 {
		return nil
	}
	return applied
}

// needsAlias reports whether only its alias resolves the references to a name. Records from Confluent's time need those schemas.
func (l *Log) needsAlias(name string) bool {
	if len(l.subjects[name]) > 0 {
		return false
	}
	for _, s := range l.schemas {
		if slices.ContainsFunc(s.References, func(r schema.Reference) bool { return r.Subject == name }) {
			return true
		}
	}
	return false
}

// Mode returns the mode of a subject that the topic's last writer applies, or "".
func (l *Log) Mode(subject string) string {
	if mode := l.Modes[subject]; !l.servedByKarapace || mode == "READWRITE" || mode == "IMPORT" {
		return mode
	}
	return ""
}

// describeIgnored returns a warning of the settings that Config and Mode omit, or "". It lacks the global mode, which no copy sets.
func (l *Log) describeIgnored() string {
	if !l.servedByKarapace {
		return ""
	}
	var ignored []string
	var effect string
	names := slices.AppendSeq(slices.Collect(maps.Keys(l.Configs)), maps.Keys(l.Modes))
	slices.Sort(names)
	for _, subject := range slices.Compact(names) {
		stored, applied := l.Configs[subject], l.Config(subject)
		for _, setting := range slices.Sorted(maps.Keys(stored)) {
			switch {
			case stored[setting] == nil || applied[setting] != nil:
				continue
			case subject == Global:
				ignored = append(ignored, fmt.Sprintf("global %.40s", setting))
			default:
				ignored = append(ignored, fmt.Sprintf("%.40s of %.100q", setting, subject))
			}
			if slices.Contains(contractSettings, setting) {
				effect = "; a key that has received metadata or rules from them gets another ID in a further subject, " +
					"so import its version there before its producers start"
			}
		}
		if mode := l.Modes[subject]; subject != Global && mode != l.Mode(subject) {
			ignored = append(ignored, fmt.Sprintf("mode %.40s of %.100q", mode, subject))
		}
	}
	if len(ignored) == 0 {
		return ""
	}
	return fmt.Sprintf("Karapace has written the topic last, so the settings that it ignores are not copied (%d in all): %s; "+
		"if you need them, set them again%s", len(ignored), strings.Join(ignored[:min(len(ignored), maxWarnings)], ", "), effect)
}
