package controller

import (
	"slices"
	"unicode/utf8"

	"github.com/chronik-stream/chronik/internal/metadata"
	clusterv1 "github.com/chronik-stream/chronik/proto/cluster/v1"
	metadatav1 "github.com/chronik-stream/chronik/proto/metadata/v1"
)

const (
	// minIterations and maxIterations are Kafka's limits on SCRAM iterations. Too few make passwords cheap to
	// guess. Too many burden the broker, which computes them for every PLAIN authentication.
	minIterations, maxIterations = 4096, 16384

	maxUserName = 1 << 10
	maxSalt     = 1 << 10
)

// alterScramCredentials changes credentials (KIP-554). Each user has its own result, and may appear only once.
func (d *decision) alterScramCredentials(c *clusterv1.AlterScramCredentials) (*clusterv1.Answer, *metadata.Error) {
	if err := d.img.RequireFeature("users", metadata.MetadataVersion, metadata.LevelUsers); err != nil {
		return nil, err
	}
	var users []string
	times := map[string]int{}
	named := func(user string) {
		times[user]++
		if times[user] == 1 {
			users = append(users, user)
		}
	}
	records, rejected := map[string]*metadatav1.Record{}, map[string]*metadata.Error{}
	for _, r := range c.GetRemovals() {
		named(r.GetUser())
		records[r.GetUser()], rejected[r.GetUser()] = d.removeCredential(r)
	}
	for _, r := range c.GetCredentials() {
		named(r.GetUser())
		records[r.GetUser()], rejected[r.GetUser()] = newCredential(r)
	}
	response := &clusterv1.AlterScramCredentialsAnswer{}
	for _, user := range users {
		err := rejected[user]
		if times[user] > 1 {
			err = metadata.Errorf(metadata.CodeDuplicateResource, "a request may change only one credential per user; use separate requests for the others")
		}
		if err == nil {
			err = d.setCredential(records[user])
		}
		result := &clusterv1.AlterScramCredentialsAnswer_Result{User: metadata.Clip(user)}
		if err != nil {
			result.Code, result.Message = int32(err.Code), err.Message
		}
		response.Results = append(response.Results, result)
	}
	return &clusterv1.Answer{Kind: &clusterv1.Answer_AlterScramCredentials{AlterScramCredentials: response}}, nil
}

// createInitialUsers creates the users that a node lists in its first registration. It does nothing unless the
// node is an initial voter, and the cluster supports users but has never had any.
func (d *decision) createInitialUsers(node int32, users []*clusterv1.AlterScramCredentials_Credential) {
	isInitialVoter := slices.ContainsFunc(d.img.InitialVoters(), func(f metadata.InitialVoter) bool { return f.Node == node })
	if !isInitialVoter || len(d.img.LoginSecret()) > 0 || d.img.FeatureLevel(metadata.MetadataVersion) < metadata.LevelUsers {
		return
	}
	for _, u := range users {
		if r, err := newCredential(u); err == nil { // the node has already validated them
			_ = d.setCredential(r)
		}
	}
}

// setCredential emits r, unless it would exceed the limit on credentials. With the cluster's first credential
// it also creates the secret from which brokers derive fake SCRAM salts for unknown users.
func (d *decision) setCredential(r *metadatav1.Record) *metadata.Error {
	c := r.GetScramCredential()
	adds := len(c.GetStoredKey()) > 0 && d.img.ScramCredential(c.GetUser(), metadata.ScramMechanism(c.GetMechanism())) == nil
	if adds && len(d.img.ScramCredentials()) >= d.env.Limits.Resources {
		return metadata.Errorf(metadata.CodePolicyViolation, "the limit of %d user credentials is reached; delete some", d.env.Limits.Resources)
	}
	d.ensureSaltSecret()
	d.emitAndApply(r)
	return nil
}

func (d *decision) ensureSaltSecret() {
	if len(d.img.LoginSecret()) == 0 {
		a, b := d.env.NewID(), d.env.NewID()
		d.emitAndApply(metadata.LoginSecretRecord(slices.Concat(a[:], b[:])))
	}
}

// removeCredential returns the record that removes a credential.
func (d *decision) removeCredential(r *clusterv1.AlterScramCredentials_Removal) (*metadatav1.Record, *metadata.Error) {
	m, err := checkCredential(r.GetUser(), r.GetMechanism())
	if err != nil {
		return nil, err
	}
	if d.img.ScramCredential(r.GetUser(), m) == nil {
		return nil, metadata.Errorf(metadata.CodeResourceNotFound, "user %q has no credential for %s", r.GetUser(), m)
	}
	return metadata.RemovedCredentialRecord(r.GetUser(), m), nil
}

// newCredential returns the record that sets a credential.
func newCredential(r *clusterv1.AlterScramCredentials_Credential) (*metadatav1.Record, *metadata.Error) {
	m, err := checkCredential(r.GetUser(), r.GetMechanism())
	if err != nil {
		return nil, err
	}
	unacceptable := func(format string, args ...any) (*metadatav1.Record, *metadata.Error) {
		return nil, metadata.Errorf(metadata.CodeUnacceptableCredential, format, args...)
	}
	switch n := r.GetIterations(); {
	case n < minIterations:
		return unacceptable("%d iterations are too few; use %d to %d", n, minIterations, maxIterations)
	case n > maxIterations:
		return unacceptable("%d iterations are too many; use %d to %d", n, minIterations, maxIterations)
	case len(r.GetSalt()) == 0 || len(r.GetSalt()) > maxSalt:
		return unacceptable("the salt has %d bytes; use 1 to %d", len(r.GetSalt()), maxSalt)
	case len(r.GetStoredKey()) != m.KeySize() || len(r.GetServerKey()) != m.KeySize():
		return unacceptable("the keys have %d and %d bytes, but %s keys have %d", len(r.GetStoredKey()), len(r.GetServerKey()), m, m.KeySize())
	}
	c := &metadata.ScramCredential{
		User: r.GetUser(), Mechanism: m, Salt: r.GetSalt(), StoredKey: r.GetStoredKey(), ServerKey: r.GetServerKey(), Iterations: r.GetIterations(),
	}
	return c.Record(), nil
}

// checkCredential rejects an invalid user name or mechanism.
func checkCredential(user string, mechanism int32) (metadata.ScramMechanism, *metadata.Error) {
	m := metadata.ScramMechanism(mechanism)
	switch {
	case user == "":
		return m, metadata.Errorf(metadata.CodeUnacceptableCredential, "the user name is empty")
	case len(user) > maxUserName:
		return m, metadata.Errorf(metadata.CodeUnacceptableCredential, "the user name has %d bytes, but the limit is %d", len(user), maxUserName)
	case !utf8.ValidString(user):
		return m, metadata.Errorf(metadata.CodeUnacceptableCredential, "the user name is not valid UTF-8")
	case m.KeySize() == 0:
		return m, metadata.Errorf(metadata.CodeUnsupportedSASLMechanism, "unknown SCRAM mechanism %d", mechanism)
	}
	return m, nil
}
