package tier

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"slices"
	"strings"

	"github.com/chronik-stream/chronik/internal/metadata"
	"github.com/chronik-stream/chronik/internal/objectstore"
	"github.com/chronik-stream/chronik/internal/platform/vfs"
	"github.com/chronik-stream/chronik/internal/tier/manifest"
)

// A store without owner objects has been emptied, or is the wrong one: its URL or endpoint has a typo, or it is a bare
// mount point. The cluster heals the former, and must not move its records to the latter. So each broker records in its data
// directory where it has last found the store.
//
// That record may be missing, and it cannot reveal every missing mount: the path may be a symbolic link or a container's
// volume, and only Linux lists its mounts. In these cases, a broker that starts does not accept an empty store. While it
// runs, package objectstore notices that the directory has been replaced.

// PlaceFile is the name of that record in the data directory.
const PlaceFile = "object-store.json"

var errOtherPlace = errors.New("it lacks this cluster's owner object, and may not be the store that this node has used")

// place is the content of PlaceFile, in JSON.
type place struct {
	Cluster    string `json:"cluster"`
	Location   string `json:"location"`
	Endpoint   string `json:"endpoint,omitempty"`
	MountPoint string `json:"mount_point,omitempty"`
}

func (p place) String() string {
	switch {
	case p.Endpoint != "":
		return p.Location + " at " + p.Endpoint
	case p.MountPoint != "":
		return p.Location + " on the mount point " + p.MountPoint
	}
	return p.Location
}

func (m *Manager) currentPlace() place {
	return place{m.o.Cluster.Image().ClusterID(), m.o.Location, m.o.Endpoint, objectstore.MountPoint(m.o.FS, m.o.Location)}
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
func (m *Manager) checkPlace(ctx context.Context, img *metadata.Image) error {
	const advice = "check the mount, remote.storage.url and remote.storage.endpoint.url; to continue in this store without the " +
		"objects of the other, run 'chronik-server cluster adopt-store'"
	if !hasTieredTopic(img) && img.Backup().Latest.ID == 0 {
		return nil
	}
	recorded, err := m.recordedPlace()
	known := err == nil && recorded.Cluster == img.ClusterID() // a fork starts with its original's file
	switch {
	case err != nil && !errors.Is(err, fs.ErrNotExist):
		return fmt.Errorf("%w (cannot read %s: %w); %s", errOtherPlace, m.o.PlacePath, err, advice)
	case known && recorded != m.currentPlace():
		return fmt.Errorf("%w (%s); %s", errOtherPlace, recorded, advice)
	case known && !strings.HasPrefix(m.o.Location, objectstore.SchemeFile+":"), m.located.Load(), !hasStored(img):
		return nil
	}
	for _, err := range m.o.Store.List(ctx, manifest.ClusterPrefix(img.ClusterID())) {
		return m.counted(ctx, opList, err) // any object of the cluster identifies the store
	}
	return fmt.Errorf("%w (it has no object of this cluster); %s", errOtherPlace, advice)
}

// hasStored reports whether the metadata refers to objects under the cluster's prefix.
func hasStored(img *metadata.Image) bool {
	stored := func(p *metadata.Partition) bool {
		return !p.Tier().Empty() && p.Tier().Manifest.Cluster == img.ClusterID()
	}
	for t := range img.Topics() {
		if slices.ContainsFunc(t.Partitions, stored) {
			return true
		}
	}
	return img.Backup().Latest.Cluster == img.ClusterID()
}
