package oauth

import (
	"fmt"

	"github.com/chronik-stream/chronik/internal/platform/problem"
)

// Problems reports a failed fetch of the keys. It is a warning, because only a restart can correct a wrong URL. The message omits
// the cause, which can contain that URL.
func (c *Checker) Problems(listener string) []problem.Problem {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.failure == nil {
		return nil
	}
	effect := "keeps its previous keys; restore its access to the identity provider before you restart any node"
	if len(c.keys.usable) == 0 {
		effect = "admits no OAuth token; restore its access to the identity provider"
	}
	return []problem.Problem{{Kind: problem.Links, Warning: true, Message: fmt.Sprintf(
		"%s cannot fetch the JWKS, and %s; its log has the cause", listener, effect)}}
}
