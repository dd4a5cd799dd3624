package replica

import (
	"github.com/chronik-stream/chronik/internal/metadata"
	"github.com/chronik-stream/chronik/internal/platform/chans"
)

// Reconfigure resolves every topic's settings again after this broker's defaults have changed. It must be
// called by the goroutine that calls OnImage.
func (m *Manager) Reconfigure() {
	img := m.img.Load()
	m.table.RLock()
	ids := make([]metadata.ID, 0, len(m.ids))
	for id := range m.ids {
		ids = append(ids, id)
	}
	m.table.RUnlock()
	for _, id := range ids {
		if t := img.TopicByID(id); t != nil {
			m.reconfigure(t, m.resolve(t))
		}
	}
	chans.Signal(m.wake)
}
