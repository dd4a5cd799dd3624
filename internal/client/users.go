package client

import (
	"cmp"
	"context"
	"errors"
	"fmt"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/chronik-stream/chronik/internal/metadata"
	"github.com/chronik-stream/chronik/internal/sasl"
)

// AllUsersRequest returns the request for all SCRAM users. Its list is empty instead of null, because Kafka never responds to
// a null list that it denies, and later requests on that connection wait behind it.
func AllUsersRequest() *kmsg.DescribeUserSCRAMCredentialsRequest {
	return &kmsg.DescribeUserSCRAMCredentialsRequest{Users: []kmsg.DescribeUserSCRAMCredentialsRequestUser{}}
}

// AllUsers returns all SCRAM users. Unlike kadm, it sends AllUsersRequest.
func AllUsers(ctx context.Context, to kmsg.Requestor) (kadm.DescribedUserSCRAMs, error) {
	resp, err := AllUsersRequest().RequestWith(ctx, to)
	if err != nil {
		return nil, err
	}
	users := kadm.DescribedUserSCRAMs{}
	for _, result := range resp.Results {
		u := kadm.DescribedUserSCRAM{User: result.User, Err: kerr.ErrorForCode(result.ErrorCode)}
		for _, c := range result.CredentialInfos {
			u.CredInfos = append(u.CredInfos, kadm.CredInfo{Mechanism: kadm.ScramMechanism(c.Mechanism), Iterations: c.Iterations})
		}
		users[u.User] = u
	}
	return users, kerr.ErrorForCode(resp.ErrorCode)
}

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
