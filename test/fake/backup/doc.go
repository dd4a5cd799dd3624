// Package backup tests backups and restores with whole nodes in fake time.
package backup
