package admin

import (
	"fmt"
	"regexp"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"github.com/chronik-stream/chronik/internal/cli/command"
	"github.com/chronik-stream/chronik/internal/client"
	"github.com/chronik-stream/chronik/internal/security/acl"
)

// aclFlags name ACLs: each user from each host may, or may not, do each operation on each resource.
type aclFlags struct {
	allow, deny, hosts  []string
	topics, groups, ids []string
	cluster, prefix     bool
	operations          []string
	producer, consumer  bool
}

// aclOperations are those that requests need on a resource of each type.
var aclOperations = map[acl.ResourceType][]acl.Operation{
	acl.Topic:           {acl.Read, acl.Write, acl.Create, acl.Describe, acl.Delete, acl.Alter, acl.DescribeConfigs, acl.AlterConfigs},
	acl.Group:           {acl.Read, acl.Describe, acl.Delete, acl.DescribeConfigs, acl.AlterConfigs},
	acl.Cluster:         {acl.Create, acl.Describe, acl.Alter, acl.DescribeConfigs, acl.AlterConfigs, acl.ClusterAction, acl.IdempotentWrite},
	acl.TransactionalID: {acl.Describe, acl.Write, acl.TwoPhaseCommit},
}

// addResources adds the flags that name resources.
func (f *aclFlags) addResources(c *connection, cmd *cobra.Command) {
	flags := cmd.Flags()
	flags.StringArrayVarP(&f.topics, "topic", "t", nil, "a `topic`, several separated by commas, or '*' for all; repeatable, like the other flags")
	flags.StringArrayVarP(&f.groups, "group", "g", nil, "a consumer `group`")
	flags.StringArrayVar(&f.ids, "transactional-id", nil, "a transactional `id`")
	flags.BoolVar(&f.cluster, "cluster", false, "the cluster resource")
	_ = cmd.RegisterFlagCompletionFunc("topic", c.CompleteFlag(command.TopicNames))
	_ = cmd.RegisterFlagCompletionFunc("group", c.CompleteFlag(command.GroupNames))
}

// add adds the flags for whole ACLs.
func (f *aclFlags) add(c *connection, cmd *cobra.Command) {
	flags := cmd.Flags()
	flags.StringArrayVar(&f.allow, "allow", nil, "`user` to allow; '*' for all users")
	flags.StringArrayVar(&f.deny, "deny", nil, "`user` to deny; overrides every allow ACL")
	flags.StringArrayVar(&f.hosts, "host", nil, "client `address` or network, such as 10.0.0.0/8")
	flags.StringSliceVar(&f.operations, "operation", nil, "`operations` to allow or deny: "+strings.Join(operationNames(), ", "))
	flags.BoolVar(&f.producer, "producer", false, "the permissions of a producer: write, describe and create on topics, write and describe on transactional IDs")
	flags.BoolVar(&f.consumer, "consumer", false, "the permissions of a consumer: read and describe on topics, read on its group")
	f.addResources(c, cmd)
	flags.BoolVar(&f.prefix, "prefix", false, "treat the resource names as prefixes")
	_ = cmd.RegisterFlagCompletionFunc("allow", c.CompleteFlag(userNames))
	_ = cmd.RegisterFlagCompletionFunc("deny", c.CompleteFlag(userNames))
	_ = cmd.RegisterFlagCompletionFunc("operation", cobra.FixedCompletions(operationNames(), cobra.ShellCompDirectiveNoFileComp))
}

// word writes one of Kafka's names as the flags do.
func word(name fmt.Stringer) string {
	return strings.ReplaceAll(strings.ToLower(name.String()), "_", "-")
}

func operationNames() []string {
	names := []string{word(acl.All)}
	for _, on := range []acl.ResourceType{acl.Topic, acl.Cluster, acl.TransactionalID} {
		for _, op := range aclOperations[on] {
			if !slices.Contains(names, word(op)) {
				names = append(names, word(op))
			}
		}
	}
	return names
}

// parseOperation reads an operation as Kafka, its tools or this program write it: DESCRIBE_CONFIGS, DescribeConfigs, describe-configs.
func parseOperation(text string) (acl.Operation, error) {
	plain := func(s string) string {
		return strings.NewReplacer("_", "", "-", "", " ", "").Replace(strings.ToLower(s))
	}
	for op := acl.All; op <= acl.TwoPhaseCommit; op++ {
		if plain(op.String()) == plain(text) {
			return op, nil
		}
	}
	return 0, command.Usagef("unknown operation %q%s", text, command.Suggest(text, operationNames()))
}

