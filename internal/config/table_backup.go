package config

import "time"

// Backup holds the settings of continuous backup.
type Backup struct {
	Enabled   bool          // backup.enable
	Interval  time.Duration // backup.interval.ms
	Retention time.Duration // backup.retention.ms
	MaxHold   time.Duration // backup.hold.max.ms

	ErasureDelay time.Duration // backup.erasure.delay.ms; negative for the default

	RestorePause time.Duration // restore.retention.pause.ms
}

func backupProperties() []Property {
	return []Property{
		{
			Name: "backup.enable", Type: Boolean, Default: "false", Own: true, Change: ClusterWide,
			Doc:   "Whether the cluster writes restore points to the object store in remote.storage.url.",
			field: func(s *Settings) any { return &s.Backup.Enabled },
		},
		{
			Name: "backup.interval.ms", Type: Long, Default: "60000", Own: true, Limit: atLeast(1000), Change: ClusterWide,
			Doc:   "The interval between restore points.",
			field: func(s *Settings) any { return &s.Backup.Interval },
		},
		{
			Name: "backup.retention.ms", Type: Long, Default: "604800000", Own: true, Limit: atLeast(1), Change: ClusterWide,
			Doc: "The age at which a restore point expires. Of the points older than a day, one per hour is kept. The newest " +
				"complete point never expires.",
			field: func(s *Settings) any { return &s.Backup.Retention },
		},
		{
			Name: "backup.hold.max.ms", Type: Long, Default: "2000", Own: true, Limit: between(100, 20000), Change: ClusterWide,
			Doc: "The longest pause of acks=all acknowledgments for one restore point. The pause normally lasts two or three round " +
				"trips between the nodes. Nodes that need longer than this limit cannot write complete points.",
			field: func(s *Settings) any { return &s.Backup.MaxHold },
		},
		{
			Name: "backup.erasure.delay.ms", Type: Long, Default: "-1", Own: true, Limit: atLeast(-1), Change: ClusterWide,
			Doc: "How long new restore points may refer to objects with records that compaction, retention or a deletion has removed. " +
				"Each compacted partition that changes is uploaded again once per this time. -1 means backup.retention.ms, but at " +
				"least ten times backup.interval.ms.",
			field: func(s *Settings) any { return &s.Backup.ErasureDelay },
		},
		{
			Name: "restore.retention.pause.ms", Type: Long, Default: "86400000", Own: true, Limit: atLeast(0), Change: ClusterWide,
			Doc: "How long after a restore neither the records nor the committed offsets of a restored topic expire. Without a pause, " +
				"retention would immediately delete the contents of an old backup.",
			field: func(s *Settings) any { return &s.Backup.RestorePause },
		},
	}
}
