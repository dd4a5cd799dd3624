package integration

import (
	"fmt"
	"testing"
)

func TestCommandsReachTheEndOfATransactionalLog(t *testing.T) {
	t.Parallel()
	s := newShell(t)
	s.want(0, "config set --group strict share.isolation.level=read_committed", "")
	for _, group := range []string{"strict", "lax"} {
		s.want(0, "group reset "+group+" --share --topic orders --to-earliest --execute", "")
	}
	// Groups continue where they were, so they print only the new records.
	var all, committed string
	readToEnd := func(records int, newRecords, newCommitted, warning string) {
		t.Helper()
		all, committed = all+newRecords, committed+newCommitted
		for flags, want := range map[string]string{
			"": all, "--until @9999999999999": all, "--read-committed": committed + warning,
			"--read-committed --until @9999999999999": committed + warning, "--read-committed --offset end": warning,
			"-g lax --share": newRecords, "-g strict --share": newCommitted,
		} {
			s.want(0, "consume orders "+flags, "^"+want+"$")
		}
		s.want(0, "bench consume orders --format json", fmt.Sprintf(`"records": %d,`, records))
		s.want(0, "replay orders --to orders --dry-run", "would replay 1 record ")
	}

	s.want(0, "produce orders --transactional-id first kept", "")
	s.await("txn describe first", "CompleteCommit")
	readToEnd(1, "kept\n", "kept\n", "")

	open := s.begin("second", "dropped")
	readToEnd(2, "dropped\n", "", openFrom(2))
	s.want(0, "consume orders -g billing --read-committed", "^kept\n"+openFrom(2)+"$")

	s.want(0, "txn abort second", "")
	open.in.Close()
	_ = open.Wait() // it is fenced
	s.await("group describe billing", `lag 2, .* 0\.0\nthe lag on orders-0 consists of transaction markers, aborted records`)
	readToEnd(2, "", "", "")
	s.want(0, "consume orders --format json", "may include aborted records")
}
