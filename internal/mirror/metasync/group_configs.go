package metasync

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"time"
	"unicode/utf8"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/chronik-stream/chronik/internal/metadata"
	"github.com/chronik-stream/chronik/internal/mirror"
)

const (
	groupResource      = kmsg.ConfigResourceTypeGroupConfig
	groupConfigMissing = "the group's configuration is not copied: "
)

// groupDenials are the requests for group configurations that the source has recently denied.
type groupDenials struct {
	listing bool
	groups  map[string]bool
	until   time.Time
}

func (p *pass) copyGroupConfigs(ctx context.Context, groups *sourceGroups) {
	omissions, err := p.omissionsOf(ctx, func(ctx context.Context) error {
		p.noteHiddenGroups(groups)
		return p.syncGroupConfigs(ctx, groups)
	})
	if err != nil {
		p.failEntries(fmt.Errorf("cannot copy the configurations of the source's groups: %w", err), "")
	}
	// Only a share group's configuration decides which records it receives. An unlisted group may become one.
	p.unreadGroups = slices.DeleteFunc(p.unreadGroups, func(n note) bool {
		g := groups.byID[n.group]
		return g != nil && g.typ != typeShare
	})
	if err == nil && len(groups.errs) == 0 {
		p.found(check{kind: checkGroupConfigs}, omissions...)
	}
}

// syncGroupConfigs copies the properties that the source's groups set. A group that cannot be read keeps its properties.
func (p *pass) syncGroupConfigs(ctx context.Context, groups *sourceGroups) error {
	if len(p.mirror.GetGroups()) == 0 {
		return nil
	}
	if now := time.Now(); !now.Before(p.denials.until) {
		p.denials = groupDenials{groups: map[string]bool{}, until: now.Add(deniedRetry)}
	}
	names, err := p.configuredGroups(ctx, groups)
	if err != nil {
		return err
	}
	p.agreed.groups.forget(func(name string) bool {
		_, found := slices.BinarySearch(names, name)
		return !found
	})
	listed, read, err := p.readGroupConfigs(ctx, names)
	if err != nil {
		return err
	}
	img := p.img.Load()
	if img.SharesEntries() {
		return p.storeEntries(ctx, checkGroupConfigs, "group configurations", mirror.CompareGroups(img, p.name, read, listed))
	}
	for _, e := range slices.SortedFunc(maps.Keys(listed), metadata.MirrorEntry.Compare) {
		p.groupNotCopied(e.Group, fmt.Sprintf(
			"it needs level %d of %s; run 'chronik-server cluster upgrade'", metadata.LevelStandby, metadata.MirrorVersion))
	}
	return nil
}

// noteGroupLimits notes the copied properties that exceed this cluster's bounds. Brokers use the bound instead.
func (p *pass) noteGroupLimits() {
	img := p.img.Load()
	if img.MirrorIsComplete(p.mirror) {
		return
	}
	groups := map[string]bool{}
	for e := range img.MirrorEntries(p.name) {
		groups[e.Group] = true
	}
	for _, name := range slices.Sorted(maps.Keys(groups)) {
		settings := img.Config(metadata.ResourceGroup, name)
		if len(settings) == 0 {
			continue
		}
		if err := p.o.CheckGroup(settings); err != nil {
			p.notes.add(note{kind: kindNotCopied, group: name, message: fmt.Sprintf(
				"the group's configuration does not fully apply here (%v); give all nodes the source's limits for groups", err)})
		}
	}
}

// noteDeadLetters notes the queues that would stall after a cutover. It skips the groups without copied offsets, because a
// mirror of a few topics also copies the configurations of unrelated groups.
func (p *pass) noteDeadLetters() {
	img, groups := p.img.Load(), map[string]bool{}
	for o := range p.localOffsets {
		groups[o.group] = true
	}
	for _, name := range slices.Sorted(maps.Keys(groups)) {
		if err := p.o.CheckDeadLetters(img, name); err != nil {
			p.notes.add(note{kind: kindNotCopied, group: name, message: fmt.Sprintf("it cannot use its dead-letter topic here (%v), "+
				"so it stalls after a failed record; mirror that topic, and give all nodes the source's errors.deadletterqueue.* settings", err)})
		}
	}
}

func (p *pass) groupNotCopied(group, why string) {
	p.notes.add(note{kind: kindNotCopied, group: group, message: groupConfigMissing + why})
}

// groupUnread is groupNotCopied for a cause that can end, so promotions wait for it.
func (p *pass) groupUnread(group, why string) {
	p.groupNotCopied(group, why)
	if p.img.Load().SharesEntries() { // otherwise no configuration is copied
		p.unreadGroups = append(p.unreadGroups, note{kind: kindBlocked, group: group, message: groupConfigMissing + why +
			"; to promote without the group and its latest offsets, exclude it from the mirror"})
	}
}

// configuredGroups returns the selected groups that may have a configuration on either side.
func (p *pass) configuredGroups(ctx context.Context, groups *sourceGroups) ([]string, error) {
	versions, err := p.readVersions(ctx)
	if err != nil {
		return nil, err
	}
	if !hasGroupConfigs(versions) { // the broker would log the request as an error
		return nil, nil
	}
	var names []string
	complete := false
	if supports(versions, kmsg.ListConfigResources, 1) && !p.denials.listing {
		if names, complete, err = p.listConfiguredGroups(ctx); err != nil {
			return nil, err
		}
	}
	for _, g := range groups.byID {
		if g.typ == typeShare || !complete && (g.typ == typeConsumer || g.typ == typeStreams || g.typ == "") {
			names = append(names, g.id)
		}
	}
	img := p.img.Load()
	for e := range img.MirrorEntries(p.name) {
		names = append(names, e.Group)
	}
	if mirror.Reversed(img, p.name) {
		for _, r := range img.Resources() {
			if r.Type == metadata.ResourceGroup {
				names = append(names, r.Name)
			}
		}
	}
	names = slices.DeleteFunc(names, func(name string) bool { return name == "" || !p.selection.Group(name) })
	slices.Sort(names)
	return slices.Compact(names), nil
}

