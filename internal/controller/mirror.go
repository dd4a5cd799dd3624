package controller

import (
	"regexp"
	"slices"
	"strings"

	"google.golang.org/protobuf/proto"

	"github.com/chronik-stream/chronik/internal/config"
	"github.com/chronik-stream/chronik/internal/metadata"
	clusterv1 "github.com/chronik-stream/chronik/proto/cluster/v1"
	metadatav1 "github.com/chronik-stream/chronik/proto/metadata/v1"
)

const (
	maxMirrors        = 100
	maxMirrorPatterns = 1000
	maxPatternBytes   = 1000
)

// mirrorName matches the valid names of mirrors. It excludes dots and uppercase letters, because the name
// becomes part of a property name and of an environment variable.
var mirrorName = regexp.MustCompile(`^[a-z0-9][a-z0-9_-]{0,62}$`)

func (d *decision) putMirror(c *clusterv1.PutMirror) (*clusterv1.Answer, *metadata.Error) {
	if err := d.img.RequireMirroring(); err != nil {
		return nil, err
	}
	in := c.GetMirror()
	m := &clusterv1.Mirror{Name: in.GetName(), SourceClusterId: in.GetSourceClusterId()}
	if c.GetCreate() {
		if err := d.checkNewMirror(m); err != nil {
			return nil, err
		}
	} else {
		old, err := d.findMirror(in.GetName())
		if err != nil {
			return nil, err
		}
		m = proto.CloneOf(old)
	}
	m.Topics, m.ExcludeTopics, m.Groups, m.ExcludeGroups = in.GetTopics(), in.GetExcludeTopics(), in.GetGroups(), in.GetExcludeGroups()
	m.Acls, m.Quotas, m.MaxBytesPerSecond = in.GetAcls(), in.GetQuotas(), in.GetMaxBytesPerSecond()
	if m.GetMaxBytesPerSecond() < 0 {
		return nil, metadata.Errorf(metadata.CodeInvalidRequest, "the rate limit must not be negative; use 0 for none")
	}
	if err := checkPatterns(slices.Concat(m.GetTopics(), m.GetExcludeTopics(), m.GetGroups(), m.GetExcludeGroups())); err != nil {
		return nil, err
	}
	d.emit(metadata.MirrorRecord(m))
	return d.ok(), nil
}

// CheckMirrorName returns why a name is invalid for a new mirror, or nil.
func CheckMirrorName(name string) *metadata.Error {
	if mirrorName.MatchString(name) {
		return nil
	}
	return metadata.Errorf(metadata.CodeInvalidRequest,
		"the mirror name %q is invalid; use up to 63 lowercase letters, digits, '-' and '_', and start with a letter or digit", name)
}

func (d *decision) checkNewMirror(m *clusterv1.Mirror) *metadata.Error {
	if err := CheckMirrorName(m.GetName()); err != nil {
		return err
	}
	switch {
	case d.img.Mirror(m.GetName()) != nil:
		return metadata.Errorf(metadata.CodeDuplicateResource, "mirror %q already exists", m.GetName())
	case m.GetSourceClusterId() == "":
		return metadata.Errorf(metadata.CodeInvalidRequest, "the source reports no cluster ID")
	case m.GetSourceClusterId() == d.img.ClusterID():
		return metadata.Errorf(metadata.CodeInvalidRequest,
			"the source has this cluster's ID %s, and a cluster cannot mirror itself; check its bootstrap.servers", d.img.ClusterID())
	case len(d.img.Mirrors()) >= maxMirrors:
		return metadata.Errorf(metadata.CodePolicyViolation, "the limit of %d mirrors is reached; delete one", maxMirrors)
	}
	return nil
}

func checkPatterns(patterns []string) *metadata.Error {
	if len(patterns) > maxMirrorPatterns {
		return metadata.Errorf(metadata.CodePolicyViolation, "the mirror has %d patterns, but the limit is %d; combine some", len(patterns), maxMirrorPatterns)
	}
	for _, p := range patterns {
		if len(p) > maxPatternBytes {
			return metadata.Errorf(metadata.CodePolicyViolation, "a pattern has %d bytes, but the limit is %d; split it", len(p), maxPatternBytes)
		}
		if _, err := regexp.Compile(p); err != nil {
			return metadata.Errorf(metadata.CodeInvalidRequest, "the pattern %q is not a valid regular expression: %v", p, err)
		}
	}
	return nil
}

func (d *decision) findMirror(name string) (*clusterv1.Mirror, *metadata.Error) {
	if m := d.img.Mirror(name); m != nil {
		return m, nil
	}
	return nil, metadata.Errorf(metadata.CodeResourceNotFound, "mirror %q does not exist", name)
}

func (d *decision) deleteMirror(c *clusterv1.DeleteMirror) (*clusterv1.Answer, *metadata.Error) {
	if _, err := d.findMirror(c.GetName()); err != nil {
		return nil, err
	}
	for t := range d.img.MirrorTopics(c.GetName()) {
		if t.ReadOnly() {
			return nil, metadata.Errorf(metadata.CodePolicyViolation,
				"mirror %q still has the read-only topic %q; promote its topics or fail them over, or pause the mirror and delete them", c.GetName(), t.Name)
		}
	}
	d.emit(metadata.MirrorRemovedRecord(c.GetName()))
	return d.ok(), nil
}

// checkMirroredProperties rejects a client's change of a topic property that the mirror copies from the source.
// The mirror would revert the change, but in the meantime a value such as a shorter retention could delete
// records. A stopped or paused topic may be the last copy of expired records, so its retention can change before
// a failover applies it.
func (d *decision) checkMirroredProperties(c *metadatav1.Config) *metadata.Error {
	t := d.img.TopicByName(c.GetName())
	if c.GetType() != metadatav1.ConfigType_CONFIG_TYPE_TOPIC || t == nil || !t.Mirroring() {
		return nil
	}
	halted := t.Mirror.GetState() == stopped || t.Mirror.GetState() == paused || d.img.Mirror(t.Mirror.GetMirror()).GetPaused()
	for _, e := range c.GetEntries() {
		retention := e.GetName() == "retention.ms" || e.GetName() == "retention.bytes"
		if slices.Contains(config.MirroredProperties, e.GetName()) && (!retention || !halted) {
			return metadata.Errorf(metadata.CodePolicyViolation, "topic %q is mirrored; change %s at its source, or after the cutover", t.Name, e.GetName())
		}
	}
	return nil
}

// rememberCompaction precedes a client's change of properties. If that ends the compaction of a topic, an undo or a
// failback must still know that a log may lack records. After a cutover, the other cluster must know it too.
func (d *decision) rememberCompaction(c *metadatav1.Config) {
	t := d.img.TopicByName(c.GetName())
	if c.GetType() != metadatav1.ConfigType_CONFIG_TYPE_TOPIC || t == nil || d.img.FeatureLevel(metadata.MirrorVersion) < metadata.LevelStandby {
		return
	}
	const policy = "cleanup.policy"
	changes := slices.ContainsFunc(c.GetEntries(), func(e *metadatav1.Config_Entry) bool { return e.GetName() == policy })
	if !changes || !strings.Contains(t.Configs[policy], "compact") {
		return
	}
	if !t.OnceCompacted {
		d.emitAndApply(metadata.CompactionEndedRecord(t.ID))
	}
	if t.Mirror != nil {
		origin := proto.CloneOf(t.Mirror)
		origin.WasCompacted = true
		d.emitAndApply(metadata.MirrorTopicRecord(t.ID, origin))
	}
}
