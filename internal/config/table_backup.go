package config

import "time"

// Backup holds the settings of continuous backup.
type Backup struct {
	Enabled   bool          // backup.enable
	Interval  time.Duration // backup.interval.ms
	Retention time.Duration // backup.retention.ms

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
			Name: "restore.retention.pause.ms", Type: Long, Default: "86400000", Own: true, Limit: atLeast(0), Change: ClusterWide,
			Doc: "How long after a restore neither the records nor the committed offsets of a restored topic expire. Without a pause, " +
				"retention would immediately delete the contents of an old backup.",
			field: func(s *Settings) any { return &s.Backup.RestorePause },
		},
	}
}
