package problem

import (
	"fmt"
	"strings"
)

// namedPartitions is how many partitions a line names.
const namedPartitions = 5

// Summarize returns one line for each distinct message, in order of appearance. A problem that several nodes report
// counts once.
func Summarize(problems []Problem) (failures, warnings []string) {
	var causes []Problem
	affected := map[Problem][]string{}
	seen := map[Problem]bool{}
	for _, p := range problems {
		name := strings.TrimSpace(fmt.Sprintf("%s-%d %s", p.Topic, p.Partition, p.Detail))
		if p.Partition == WholeTopic {
			name = strings.TrimSpace(p.Topic + " " + p.Detail)
		}
		p.Detail = ""
		if seen[p] {
			continue
		}
		seen[p] = true
		cause := Problem{Kind: p.Kind, Warning: p.Warning, Partition: min(p.Partition, 0), Group: p.Group, Message: p.Message}
		if len(affected[cause]) == 0 {
			causes = append(causes, cause)
		}
		if p.Topic != "" {
			affected[cause] = append(affected[cause], name)
		}
	}
	for _, cause := range causes {
		if line := cause.line(affected[cause]); cause.Warning {
			warnings = append(warnings, line)
		} else {
			failures = append(failures, line)
		}
	}
	return failures, warnings
}

func (p Problem) line(partitions []string) string {
	n, noun := len(partitions), "partition"
	if p.Partition == WholeTopic {
		noun = "topic"
	}
	names := strings.Join(partitions[:min(n, namedPartitions)], ", ")
	if n > namedPartitions {
		names += fmt.Sprintf(" and %d more", n-namedPartitions)
	}
	switch {
	case n == 0:
		return p.Message
	case p.Group != "":
		return fmt.Sprintf("share group %q is stuck on %s because %s", p.Group, names, p.Message)
	case n == 1:
		return fmt.Sprintf("1 %s %s: %s", noun, p.Message, names)
	}
	return fmt.Sprintf("%d %ss %s: %s", n, noun, p.Message, names)
}
