package metasync

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"unicode/utf8"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/chronik-stream/chronik/internal/config"
	"github.com/chronik-stream/chronik/internal/metadata"
	"github.com/chronik-stream/chronik/internal/mirror"
	clusterv1 "github.com/chronik-stream/chronik/proto/cluster/v1"
)

// changesPerCommand keeps the records of a command within one metadata entry.
const changesPerCommand = 200

var (
	errDenied      = errors.New("the source denies the listing")
	errInterrupted = errors.New("a pause or a cutover has interrupted the copy")
)

// trackLeftBehind keeps the entries released during the later promotion of a topic that the cutover has left behind.
func (p *pass) trackLeftBehind() {
	img := p.img.Load()
	m := img.Mirror(p.name)
	isNew := func(t *metadata.Topic) bool { return !p.leftBehind[t.Name] }
	if left := mirror.FindLeftBehind(img, m); left != nil || !m.GetClosed() || slices.ContainsFunc(p.topics(statePromoting), isNew) {
		p.leftBehind = left
	}
}

// syncEntries copies ACLs and quotas. A failed listing changes nothing.
func (p *pass) syncEntries(ctx context.Context) {
	if p.mirror.GetAcls() {
		if err := p.runCheck(ctx, checkACLs, p.syncACLs); err != nil {
			p.failEntries(fmt.Errorf("cannot copy the source's ACLs: %w", err), p.disablingRemedy("--acls"))
		}
	}
	if p.mirror.GetQuotas() {
		if err := p.runCheck(ctx, checkQuotas, p.syncQuotas); err != nil {
			p.failEntries(fmt.Errorf("cannot copy the source's quotas: %w", err), p.disablingRemedy("--quotas"))
		}
	}
}

// failEntries also blocks the promotions of this pass, because they end the copy of the entries.
func (p *pass) failEntries(err error, remedy string) {
	p.notes.fail(err)
	p.entryFailures = append(p.entryFailures, err.Error()+remedy)
}

// noteOutdatedEntries notes why some entries do not follow the source. Without a read-only topic, a promotion only closes the mirror,
// and only an error stops that.
func (p *pass) noteOutdatedEntries(why string) {
	p.notCopied(why)
	if len(p.copies()) == 0 {
		p.notes.fail(errors.New(why))
	}
}

func (p *pass) disablingRemedy(flag string) string {
	return fmt.Sprintf("; to promote without them, run 'chronik-server mirror alter %s %s=false'", p.name, flag)
}

func (p *pass) notCopied(messages ...string) {
	for _, message := range messages {
		p.notes.add(note{kind: kindNotCopied, message: message})
	}
}

// listingError names the permission on the cluster that a denied listing needs.
func listingError(code int16, permission string) error {
	if code == kerr.ClusterAuthorizationFailed.Code {
		return fmt.Errorf("%w; grant %s on the cluster", errDenied, permission)
	}
	return codeError(code)
}

func (p *pass) syncACLs(ctx context.Context) error {
	bindings, err := listACLs(ctx, p.client)
	if errors.Is(err, kerr.SecurityDisabled) {
		p.notCopied("ACLs are not copied, because the source has no authorizer")
		return nil
	}
	if err != nil {
		return err
	}
	listed := mirror.Entries{}
	for _, b := range p.confirmACLs(ctx, bindings) {
		e := metadata.MirrorEntry{ACL: b}
		if err := b.Check(); err != nil {
			p.notCopied(fmt.Sprintf("the %v is not copied: %v", e, err))
		} else if p.validNames(e, b.Name, b.Principal, b.Host) {
			listed[e] = mirror.Value{}
		}
		if mirror.GrantsInternalTopic(b) && !p.img.Load().ACLs().Has(b) {
			p.notCopied(fmt.Sprintf("the %v is not copied, because the topic is internal; create it here if the user needs it", e))
		}
	}
	if len(listed) > 0 && !p.o.EnforcesACLs {
		p.notCopied(fmt.Sprintf("the copied ACLs have no effect on node %d, because it has no authorizer; "+
			"set authorizer.class.name on all nodes", p.o.NodeID))
	}
	img, conflicts := p.img.Load(), map[string]bool{}
	for _, n := range p.notes.byKind[kindConflict] {
		conflicts[n.topic] = true
	}
	compared := mirror.CompareACLs(img, p.name, p.selection, listed)
	compared.OmitGrants(img, conflicts) // the local topics of those names have other records
	p.notCopied(compared.OmitDenials(img, p.name)...)
	return p.storeEntries(ctx, checkACLs, "acls", compared)
}

func (p *pass) validNames(e metadata.MirrorEntry, names ...string) bool {
	invalid := slices.ContainsFunc(names, func(name string) bool { return !utf8.ValidString(name) })
	if invalid {
		p.notCopied(fmt.Sprintf("the %v is not copied: a name is not valid UTF-8", e))
	}
	return !invalid
}

func listQuotas(ctx context.Context, client kmsg.Requestor) ([]kmsg.DescribeClientQuotasResponseEntry, error) {
	resp, err := call[*kmsg.DescribeClientQuotasResponse](ctx, client, kmsg.NewPtrDescribeClientQuotasRequest())
	if err != nil {
		return nil, err
	}
	return resp.Entries, listingError(resp.ErrorCode, "DESCRIBE_CONFIGS")
}

