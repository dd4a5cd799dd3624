package hosts

import (
	"crypto/rand"
	"fmt"
	"os"
)

// bootID is a file with the id of a host's last boot, which tells a node whether its machine has been without power.
func bootID(host int) string { return runtimeDir + "/boot-" + name(host) }

// boot gives a host the id of a new boot.
func boot(host int) error {
	id := make([]byte, 16)
	rand.Read(id)
	return os.WriteFile(bootID(host), fmt.Appendf(nil, "%x-%x-%x-%x-%x\n", id[:4], id[4:6], id[6:8], id[8:10], id[10:]), 0o600)
}

// booted returns the command under which a program sees the id of its host's boot; it replaces itself by the program. When a disk is unmounted, it is so for
// the program too.
func booted(host int) []string {
	return []string{
		"unshare", "--mount", "--propagation", "slave",
		"sh", "-c", `mount --bind "$0" /proc/sys/kernel/random/boot_id && exec "$@"`, bootID(host),
	}
}
