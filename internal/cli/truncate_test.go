package cli

import "testing"

func TestTheTruncationOfACompactedTopicNamesItsPolicy(t *testing.T) {
	node := startBackedUp(t, t.TempDir(), "PLAINTEXT")
	node.expect(0, "", "topic create prices -p 1 -c cleanup.policy=compact")
	node.expect(0, "", "produce prices --key tea 3")
	node.expect(1, "cleanup.policy must include delete", "topic truncate prices --before end --yes")
}
