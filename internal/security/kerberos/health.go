package kerberos

import (
	"context"
	"fmt"
	"time"

	"github.com/chronik-stream/chronik/internal/platform/problem"
)

const keytabCheckInterval = 5 * time.Second

// Run reads the keytab until ctx ends, so that Problems is current although no client authenticates.
func (a *Acceptor) Run(ctx context.Context) error {
	ticker := time.NewTicker(keytabCheckInterval)
	defer ticker.Stop()
	for {
		select {
		case <-ctx.Done():
			return nil
		case <-ticker.C:
			_, _ = a.keys.current() // the keyring logs and records the result
		}
	}
}

// Problems reports a keytab that was unusable at its last read. listener is the subject of the message.
func (a *Acceptor) Problems(listener string) []problem.Problem {
	if err := a.keys.loaded.Load().missing; err != nil {
		return []problem.Problem{{Kind: problem.Kerberos, Message: fmt.Sprintf(
			"%s rejects all Kerberos clients, and the node would not restart until its keytab is restored: %v", listener, err)}}
	}
	if err := a.keys.broken.Load(); err != nil {
		return []problem.Problem{{Kind: problem.Kerberos, Warning: true, Message: fmt.Sprintf(
			"%s uses its previous Kerberos keys, and the node would not restart until its keytab is restored: %v", listener, *err)}}
	}
	return nil
}
