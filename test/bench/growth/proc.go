package growth

import (
	"fmt"
	"os"
)

// openFiles is how many descriptors a process has.
func openFiles(pid int) (int, error) {
	d, err := os.ReadDir(fmt.Sprintf("/proc/%d/fd", pid))
	return len(d), err
}
