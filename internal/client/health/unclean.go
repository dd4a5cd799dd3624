package health

import (
	"fmt"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/chronik-stream/chronik/internal/wire"
)

func decodeUnclean(resp *kmsg.DescribeClusterResponse) []string {
	lines, _ := wire.Tag(&resp.UnknownTags, wire.TagUncleanElections)
	return strings.FieldsFunc(string(lines), func(r rune) bool { return r == '\n' })
}

// addUnclean merges the elections that one node has seen since its start. Nodes record different times for the same election.
func (s *Status) addUnclean(elections []string) {
	withoutTime := func(line string) string {
		election, _, _ := strings.Cut(line, " at ")
		return election
	}
	known := map[string]int{}
	for _, line := range s.Unclean {
		known[withoutTime(line)]++
	}
	for _, line := range elections {
		if election := withoutTime(line); known[election] > 0 {
			known[election]--
		} else {
			s.Unclean = append(s.Unclean, line)
		}
	}
}

func (s *Status) judgeUnclean() {
	if len(s.Unclean) >= wire.MaxUncleanElections {
		s.warn(fmt.Sprintf("nodes list only their last %d unclean elections; more partitions may have lost records", wire.MaxUncleanElections))
	}
}
