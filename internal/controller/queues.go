package controller

import (
	"github.com/chronik-stream/chronik/internal/config"
	"github.com/chronik-stream/chronik/internal/metadata"
)

// checkQueueWaits rejects the settings of backoff and delay while a leader of an earlier release could ignore them.
func (d *decision) checkQueueWaits(after map[string]string) *metadata.Error {
	for _, name := range config.ShareWaitSettings() {
		if _, set := after[name]; !set {
			continue
		}
		if err := d.img.RequireFeature("backoff and delayed delivery", metadata.QueueVersion, 1); err != nil {
			return metadata.Errorf(metadata.CodeInvalidConfig, "%s: %s", name, err.Message)
		}
	}
	return nil
}
