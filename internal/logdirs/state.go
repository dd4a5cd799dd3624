package logdirs

import (
	"context"
	"slices"
	"strconv"
	"strings"

	"github.com/chronik-stream/chronik/internal/config"
	"github.com/chronik-stream/chronik/internal/metadata"
	"github.com/chronik-stream/chronik/internal/platform/clock"
	"github.com/chronik-stream/chronik/internal/storage/datadir"
	adminv1 "github.com/chronik-stream/chronik/proto/admin/v1"
	clusterv1 "github.com/chronik-stream/chronik/proto/cluster/v1"
)

// SetState cordons, drains or uncordons a directory. The node edits its lists one request at a time, because Kafka's APPEND and
// SUBTRACT ignore static values and wildcards, and clients that replace a list would overwrite each other's entries.
func (m *Manager) SetState(ctx context.Context, req *adminv1.SetDirectoryStateRequest,
	submit func(context.Context, *clusterv1.Command) (*clusterv1.Answer, error),
) error {
	select {
	case m.listing <- struct{}{}:
		defer func() { <-m.listing }()
	case <-ctx.Done():
		return context.Cause(ctx)
	}
	changes, err := m.stateChanges(req)
	if err != nil || len(changes) == 0 {
		return err
	}
	answer, err := submit(ctx, &clusterv1.Command{Kind: &clusterv1.Command_AlterConfigs{AlterConfigs: &clusterv1.AlterConfigs{
		Resources: []*clusterv1.AlterConfigs_Resource{{Type: int32(config.KindBroker), Name: strconv.Itoa(int(m.node)), Changes: changes}},
	}}})
	for _, r := range answer.GetAlterConfigs().GetResources() {
		if r.GetCode() != 0 {
			return metadata.Errorf(int16(r.GetCode()), "%s", r.GetMessage())
		}
	}
	for err == nil && m.o.Image().Index() < answer.GetIndex() { // the next request starts from the image
		err = clock.Sleep(ctx, listedInterval)
	}
	return err
}

func (m *Manager) stateChanges(req *adminv1.SetDirectoryStateRequest) ([]*clusterv1.AlterConfigs_Change, error) {
	var dirs []string
	for _, d := range m.Describe() {
		dirs = append(dirs, d.Path)
	}
	path := req.GetPath()
	cordoned, drained := m.pathList(metadata.CordonedLogDirs), m.pathList(metadata.DrainedLogDirs)
	all := slices.Contains(cordoned.paths, "*")
	switch state := req.GetState(); {
	case state == adminv1.SetDirectoryStateRequest_STATE_ACTIVE:
		if all {
			cordoned.paths = dirs
		}
		if listsPath(cordoned.paths, path) {
			if err := m.CheckCordon(cordoned.without(path)); err != nil {
				return nil, metadata.Errorf(metadata.CodeInvalidRequest, "%s", err)
			}
		}
		return slices.Concat(drained.remove(path), cordoned.remove(path)), nil
	case !slices.Contains(dirs, path) || len(dirs) == 1 || !m.o.Image().HasDirectories():
		return nil, metadata.Errorf(metadata.CodeInvalidRequest, "%s is not one of several data directories that node %d uses; "+
			"see 'chronik-server cluster disk'", metadata.Clip(path), m.node)
	case state == adminv1.SetDirectoryStateRequest_STATE_DRAINED:
		return drained.add(path), nil
	case state != adminv1.SetDirectoryStateRequest_STATE_CORDONED:
		return nil, metadata.Errorf(metadata.CodeInvalidRequest, "unknown directory state %d", state)
	case all:
		return nil, nil
	}
	return cordoned.add(path), nil
}

// pathList is the value of a property that lists directories.
type pathList struct {
	name   string
	paths  []string
	static bool // the node's configuration sets the property
}

// pathList takes a dynamic value from the image, which the live configuration follows with a delay.
func (m *Manager) pathList(name string) pathList {
	list := pathList{name: name}
	value, dynamic := m.o.Image().Config(metadata.ResourceBroker, strconv.Itoa(int(m.node)))[name]
	for _, e := range m.o.Config().DescribeBroker() {
		for _, s := range e.Synonyms {
			if s.Name == name && s.Source == config.SourceBroker {
				list.static = true
				if !dynamic {
					value = s.Value
				}
			}
		}
	}
	list.paths = config.Items(value)
	return list
}

func (l pathList) without(path string) []string {
	return slices.DeleteFunc(slices.Clone(l.paths), func(p string) bool { return datadir.SamePath(p, path) })
}

func (l pathList) add(path string) []*clusterv1.AlterConfigs_Change {
	if listsPath(l.paths, path) {
		return nil
	}
	return l.set(append(l.paths, path))
}

func (l pathList) remove(path string) []*clusterv1.AlterConfigs_Change {
	if !listsPath(l.paths, path) {
		return nil
	}
	return l.set(l.without(path))
}

func (l pathList) set(paths []string) []*clusterv1.AlterConfigs_Change {
	if len(paths) == 0 && !l.static { // an empty value would override a later static one
		return []*clusterv1.AlterConfigs_Change{{Name: l.name, Op: clusterv1.ConfigOp_CONFIG_OP_DELETE}}
	}
	return []*clusterv1.AlterConfigs_Change{{Name: l.name, Op: clusterv1.ConfigOp_CONFIG_OP_SET, Value: strings.Join(paths, ",")}}
}
