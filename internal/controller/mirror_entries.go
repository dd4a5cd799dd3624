package controller

import (
	"fmt"

	"github.com/chronik-stream/chronik/internal/metadata"
	"github.com/chronik-stream/chronik/internal/security/acl"
	clusterv1 "github.com/chronik-stream/chronik/proto/cluster/v1"
)

// syncMirrorEntries applies changes of the ACLs and quotas that a mirror copies from its source cluster. It
// skips an existing ACL or quota that this mirror did not create, because an operator may have set it since the
// sender read the image.
func (d *decision) syncMirrorEntries(c *clusterv1.SyncMirrorEntries) (*clusterv1.Answer, *metadata.Error) {
	if err := d.img.RequireMirroring(); err != nil {
		return nil, err
	}
	m, response := d.img.Mirror(c.GetMirror()), &clusterv1.SyncMirrorEntriesAnswer{}
	if m == nil || m.GetPaused() || d.img.MirrorIsComplete(m) {
		return d.ok(), nil
	}
	for _, change := range c.GetChanges() {
		e := metadata.MirrorEntryOf(change.GetEntry())
		enabled := e.IsQuota() && m.GetQuotas() || !e.IsQuota() && m.GetAcls()
		if _, exists := d.img.Entry(e); !enabled || exists && d.img.EntryOwner(e) != m.GetName() {
			continue
		}
		if err := d.changeEntry(e, change); err != nil {
			message := metadata.Clip(fmt.Sprintf("the %v is not copied: %s", e, err.Message))
			// If a deny ACL cannot be copied, reject the whole command, because the other ACLs would allow too
			// much without it.
			if e.ACL.Permission == acl.Deny {
				return nil, metadata.Errorf(err.Code, "%s", message)
			}
			response.Rejections = append(response.Rejections, message)
		}
		if _, exists := d.img.Entry(e); exists && d.img.EntryOwner(e) == "" {
			d.emitAndApply(metadata.MirrorOwnerRecord(m.GetName(), e))
		}
	}
	return &clusterv1.Answer{Kind: &clusterv1.Answer_SyncMirrorEntries{SyncMirrorEntries: response}}, nil
}

func (d *decision) changeEntry(e metadata.MirrorEntry, c *clusterv1.SyncMirrorEntries_Change) *metadata.Error {
	switch {
	case e.IsQuota():
		value := &clusterv1.QuotaValue{Key: e.Quota}
		if !c.GetRemove() {
			value.Value = new(c.GetValue())
		}
		rec, err := d.alterQuotas(&clusterv1.AlterClientQuotas_Entry{Entity: e.Entity.Message(), Changes: []*clusterv1.QuotaValue{value}})
		if rec != nil {
			d.emitAndApply(rec)
		}
		return err
	case !c.GetRemove():
		return d.createACL(c.GetEntry().GetAcl())
	case d.img.ACLs().Has(e.ACL):
		d.emitAndApply(metadata.RemovedACLRecord(e.ACL))
	}
	return nil
}
