package client

import (
	"cmp"
	"context"
	"errors"
	"fmt"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/chronik-stream/chronik/internal/metadata"
	"github.com/chronik-stream/chronik/internal/sasl"
)

// Mechanisms returns the mechanisms that a user has a password for; none if there is no such user.
func Mechanisms(ctx context.Context, adm *kadm.Client, user string) ([]metadata.ScramMechanism, error) {
	users, err := adm.DescribeUserSCRAMs(ctx, user)
	if err != nil {
		return nil, err
	}
	u := users[user]
	if u.Err != nil && !errors.Is(u.Err, kerr.ResourceNotFound) {
		return nil, fmt.Errorf("cannot describe user %s: %w", user, WithMessage(u.Err, u.ErrMessage))
	}
	var list []metadata.ScramMechanism
	for _, found := range u.CredInfos {
		list = append(list, metadata.ScramMechanism(found.Mechanism))
	}
	return list, nil
}

// SetPassword sets a user's password for one mechanism. Only a salted hash is sent to the cluster.
func SetPassword(ctx context.Context, adm *kadm.Client, user, password string, m metadata.ScramMechanism, iterations int32) error {
	salt := sasl.NewSalt()
	changed, err := adm.AlterUserSCRAMs(ctx, nil, []kadm.UpsertSCRAM{{
		User: user, Mechanism: kadm.ScramMechanism(m), Iterations: iterations, Salt: salt, SaltedPassword: sasl.Salted(m, password, salt, int(iterations)),
	}})
	return cmp.Or(err, WithMessage(changed[user].Err, changed[user].ErrMessage))
}

// DeletePassword deletes a user's credential for one mechanism.
func DeletePassword(ctx context.Context, adm *kadm.Client, user string, m metadata.ScramMechanism) error {
	changed, err := adm.AlterUserSCRAMs(ctx, []kadm.DeleteSCRAM{{User: user, Mechanism: kadm.ScramMechanism(m)}}, nil)
	return cmp.Or(err, WithMessage(changed[user].Err, changed[user].ErrMessage))
}
