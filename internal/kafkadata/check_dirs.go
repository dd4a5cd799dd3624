package kafkadata

import (
	"encoding/base64"
	"encoding/json"
	"fmt"
	"path/filepath"
	"slices"

	"github.com/chronik-stream/chronik/internal/kafkadata/kraft"
	"github.com/chronik-stream/chronik/internal/platform/vfs"
	"github.com/chronik-stream/chronik/internal/storage/datadir"
)

// dirPlan is one of the directories that an import converts. Hard links do not cross volumes, so each log stays in its
// directory.
type dirPlan struct {
	path        string
	id          kraft.UUID        // Kafka's; zero before Kafka 3.7
	paths       map[string]string // the current location of each of Kafka's entries
	points      checkpoints
	clean       bool  // Kafka closed the directory cleanly
	brokerEpoch int64 // of that shutdown, or -1
}

func (d *dirPlan) is(id kraft.UUID) bool { return id != kraft.UUID{} && d.id == id }

// subject names the directory in a finding, unless it is the only one.
func (p *Plan) subject(d *dirPlan, subject string) string {
	if len(p.dirs) == 1 {
		return subject
	}
	return subject + " in " + d.path
}

func (p *Plan) logsIn(d *dirPlan) []*logPlan {
	return slices.DeleteFunc(slices.Clone(p.logs), func(l *logPlan) bool { return l.home != d })
}

// OfflineRemedy is the remedy for a directory that an import cannot read.
const OfflineRemedy = "if Kafka had marked the directory offline, remove it from log.dirs"

// offlineRemedy continues the remedy for a directory that cannot be read.
func (d Dirs) offlineRemedy(dir string) string {
	if !slices.Contains(d.Others, dir) {
		return ""
	}
	return "; " + OfflineRemedy
}

// identify records Kafka's ID of a directory.
func (p *Plan) identify(path, text string) {
	var id kraft.UUID
	if raw, err := base64.RawURLEncoding.DecodeString(text); err == nil {
		copy(id[:], raw)
	}
	at := slices.IndexFunc(p.dirs, func(d *dirPlan) bool { return d.path == path })
	if at < 0 {
		return
	}
	if twin := slices.IndexFunc(p.dirs, func(d *dirPlan) bool { return d.is(id) }); twin >= 0 {
		p.Findings.block(path, "it has the same directory.id as "+p.dirs[twin].path, "one is a copy of the other or a link to it, so remove one from log.dirs")
	}
	p.dirs[at].id = id
}

// list locates Kafka's files. As in Kafka, the shutdown was clean only if all directories have the same marker.
func (p *Plan) list() error {
	for _, d := range p.dirs {
		if err := p.listDir(d); err != nil {
			return err
		}
		if d != p.dirs[0] && d.paths[metadataLogName] != "" {
			p.Findings.block(d.paths[metadataLogName], "another directory has Kafka's metadata log too", "move the copy that Kafka does not use out of its directory")
		}
	}
	listed := p.dirs
	if p.options.MetadataOnly {
		listed = listed[1:]
	}
	p.Clean = !slices.ContainsFunc(listed, func(d *dirPlan) bool { return !d.clean || d.brokerEpoch != listed[0].brokerEpoch })
	if p.Clean {
		p.BrokerEpoch = listed[0].brokerEpoch
	}
	return nil
}

func (p *Plan) listDir(d *dirPlan) error {
	var dirs []string
	if p.phase != datadir.NoImport {
		dirs = append(dirs, originals(d.path))
	}
	if p.phase != datadir.Converting {
		dirs = append(dirs, d.path)
	}
	for _, dir := range dirs {
		entries, err := brokerEntries(p.fs, dir)
		if err != nil {
			return err
		}
		for _, e := range entries {
			d.paths[e.Name] = filepath.Join(dir, e.Name)
		}
	}
	d.clean = d.paths[cleanShutdownName] != ""
	if !d.clean {
		return nil
	}
	content, err := vfs.ReadFile(p.fs, d.paths[cleanShutdownName])
	_ = json.Unmarshal(content, &struct{ BrokerEpoch *int64 }{&d.brokerEpoch}) // empty before Kafka 3.7
	return err
}