// hasGroupConfigs reports whether a source is Kafka 4.0 or later. A gateway can limit the API versions, but every version of
// DescribeConfigs accepts groups, so the features count too.
func hasGroupConfigs(versions *kmsg.ApiVersionsResponse) bool {
	return supports(versions, kmsg.DescribeGroups, 6) || slices.ContainsFunc(versions.FinalizedFeatures, func(f kmsg.ApiVersionsResponseFinalizedFeature) bool {
		return f.MaxVersionLevel > 0 && (f.Name == metadata.GroupVersion || f.Name == metadata.ShareVersion)
	})
}

// listConfiguredGroups also finds the groups that were configured before their first member joined.
func (p *pass) listConfiguredGroups(ctx context.Context) (names []string, ok bool, _ error) {
	resp, err := call[*kmsg.ListConfigResourcesResponse](ctx, p.client, &kmsg.ListConfigResourcesRequest{ResourceTypes: []int8{int8(groupResource)}})
	if err != nil {
		return nil, false, err
	}
	p.denials.listing = resp.ErrorCode == kerr.ClusterAuthorizationFailed.Code
	for _, r := range resp.ConfigResources {
		names = append(names, r.Name)
	}
	return names, resp.ErrorCode == 0, nil
}

// readGroupConfigs returns the properties that groups set, and the groups for which they are complete.
func (p *pass) readGroupConfigs(ctx context.Context, names []string) (listed mirror.Entries, read map[string]bool, _ error) {
	listed, read = mirror.Entries{}, map[string]bool{}
	allowed := slices.DeleteFunc(slices.Clone(names), func(name string) bool { return p.denials.groups[name] })
	for batch := range slices.Chunk(allowed, batchSize) {
		resp, err := describeGroupConfigs(ctx, p.client, batch)
		if err != nil {
			return nil, nil, err
		}
		disputed := p.confirmGroupConfigs(ctx, batch, resp)
		for _, r := range resp.Resources {
			if disputed.has(r.ResourceName) {
				continue
			}
			switch err := addGroupConfig(listed, r); {
			case errors.Is(err, kerr.GroupAuthorizationFailed):
				p.denials.groups[r.ResourceName] = true
			case kerr.IsRetriable(err):
				p.groupUnread(r.ResourceName, err.Error())
			case err != nil:
				p.groupNotCopied(r.ResourceName, err.Error())
			case r.ResourceName != "":
				read[r.ResourceName] = true
			}
		}
	}
	for _, name := range names {
		if p.denials.groups[name] {
			p.groupUnread(name, "the source denies it; grant DESCRIBE_CONFIGS on the group, which takes effect within a minute")
		}
	}
	return listed, read, nil
}

func (p *pass) confirmGroupConfigs(ctx context.Context, names []string, resp *kmsg.DescribeConfigsResponse) disputes[string] {
	return confirmEntries(ctx, p, &p.agreed.groups, listing[string, mirror.Entries]{
		values: configsByGroup(resp), equal: maps.Equal[mirror.Entries, mirror.Entries], partial: true,
		read: func(ctx context.Context, from kmsg.Requestor) (map[string]mirror.Entries, error) {
			resp, err := describeGroupConfigs(ctx, from, names)
			if err != nil {
				return nil, err
			}
			return configsByGroup(resp), nil
		},
	}, "different configurations for some groups, so those configurations are not updated")
}

// configsByGroup omits the groups with an error.
func configsByGroup(resp *kmsg.DescribeConfigsResponse) map[string]mirror.Entries {
	byGroup := map[string]mirror.Entries{}
	for _, r := range resp.Resources {
		if entries := (mirror.Entries{}); addGroupConfig(entries, r) == nil {
			byGroup[r.ResourceName] = entries
		}
	}
	return byGroup
}

func describeGroupConfigs(ctx context.Context, client kmsg.Requestor, names []string) (*kmsg.DescribeConfigsResponse, error) {
	req := kmsg.NewPtrDescribeConfigsRequest()
	for _, name := range names {
		req.Resources = append(req.Resources, kmsg.DescribeConfigsRequestResource{ResourceType: groupResource, ResourceName: name})
	}
	return call[*kmsg.DescribeConfigsResponse](ctx, client, req)
}

func addGroupConfig(listed mirror.Entries, r kmsg.DescribeConfigsResponseResource) error {
	if err := kerr.ErrorForCode(r.ErrorCode); err != nil {
		return err
	}
	for _, c := range r.Configs {
		if c.Source != kmsg.ConfigSourceGroupConfig || c.Value == nil {
			continue
		}
		if !utf8.ValidString(r.ResourceName) || !utf8.ValidString(c.Name) || !utf8.ValidString(*c.Value) {
			return errors.New("a name or a value is not valid UTF-8")
		}
		listed[metadata.MirrorEntry{Group: r.ResourceName, Property: c.Name}] = mirror.Value{Text: *c.Value}
	}
	return nil
}
