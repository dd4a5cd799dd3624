package controller

import (
	"strings"

	"github.com/chronik-stream/chronik/internal/config"
	"github.com/chronik-stream/chronik/internal/metadata"
	clusterv1 "github.com/chronik-stream/chronik/proto/cluster/v1"
)

// checkBackup validates the backup.* settings that are new or changed in after, compared with before.
func (d *decision) checkBackup(kind config.Kind, name string, before, after map[string]string) *metadata.Error {
	for setting, value := range after {
		if !strings.HasPrefix(setting, "backup.") || before[setting] == value {
			continue
		}
		err, on := d.img.RequireFeature("backup settings", metadata.BackupVersion, 1), strings.EqualFold(strings.TrimSpace(value), "true")
		switch {
		case err != nil:
		case kind == config.KindBroker && name != "":
			err = metadata.Errorf(metadata.CodeInvalidConfig, "%s applies to the whole cluster; set it as the default of all brokers", setting)
		case kind == config.KindBroker && on:
			err = d.img.RequireBackup()
		case on && d.img.IsInternalTopic(name):
			err = metadata.Errorf(metadata.CodeInvalidConfig, "the internal topic %s cannot be excluded from backups; remove %s", name, setting)
		}
		if err != nil {
			return &metadata.Error{Code: metadata.CodeInvalidConfig, Message: err.Message}
		}
	}
	return nil
}

// commitBackup replaces the backup state. It rejects the commit if another broker has changed the state since
// the sender read it. If the command sets OwnerSequence, it also rejects the commit if the store owner's
// sequence number differs. Every sweep (a deletion of unreferenced objects from the object store) first raises
// that number, so a backup cannot commit objects that a sweep may be deleting.
func (d *decision) commitBackup(c *clusterv1.CommitBackup) (*clusterv1.Answer, *metadata.Error) {
	if err := d.img.RequireFeature("backups", metadata.BackupVersion, 1); err != nil {
		return nil, err
	}
	switch old, next := d.img.Backup(), metadata.BackupStateOf(c.GetState()); {
	case next.Cluster != d.img.ClusterID() || next.Sequence <= c.GetSequence():
		return nil, metadata.Errorf(metadata.CodeInvalidRequest, "invalid backup state %+v", next)
	case next == old: // a retry of a commit that has succeeded
	case old.Sequence != c.GetSequence():
		return nil, metadata.Errorf(metadata.CodeInvalidUpdateVersion, "another broker has changed the backup state")
	case c.OwnerSequence != nil && c.GetOwnerSequence() != d.img.StoreOwner().Sequence:
		return nil, metadata.Errorf(metadata.CodeInvalidUpdateVersion, "a sweep of the object store has started since the cut")
	default:
		d.emit(next.Record())
	}
	return d.ok(), nil
}