// assigned returns the directory of this node's replica in Kafka's metadata, or zero.
func (p *Plan) assigned(partition kraft.Partition) kraft.UUID {
	if i := slices.Index(partition.Replicas, p.NodeID); i >= 0 && i < len(partition.Directories) {
		return partition.Directories[i]
	}
	return kraft.UUID{}
}

// mayBeIn reports whether the metadata places this node's replica in a directory, or has yet to place it. After an export
// or an upgrade to Kafka 3.7, it has placed none.
func (p *Plan) mayBeIn(partition kraft.Partition, id kraft.UUID) bool {
	migrating, unassigned := kraft.UUID{}, kraft.UUID{15: 1}
	assigned := p.assigned(partition)
	return assigned == id || slices.Contains(partition.Replicas, p.NodeID) && (assigned == migrating || assigned == unassigned)
}

// has reports whether a directory has a current log with a name.
func (p *Plan) has(name string) bool {
	return slices.ContainsFunc(p.dirs, func(d *dirPlan) bool { return d.paths[name] != "" })
}

// checkRegistration compares the directories with those that Kafka had online. If log.dirs omitted one of those, its
// replicas would count as lost.
func (p *Plan) checkRegistration() error {
	online := p.image().Brokers[p.NodeID].LogDirs
	for _, d := range p.dirs {
		if len(p.dirs) > 1 && len(online) > 0 && d.id != (kraft.UUID{}) && !slices.Contains(online, d.id) && (d != p.dirs[0] || !p.options.MetadataOnly) {
			p.Findings.note(Kept, d.path, "Kafka did not have the directory online; its logs are imported, and catch up with their leaders")
		}
	}
	for _, id := range online {
		if len(online) == 1 || slices.ContainsFunc(p.dirs, func(d *dirPlan) bool { return d.is(id) }) {
			continue
		}
		var absent []string
		for _, topic := range p.image().Topics {
			for index, partition := range topic.Partitions {
				if name := fmt.Sprintf("%s-%d", topic.Name, index); p.mayBeIn(partition, id) && !p.has(name) {
					absent = append(absent, name)
				}
			}
		}
		if len(absent) > 0 {
			slices.Sort(absent)
			p.Findings.block("log.dirs", fmt.Sprintf("it lacks the directory with directory.id=%s, in which Kafka has %s", id, examples(absent)),
				"mount and list that directory; if its disk is lost, list an empty directory instead, and give it a copy of another directory's "+
					"meta.properties with this directory.id. Do not start Kafka, which would recreate these logs empty, and may truncate their other replicas")
		}
	}
	return nil
}

// checkUnnamedDirectories stands in for checkRegistration before Kafka 3.7, whose metadata names no directories. missing
// lists logs that the node must have had. A log that was removed from a listed directory remains in its checkpoint, so
// any other was in a directory that log.dirs omits. An empty directory takes the place of a lost one.
func (p *Plan) checkUnnamedDirectories(missing []string) {
	empty := func(d *dirPlan) bool { return len(p.logsIn(d)) == 0 }
	if p.DirectoryID != (kraft.UUID{}) || slices.ContainsFunc(p.dirs[1:], empty) {
		return
	}
	recordedLogs, recordedTopics := map[string]bool{}, map[string]bool{}
	for _, d := range p.dirs {
		for name := range d.points[recoveryPointsName] {
			topic, _, _ := datadir.ParseLogName(name)
			recordedLogs[name], recordedTopics[topic] = true, true
		}
	}
	elsewhere := slices.DeleteFunc(slices.Sorted(slices.Values(missing)), func(name string) bool {
		topic, _, _ := datadir.ParseLogName(name)
		return recordedLogs[name] || !recordedTopics[topic] // Kafka may have stopped before it created any log of a new topic
	})
	if len(elsewhere) > 0 {
		p.Findings.block("log.dirs", "it seems to lack a directory, because Kafka has recorded none of these logs in the listed ones: "+examples(elsewhere),
			"mount and list that directory; if the logs are lost, list an empty directory instead, and give it a copy of another directory's "+
				"meta.properties. Do not start Kafka, which would recreate these logs empty, and may truncate their other replicas")
	}
}