func (p *pass) syncQuotas(ctx context.Context) error {
	quotas, err := listQuotas(ctx, p.client)
	if err != nil {
		return err
	}
	listed := mirror.Entries{}
	for _, re := range quotas {
		entity, err := quotaEntity(re.Entity)
		if err != nil {
			p.notCopied(err.Error())
			continue
		}
		for _, v := range re.Values {
			e := metadata.MirrorEntry{Entity: entity, Quota: v.Key}
			if err := config.CheckQuota(v.Key, v.Value, entity.IP.Set); err != nil {
				p.notCopied(fmt.Sprintf("the %v is not copied: %v", e, err))
			} else if p.validNames(e, entity.User.Name, entity.ClientID.Name, entity.IP.Name) {
				listed[e] = mirror.Value{Quota: v.Value}
			}
		}
	}
	disputed := confirmEntries(ctx, p, &p.agreed.quotas, listing[metadata.MirrorEntry, mirror.Value]{
		values: quotaValues(quotas),
		read: func(ctx context.Context, from kmsg.Requestor) (map[metadata.MirrorEntry]mirror.Value, error) {
			quotas, err := listQuotas(ctx, from)
			return quotaValues(quotas), err
		},
		equal: func(a, b mirror.Value) bool { return cmp.Compare(a.Quota, b.Quota) == 0 }, // also for NaN
	}, "different quotas, so those quotas are not updated")
	compared := mirror.CompareQuotas(p.img.Load(), p.name, listed)
	compared.Omit(disputed.has)
	return p.storeEntries(ctx, checkQuotas, "quotas", compared)
}

// quotaValues omits the entities that this cluster cannot have.
func quotaValues(quotas []kmsg.DescribeClientQuotasResponseEntry) mirror.Entries {
	values := mirror.Entries{}
	for _, re := range quotas {
		if entity, err := quotaEntity(re.Entity); err == nil {
			for _, v := range re.Values {
				values[metadata.MirrorEntry{Entity: entity, Quota: v.Key}] = mirror.Value{Quota: v.Value}
			}
		}
	}
	return values
}

func quotaEntity(parts []kmsg.DescribeClientQuotasResponseEntryEntity) (e metadata.QuotaEntity, _ error) {
	into := map[string]*metadata.QuotaName{"user": &e.User, "client-id": &e.ClientID, "ip": &e.IP}
	for _, part := range parts {
		// Here, the empty name is the default, so its quota would apply to all clients.
		if into[part.Type] == nil || part.Name != nil && *part.Name == "" {
			return e, fmt.Errorf("the quotas of %s %q are not copied: Chronik has no such entity", part.Type, text(part.Name))
		}
		*into[part.Type] = metadata.QuotaName{Set: true, Name: text(part.Name)}
	}
	if len(parts) == 0 {
		return e, errors.New("the quotas of an empty entity are not copied")
	}
	return e, nil
}

// storeEntries notes the findings of a comparison. It submits the changes in their order, and stops at the first failure.
func (p *pass) storeEntries(ctx context.Context, kind clusterv1.MirrorFindings_Check, label string, compared mirror.Comparison) error {
	compared.Omit(p.leftBehind.Releases)
	if err := p.dropCopiedEntries(ctx, &compared); err != nil {
		return err
	}
	if err := p.keepAfterLoss(ctx, kind, &compared); err != nil {
		return err
	}
	for _, o := range compared.Overrides {
		p.notes.add(note{kind: kindNotCopied, group: o.Entry.Group, message: fmt.Sprintf(
			"the %v keeps its local value %s; the source has %s", o.Entry, o.Local, o.Source)})
	}
	p.noteLeftovers(compared.Leftovers)
	for _, e := range compared.Unselected {
		p.notes.add(note{kind: kindDeleted, message: fmt.Sprintf(
			"the %v stays here although the mirror no longer selects its topic; delete it unless this cluster needs it", e)})
	}
	defer p.recordRestored(compared.Restored)
	changes := compared.Changes
	if len(changes) == 0 {
		return nil
	}
	if err := p.checkSource(ctx); err != nil { // the listing may have come from another cluster
		return err
	}
	stored := len(changes)
	for batch := range slices.Chunk(changes, changesPerCommand) {
		cmd := &clusterv1.SyncMirrorEntries{Mirror: p.name}
		for _, c := range batch {
			cmd.Changes = append(cmd.Changes, &clusterv1.SyncMirrorEntries_Change{
				Entry: c.Entry.Message(), Value: c.Value.Quota, Text: c.Value.Text, Remove: c.Remove,
			})
		}
		answer, err := p.submit(ctx, &clusterv1.Command{Kind: &clusterv1.Command_SyncMirrorEntries{SyncMirrorEntries: cmd}})
		if err != nil {
			return err
		}
		// The controller ignores the changes from then on, so this pass must not count as a complete copy.
		if img := p.img.Load(); img.Mirror(p.name).GetPaused() || img.MirrorIsComplete(img.Mirror(p.name)) {
			return errInterrupted
		}
		rejections := answer.GetSyncMirrorEntries().GetRejections()
		p.notCopied(rejections...)
		stored -= len(rejections)
	}
	if stored > 0 {
		p.log.Info("copied changes of the source", "kind", label, "changes", stored)
	}
	return nil
}
