package metasync

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/chronik-stream/chronik/internal/client"
	"github.com/chronik-stream/chronik/internal/metadata"
)

// deniedRetry is the pause after a denied request that needs an optional permission. The source may log each denial.
const deniedRetry = time.Minute

// sourceUsers is the state of the listing of the source's SCRAM users.
type sourceUsers struct {
	err       error
	notBefore time.Time
}

// listMissingUsers notes the source's SCRAM credentials that this cluster lacks. No API returns them, so they cannot
// be copied. Only a mirror that copies ACLs needs the permission for the listing, so others do not report its failure.
func (p *pass) listMissingUsers(ctx context.Context) {
	if !time.Now().Before(p.users.notBefore) {
		p.users.err = p.runCheck(ctx, checkUsers, p.noteMissingUsers)
		if errors.Is(p.users.err, errDenied) {
			p.users.notBefore = time.Now().Add(deniedRetry)
		}
	}
	if p.users.err != nil && p.mirror.GetAcls() {
		p.notCopied(fmt.Sprintf("cannot list the source's SCRAM users: %v", p.users.err))
	}
}

func (p *pass) noteMissingUsers(ctx context.Context) error {
	resp, err := call[*kmsg.DescribeUserSCRAMCredentialsResponse](ctx, p.client, client.AllUsersRequest())
	if err != nil {
		return err
	}
	slices.SortFunc(resp.Results, func(a, b kmsg.DescribeUserSCRAMCredentialsResponseResult) int { return cmp.Compare(a.User, b.User) })
	img := p.img.Load()
	for _, user := range resp.Results {
		var missing []string
		for _, c := range user.CredentialInfos {
			if m := metadata.ScramMechanism(c.Mechanism); img.ScramCredential(user.User, m) == nil {
				missing = append(missing, m.String())
			}
		}
		if len(missing) > 0 {
			p.notes.add(note{kind: kindMissingUser, message: fmt.Sprintf(
				"user %q has no %s password here; passwords cannot be copied, so set it with 'chronik-server user create' or 'user passwd'", user.User, strings.Join(missing, " or "))})
		}
	}
	if resp.ErrorCode == 0 && p.mirror.GetAcls() {
		p.noteLocalUsers(img, resp.Results)
	}
	return listingError(resp.ErrorCode, "DESCRIBE")
}

// noteLocalUsers notes the users that the source lacks, because a cutover would revive a revoked one. A source without users
// authenticates in another way, or has lost its disks.
func (p *pass) noteLocalUsers(img *metadata.Image, listed []kmsg.DescribeUserSCRAMCredentialsResponseResult) {
	if len(listed) == 0 {
		return
	}
	atSource := map[string]bool{}
	for _, user := range listed {
		atSource[user.User] = true
	}
	for _, c := range img.ScramCredentials() {
		if !atSource[c.User] {
			p.notes.add(note{kind: kindDeleted, message: fmt.Sprintf("the source does not have the user %q, but it can authenticate here; "+
				"if the source has revoked it, run 'chronik-server user delete'", c.User)})
		}
	}
}
