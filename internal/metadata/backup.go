package metadata

import (
	clusterv1 "github.com/chronik-stream/chronik/proto/cluster/v1"
	metadatav1 "github.com/chronik-stream/chronik/proto/metadata/v1"
)

// BackupVersion is the feature for continuous backup. Level 1 adds the backup state and restores.
const BackupVersion = "chronik.backup.version"

// LevelKeptPoints is the level of BackupVersion that adds restore points that never expire, and the other objects and
// fields that release 0.4.0 cannot read.
const LevelKeptPoints int32 = 2

// BackupPoint names a restore point. The keys of its objects follow from it. The zero value stands for no point.
type BackupPoint struct {
	// Cluster is the id of the cluster that wrote the point.
	Cluster string
	// ID is the BackupState.Sequence with which the point was committed, and Nonce that state's nonce.
	ID    int64
	Nonce uint64
	// Time precedes the cut, so the point has every record that was committed by then.
	Time int64
	// Partial means that some partitions have the state of an earlier point.
	Partial bool
}

// Message returns the point in the form of commands and records, and nil for no point.
func (p BackupPoint) Message() *clusterv1.BackupPoint {
	if p == (BackupPoint{}) {
		return nil
	}
	return &clusterv1.BackupPoint{Cluster: p.Cluster, Id: p.ID, Time: p.Time, Nonce: p.Nonce, Partial: p.Partial}
}

// BackupPointOf is the inverse of BackupPoint.Message.
func BackupPointOf(m *clusterv1.BackupPoint) BackupPoint {
	return BackupPoint{Cluster: m.GetCluster(), ID: m.GetId(), Time: m.GetTime(), Nonce: m.GetNonce(), Partial: m.GetPartial()}
}

// BackupState is what the metadata holds of the backups. Its size does not depend on theirs.
type BackupState struct {
	Cluster string
	// Sequence rises with each commit. An object can be committed first only with the sequence number in its name.
	Sequence int64
	// Nonce and Sequence name the index from which uploads continue. Without an index, Nonce is 0.
	Nonce uint64
	// Latest is the newest point, and Complete the newest one that is not partial.
	Latest, Complete BackupPoint
}

// Message returns the state in the form of commands and records.
func (s BackupState) Message() *clusterv1.BackupState {
	return &clusterv1.BackupState{
		Cluster: s.Cluster, Sequence: s.Sequence, Nonce: s.Nonce, Latest: s.Latest.Message(), Complete: s.Complete.Message(),
	}
}

// BackupStateOf is the inverse of BackupState.Message.
func BackupStateOf(m *clusterv1.BackupState) BackupState {
	return BackupState{
		Cluster: m.GetCluster(), Sequence: m.GetSequence(), Nonce: m.GetNonce(),
		Latest: BackupPointOf(m.GetLatest()), Complete: BackupPointOf(m.GetComplete()),
	}
}

// Record returns the record that sets the state.
func (s BackupState) Record() *Record {
	return &Record{Kind: &metadatav1.Record_Backup{Backup: s.Message()}}
}

// Backup returns the state of this cluster's backups. A fork or a restored cluster starts without any.
func (i *Image) Backup() BackupState {
	if i.backup.Cluster != i.clusterID {
		return BackupState{Cluster: i.clusterID}
	}
	return i.backup
}

// HasBackup reports whether the cluster has reached level 1 of BackupVersion.
func (i *Image) HasBackup() bool { return i.FeatureLevel(BackupVersion) >= 1 }

// RequireBackup returns nil if the cluster has the feature levels for backups, and all brokers have the same object store.
func (i *Image) RequireBackup() *Error {
	for _, feature := range [...]string{BackupVersion, TieredVersion} {
		if err := i.RequireFeature("backups", feature, 1); err != nil {
			return err
		}
	}
	return i.requireStore("a backup")
}

func (d *Draft) setBackup(r *clusterv1.BackupState) {
	d.img.backup = BackupStateOf(r)
	d.delta.Backup = true
}

func (i *Image) backupRecords(yield func(*Record) bool) bool {
	return i.backup == BackupState{} || yield(i.backup.Record())
}