// aclResource is a resource that a flag names, or the begin of its name.
type aclResource struct {
	on   acl.ResourceType
	name string
}

// splitLists expands the comma-separated lists of --topic and --host, whose items cannot contain commas. With
// keepWhole a list also stays as it is, so that an ACL for that literal name, which clients can create, is found.
func (f *aclFlags) splitLists(keepWhole bool) {
	for _, values := range []*[]string{&f.topics, &f.hosts} {
		var items []string
		for _, value := range *values {
			if keepWhole || !strings.Contains(value, ",") {
				items = append(items, value)
			}
			if !strings.Contains(value, ",") {
				continue
			}
			for item := range strings.SplitSeq(value, ",") {
				if item = strings.TrimSpace(item); item != "" || !keepWhole {
					items = append(items, item)
				}
			}
		}
		*values = items
	}
}

// possibleLists returns the flags whose values look like lists but are single names: groups, transactional ids and
// users may contain commas.
func (f *aclFlags) possibleLists() (flags []string) {
	for _, of := range []struct {
		flag  string
		names []string
	}{{"--allow", f.allow}, {"--deny", f.deny}, {"--group", f.groups}, {"--transactional-id", f.ids}} {
		for _, name := range of.names {
			if strings.Contains(name, ",") && !strings.Contains(name, "=") { // not the subject of a certificate
				flags = append(flags, fmt.Sprintf("%s %q", of.flag, name))
			}
		}
	}
	return flags
}

// topicPattern matches the names of topics, their prefixes, and the wildcard. It also matches paths, under which serializers
// register imported schemas: the registry applies topic ACLs to those subjects.
var topicPattern = regexp.MustCompile(`^([A-Za-z0-9._-]+|\*|.*/.*)$`)

// resources lists what the flags name.
func (f *aclFlags) resources() ([]aclResource, error) {
	var list []aclResource
	for _, of := range []struct {
		flag  string
		on    acl.ResourceType
		names []string
	}{{"--topic", acl.Topic, f.topics}, {"--group", acl.Group, f.groups}, {"--transactional-id", acl.TransactionalID, f.ids}} {
		for _, name := range of.names {
			begin, starred := strings.CutSuffix(name, "*")
			switch {
			case name == "":
				return nil, command.Usagef("%s is empty; specify a name, or '*' for all", of.flag)
			case starred && f.prefix, starred && begin != "" && of.on == acl.Topic:
				return nil, command.Usagef("%s %s: '*' is only valid alone, as a wildcard; to match a prefix, omit the '*' and add --prefix", of.flag, name)
			}
			list = append(list, aclResource{of.on, name})
		}
	}
	if f.cluster {
		if f.prefix {
			return nil, command.Usagef("--cluster and --prefix are mutually exclusive")
		}
		list = append(list, aclResource{acl.Cluster, acl.ClusterName})
	}
	return list, nil
}

// onResource returns the operations that the flags name for a type of resource.
func (f *aclFlags) onResource(on acl.ResourceType) ([]acl.Operation, error) {
	var list []acl.Operation
	for _, text := range f.operations {
		op, err := parseOperation(text)
		if err != nil {
			return nil, err
		}
		if known := aclOperations[on]; op != acl.All && !slices.Contains(known, op) {
			var names []string
			for _, k := range known {
				names = append(names, word(k))
			}
			return nil, command.Usagef("--operation %s: does not apply to a %s; the valid operations are %s", text, strings.ReplaceAll(word(on), "-", " "), strings.Join(names, ", "))
		}
		list = append(list, op)
	}
	if f.producer {
		list = append(list, map[acl.ResourceType][]acl.Operation{acl.Topic: {acl.Write, acl.Describe, acl.Create}, acl.TransactionalID: {acl.Write, acl.Describe}}[on]...)
	}
	if f.consumer {
		list = append(list, map[acl.ResourceType][]acl.Operation{acl.Topic: {acl.Read, acl.Describe}, acl.Group: {acl.Read}}[on]...)
	}
	if len(list) == 0 && (f.producer || f.consumer) {
		return nil, command.Usagef("--producer and --consumer do not apply to a %s; use --operation in a separate command", strings.ReplaceAll(word(on), "-", " "))
	}
	slices.Sort(list)
	return slices.Compact(list), nil
}

