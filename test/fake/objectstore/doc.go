// Package objectstore tests tiered storage, backups and restores with whole nodes in fake time.
package objectstore
