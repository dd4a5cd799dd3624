package tier

import (
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"

	"github.com/chronik-stream/chronik/internal/metadata"
	"github.com/chronik-stream/chronik/internal/objectstore"
	"github.com/chronik-stream/chronik/internal/platform/vfs"
)

// A store without owner objects has been emptied, or is the wrong one: its URL has a typo, or it is a bare mount point.
// The cluster heals the former, and must not move its records to the latter. So each broker records in its data directory
// where it has last found the store.

// PlaceFile is the name of that record in the data directory.
const PlaceFile = "object-store.json"

var errOtherPlace = errors.New("it lacks this cluster's owner object, and is not the store that this node has used")

// place is the content of PlaceFile, in JSON.
type place struct {
	Cluster    string `json:"cluster"`
	Location   string `json:"location"`
	MountPoint string `json:"mount_point,omitempty"`
}

func (p place) String() string {
	if p.MountPoint == "" {
		return p.Location
	}
	return p.Location + " on the mount point " + p.MountPoint
}

func (m *Manager) currentPlace() place {
	return place{m.o.Cluster.Image().ClusterID(), m.o.Location, objectstore.MountPoint(m.o.FS, m.o.Location)}
}

func (m *Manager) recordedPlace() (p place, err error) {
	content, err := vfs.ReadFile(m.o.FS, m.o.PlacePath)
	if err == nil {
		err = json.Unmarshal(content, &p)
	}
	return p, err
}

// recordPlace accepts the current store as the cluster's.
func (m *Manager) recordPlace() error {
	current := m.currentPlace()
	if recorded, err := m.recordedPlace(); err == nil && recorded == current {
		return nil
	}
	content, err := json.Marshal(current)
	if err != nil {
		return err
	}
	return vfs.ReplaceFileDurable(m.o.FS, m.o.PlacePath, content)
}

// checkPlace returns errOtherPlace if the operator must confirm the use of a store that has no owner object.
func (m *Manager) checkPlace(img *metadata.Image) error {
	const advice = "check the mount and remote.storage.url; to continue in this store without the objects of the other, " +
		"run 'chronik-server cluster adopt-store'"
	if !hasTieredTopic(img) && img.Backup().Latest.ID == 0 {
		return nil
	}
	recorded, err := m.recordedPlace()
	switch {
	case errors.Is(err, fs.ErrNotExist):
		return nil
	case err != nil:
		return fmt.Errorf("%w (cannot read %s: %w); %s", errOtherPlace, m.o.PlacePath, err, advice)
	case recorded.Cluster == img.ClusterID() && recorded != m.currentPlace(): // a fork starts with its original's file
		return fmt.Errorf("%w (%s); %s", errOtherPlace, recorded, advice)
	}
	return nil
}