// check refuses flags that do not go together.
func (f *aclFlags) check() error {
	sets := f.producer || f.consumer
	switch {
	case sets && len(f.operations) > 0:
		return command.Usagef("--producer and --consumer imply the operations; omit --operation")
	case sets && len(f.deny) > 0:
		return command.Usagef("--producer and --consumer cannot be combined with --deny; use --operation instead")
	case f.consumer && (len(f.topics) == 0 || len(f.groups) == 0):
		return command.Usagef("--consumer needs --topic and --group; for a consumer without a group, use '--operation read'")
	case f.producer && len(f.topics) == 0:
		return command.Usagef("--producer needs --topic")
	}
	return nil
}

// filters returns one for each combination; what is not named may be anything.
func (f *aclFlags) filters() ([]acl.Filter, error) {
	if err := f.check(); err != nil {
		return nil, err
	}
	resources, err := f.resources()
	if err != nil {
		return nil, err
	}
	pattern := acl.Literal
	if f.prefix {
		pattern = acl.Prefixed
	}
	var list []acl.Filter
	if len(resources) == 0 {
		all := acl.Filter{Resource: acl.AnyResource, Pattern: acl.AnyPattern, Operation: acl.AnyOperation}
		if f.prefix {
			all.Pattern = acl.Prefixed
		}
		for _, text := range f.operations {
			if all.Operation, err = parseOperation(text); err != nil {
				return nil, err
			}
			list = append(list, all)
		}
		if len(list) == 0 {
			list = append(list, all)
		}
	}
	for _, r := range resources {
		operations, err := f.onResource(r.on)
		if err != nil {
			return nil, err
		}
		if len(operations) == 0 {
			operations = []acl.Operation{acl.AnyOperation}
		}
		for _, op := range operations {
			list = append(list, acl.Filter{Resource: r.on, Pattern: pattern, Name: &r.name, Operation: op})
		}
	}
	return f.forUsers(list), nil
}

// forUsers multiplies filters by the users and hosts of the flags.
func (f *aclFlags) forUsers(filters []acl.Filter) []acl.Filter {
	var list []acl.Filter
	add := func(to *string, permission acl.Permission) {
		for _, filter := range filters {
			filter.Principal, filter.Permission = to, permission
			if len(f.hosts) == 0 {
				list = append(list, filter)
			}
			for _, host := range f.hosts {
				filter.Host = &host
				list = append(list, filter)
			}
		}
	}
	for _, user := range f.allow {
		add(new(client.Principal(user)), acl.Allow)
	}
	for _, user := range f.deny {
		add(new(client.Principal(user)), acl.Deny)
	}
	if len(f.allow)+len(f.deny) == 0 {
		add(nil, acl.AnyPermission)
	}
	return list
}

// bindings returns the ACLs that the flags name whole.
func (f *aclFlags) bindings() ([]acl.Binding, error) {
	if !f.cluster && len(f.topics)+len(f.groups)+len(f.ids) == 0 {
		return nil, command.Usagef("no resource specified; use --topic, --group, --transactional-id or --cluster")
	}
	if len(f.allow)+len(f.deny) == 0 {
		return nil, command.Usagef("no user specified; use --allow or --deny")
	}
	if len(f.operations) == 0 && !f.producer && !f.consumer {
		return nil, command.Usagef("no operation specified; use --producer, --consumer, or --operation with one or more of %s", strings.Join(operationNames(), ", "))
	}
	f.splitLists(false)
	filters, err := f.filters()
	if err != nil {
		return nil, err
	}
	var list []acl.Binding
	for _, m := range filters {
		b := acl.Binding{Resource: m.Resource, Pattern: m.Pattern, Name: *m.Name, Principal: *m.Principal, Host: acl.Wildcard, Operation: m.Operation, Permission: m.Permission}
		if m.Host != nil {
			b.Host = *m.Host
		}
		if err := b.Check(); err != nil {
			return nil, command.Usagef("%v", err)
		}
		if b.Resource == acl.Topic && !topicPattern.MatchString(b.Name) {
			return nil, command.Usagef("--topic %q would match no topic: names consist of ASCII letters, digits, '.', '_' and '-'; separate several with commas", b.Name)
		}
		if !acl.IsHost(b.Host) {
			return nil, command.Usagef("--host %s: host names are not resolved, so the ACL would never match; use an IP address, or a network such as 10.0.0.0/8", b.Host)
		}
		list = append(list, b)
	}
	return list, nil
}
