package broker

import (
	"fmt"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/chronik-stream/chronik/internal/metadata"
	"github.com/chronik-stream/chronik/internal/security/acl"
)

// DescribeUserScramCredentials (key 50), version 0, at any broker (KIP-554): the mechanisms and iterations of users, or of all users if the request names
// none. Salts and keys are not shown.
func (b *Broker) describeUserScramCredentials(c *call, req *kmsg.DescribeUserSCRAMCredentialsRequest) kmsg.Response {
	img := b.ctl.Image()
	resp := kmsg.NewPtrDescribeUserSCRAMCredentialsResponse()
	if err := c.session.authorizeCluster(acl.Describe); err != nil {
		resp.ErrorCode, resp.ErrorMessage = code(err), message(err)
		for range req.Users { // as in Kafka, return one error per requested user, without the user's name
			r := kmsg.NewDescribeUserSCRAMCredentialsResponseResult()
			r.ErrorCode, r.ErrorMessage = resp.ErrorCode, resp.ErrorMessage
			resp.Results = append(resp.Results, r)
		}
		return resp
	}
	times := map[string]int{}
	for _, u := range req.Users {
		times[u.Name]++
	}
	users := req.Users
	if len(users) == 0 {
		for _, c := range img.ScramCredentials() {
			times[c.User]++
			if times[c.User] == 1 {
				users = append(users, kmsg.DescribeUserSCRAMCredentialsRequestUser{Name: c.User})
			}
		}
		for name := range times {
			times[name] = 1
		}
	}
	for _, u := range users {
		if times[u.Name] == 0 {
			continue // the request repeats this user, who already has a result
		}
		r := kmsg.NewDescribeUserSCRAMCredentialsResponseResult()
		r.User, r.CredentialInfos = u.Name, credentialInfos(img, u.Name)
		why := ""
		switch {
		case times[u.Name] > 1:
			r.ErrorCode, r.CredentialInfos, why = codeDuplicateResource, nil, "duplicate user in the request"
		case len(r.CredentialInfos) == 0:
			r.ErrorCode, why = codeResourceNotFound, fmt.Sprintf("user %q has no SCRAM credentials", text(u.Name))
		}
		if why != "" {
			r.ErrorMessage = &why
		}
		times[u.Name] = 0
		resp.Results = append(resp.Results, r)
	}
	return resp
}

func credentialInfos(img *metadata.Image, user string) (infos []kmsg.DescribeUserSCRAMCredentialsResponseResultCredentialInfo) {
	for _, m := range metadata.ScramMechanisms {
		if c := img.ScramCredential(user, m); c != nil {
			info := kmsg.NewDescribeUserSCRAMCredentialsResponseResultCredentialInfo()
			info.Mechanism, info.Iterations = int8(m), c.Iterations
			infos = append(infos, info)
		}
	}
	return infos
}
