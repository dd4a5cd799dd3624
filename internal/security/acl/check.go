package acl

import (
	"fmt"
	"net/netip"
	"strings"
)

// maxText bounds each text of a binding.
const maxText = 4 << 10

// Check returns an error that says why there can be no such binding.
func (b Binding) Check() error {
	switch {
	case b.Resource <= AnyResource || b.Resource > User:
		return fmt.Errorf("invalid resource type %s for an ACL", b.Resource)
	case b.Pattern != Literal && b.Pattern != Prefixed:
		return fmt.Errorf("the pattern type of an ACL must be LITERAL or PREFIXED, not %s", b.Pattern)
	case b.Operation <= AnyOperation || b.Operation > TwoPhaseCommit:
		return fmt.Errorf("invalid operation %s for an ACL", b.Operation)
	case b.Permission != Allow && b.Permission != Deny:
		return fmt.Errorf("the permission type of an ACL must be ALLOW or DENY, not %s", b.Permission)
	case b.Name == "":
		return fmt.Errorf("the resource name is empty; use %s for all resources", Wildcard)
	case b.Resource == Cluster && b.Name != ClusterName:
		return fmt.Errorf("the name of a CLUSTER resource must be %s, not %q", ClusterName, clip(b.Name))
	case !strings.Contains(b.Principal, ":"):
		return fmt.Errorf("principal %q has no type; use User:%s", clip(b.Principal), clip(b.Principal))
	case max(len(b.Name), len(b.Principal), len(b.Host)) > maxText:
		return fmt.Errorf("the resource name, principal or host of an ACL exceeds %d bytes", maxText)
	}
	if strings.Contains(b.Host, "/") && !isNetwork(b.Host) {
		return fmt.Errorf("host %q is not a valid network; use CIDR notation, as in 10.0.0.0/8", clip(b.Host))
	}
	return nil
}

// longestAddress is more than any address or network has, also with a zone. The errors of the parsers repeat a longer text many times over.
const longestAddress = 128

func isNetwork(host string) bool {
	if len(host) > longestAddress {
		return false
	}
	_, err := netip.ParsePrefix(host)
	return err == nil
}

// IsHost reports whether a client can come from the host of a binding. Check lets others through, as Kafka does, though they match nobody.
func IsHost(host string) bool { return host == Wildcard || network(host).IsValid() }

// clip shortens what a message repeats.
func clip(s string) string {
	const most = 100
	if len(s) > most {
		return strings.ToValidUTF8(s[:most], "") + "..."
	}
	return s
}
