package broker

import (
	"context"
	"errors"
	"time"

	"github.com/chronik-stream/chronik/internal/security/audit"
)

// ErrWrongPassword is the error with which AuthenticatePassword rejects credentials.
var ErrWrongPassword = errors.New("there is no such user, or the password is wrong")

// basic is the mechanism of AuthenticatePassword in metrics and in the audit log.
const basic = "BASIC"

// AuthenticatePassword authenticates a client of a non-Kafka port by its password, like SASL/PLAIN and with the same limits.
// Any error other than ErrWrongPassword means that the password was not checked.
func (b *Broker) AuthenticatePassword(ctx context.Context, l *Authentication, who audit.Who, password string) error {
	valid := false
	check := func() { valid = l.Server.CheckPassword(who.User, []byte(password)) }
	if !l.Server.Hashes(who.User, []byte(password)) {
		check()
	} else if err := b.InTurn(ctx, who.Address, check); err != nil {
		return err
	}
	if valid {
		b.metrics.authentications.WithLabelValues(who.Listener, basic, "accepted").Inc()
		return nil
	}
	b.metrics.authentications.WithLabelValues(who.Listener, basic, "refused").Inc()
	b.opts.Audit.Refused(who, audit.LogIn, basic, ErrWrongPassword.Error())
	select {
	case <-time.After(l.Delay):
	case <-ctx.Done():
	}
	return ErrWrongPassword
}
