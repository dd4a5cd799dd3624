package broker

import (
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/chronik-stream/chronik/internal/metadata"
	"github.com/chronik-stream/chronik/internal/sasl"
	"github.com/chronik-stream/chronik/internal/security/acl"
	clusterv1 "github.com/chronik-stream/chronik/proto/cluster/v1"
)

// AlterUserScramCredentials (key 51), version 0, at any broker, which forwards it to the controller (KIP-554).
// The client sends a salted password, which is enough to authenticate with. This broker therefore derives the
// stored key and the server key, and never forwards the salted password.
func (b *Broker) alterUserScramCredentials(c *call, req *kmsg.AlterUserSCRAMCredentialsRequest) kmsg.Response {
	cmd := &clusterv1.AlterScramCredentials{}
	var users []string // the users that the request names, each listed once
	seen := map[string]bool{}
	add := func(user string) string {
		user = strings.ToValidUTF8(user, "\uFFFD") // replace invalid bytes as Java's UTF-8 decoder does
		if !seen[user] {
			seen[user], users = true, append(users, user)
		}
		return user
	}
	for _, r := range req.Deletions {
		cmd.Removals = append(cmd.Removals, &clusterv1.AlterScramCredentials_Removal{User: add(r.Name), Mechanism: int32(r.Mechanism)})
	}
	for _, r := range req.Upsertions {
		stored, server := sasl.Keys(metadata.ScramMechanism(r.Mechanism), r.SaltedPassword)
		cmd.Credentials = append(cmd.Credentials, &clusterv1.AlterScramCredentials_Credential{
			User: add(r.Name), Mechanism: int32(r.Mechanism), Iterations: r.Iterations, Salt: r.Salt, StoredKey: stored, ServerKey: server,
		})
	}
	resp := kmsg.NewPtrAlterUserSCRAMCredentialsResponse()
	if len(users) == 0 {
		return resp
	}
	var response *clusterv1.Answer
	err := c.session.authorizeCluster(acl.Alter)
	if err == nil {
		response, err = c.submit(c.ctx, &clusterv1.Command{Kind: &clusterv1.Command_AlterScramCredentials{AlterScramCredentials: cmd}})
	}
	results := response.GetAlterScramCredentials().GetResults()
	if err == nil && len(results) != len(users) {
		err = errOtherResponse
	}
	for i, user := range users {
		r := kmsg.NewAlterUserSCRAMCredentialsResponseResult()
		r.User = user
		switch {
		case err != nil:
			r.ErrorCode, r.ErrorMessage = submitCode(err), message(err)
		case results[i].GetCode() != 0:
			r.ErrorCode, r.ErrorMessage = int16(results[i].GetCode()), kmsg.StringPtr(results[i].GetMessage())
		}
		resp.Results = append(resp.Results, r)
	}
	return resp
}
