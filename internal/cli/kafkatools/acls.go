package kafkatools

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/chronik-stream/chronik/internal/cli/command"
	"github.com/chronik-stream/chronik/internal/client"
	"github.com/chronik-stream/chronik/internal/security/acl"
)

// acls is kafka-acls with its options.
type acls struct {
	*tool
	topics, groups, transactionalIDs []string
	pattern                          string
	operations, principals           []string
	allow, deny                      struct{ principals, hosts []string }
}

func aclsCommand(base *tool) *cobra.Command {
	t := &acls{tool: base}
	flags := t.cmd.Flags()
	flags.Bool("list", false, "list ACLs")
	flags.Bool("add", false, "add ACLs")
	flags.Bool("remove", false, "remove ACLs; without a principal, all ACLs of the resources")
	flags.Bool("force", false, "do not ask for confirmation")
	flags.StringArrayVar(&t.topics, "topic", nil, "a topic's `name`; repeatable, like the other resources, principals, hosts and operations")
	flags.StringArrayVar(&t.groups, "group", nil, "a group's `name`")
	flags.StringArrayVar(&t.transactionalIDs, "transactional-id", nil, "a transactional `id`")
	flags.String("cluster", "", "the cluster resource; its `name` has no effect")
	flags.Lookup("cluster").NoOptDefVal = acl.ClusterName
	flags.StringVar(&t.pattern, "resource-pattern-type", "literal", "`type`: literal or prefixed; with --list and --remove also any or match")
	flags.StringArrayVar(&t.allow.principals, "allow-principal", nil, "`principal` to allow, such as User:alice")
	flags.StringArrayVar(&t.deny.principals, "deny-principal", nil, "`principal` to deny")
	flags.StringArrayVar(&t.allow.hosts, "allow-host", []string{acl.Wildcard}, "`address` of the allowed principals")
	flags.StringArrayVar(&t.deny.hosts, "deny-host", []string{acl.Wildcard}, "`address` of the denied principals")
	flags.StringArrayVar(&t.operations, "operation", []string{"All"}, "`operation`, such as Read or DescribeConfigs")
	flags.StringArrayVar(&t.principals, "principal", nil, "list only the ACLs of this `principal`")
	flags.Bool("producer", false, "the operations of a producer")
	flags.Bool("consumer", false, "the operations of a consumer")
	flags.Bool("idempotent", false, "with --producer, also IdempotentWrite on the cluster")
	t.cmd.RunE = func(cmd *cobra.Command, _ []string) error {
		if err := t.check(); err != nil {
			return err
		}
		filters, err := t.filters()
		if err != nil {
			return err
		}
		action := t.list
		switch {
		case t.given("add"):
			action = t.add
		case t.given("remove"):
			if err := t.confirm(cmd.Context()); err != nil {
				return err
			}
			action = t.remove
		}
		return t.run(func(ctx context.Context) error { return action(ctx, filters) })
	}
	return t.cmd
}

func (t *acls) check() error {
	_, err := t.oneOf("list", "add", "remove")
	resources, principals := []string{"topic", "group", "transactional-id", "cluster"}, []string{"allow-principal", "deny-principal"}
	return cmp.Or(err,
		t.needs("add", resources...), t.needs("remove", resources...), t.needs("add", principals...), t.needs("operation", principals...),
		t.needs("allow-host", "allow-principal"), t.needs("deny-host", "deny-principal"),
		t.needs("principal", "list"), t.excludes("list", principals...), t.needs("idempotent", "producer"),
		t.needs("producer", "topic"), t.needs("producer", "allow-principal"), t.excludes("producer", "operation", "deny-principal"),
		t.needs("consumer", "topic"), t.needs("consumer", "allow-principal"), t.excludes("consumer", "operation", "deny-principal"),
		t.needs("consumer", "group"),
	)
}

func (t *acls) confirm(ctx context.Context) error {
	switch {
	case t.given("force"):
		return nil
	case !t.AtTerminal():
		return command.Usagef("--remove needs --force if standard input is not a terminal")
	}
	return t.Confirm(ctx, "Remove the matching ACLs?")
}

// resources returns a filter for each resource on the command line, or one that matches all.
func (t *acls) resources() ([]acl.Filter, error) {
	pattern, err := kmsg.ParseACLResourcePatternType(t.pattern)
	if err != nil {
		return nil, command.Usagef("--resource-pattern-type must be literal, prefixed, any or match")
	}
	var filters []acl.Filter
	add := func(kind acl.ResourceType, pattern acl.PatternType, name *string) {
		filters = append(filters, acl.Filter{Resource: kind, Pattern: pattern, Name: name, Operation: acl.AnyOperation, Permission: acl.AnyPermission})
	}
	for kind, names := range map[acl.ResourceType][]string{acl.Topic: t.topics, acl.Group: t.groups, acl.TransactionalID: t.transactionalIDs} {
		for _, name := range names {
			add(kind, acl.PatternType(pattern), new(strings.TrimSpace(name)))
		}
	}
	if t.given("cluster", "idempotent") {
		add(acl.Cluster, acl.Literal, new(acl.ClusterName))
	}
	if filters == nil {
		add(acl.AnyResource, acl.AnyPattern, nil)
	}
	return filters, nil
}

func (t *acls) operationsOn(kind acl.ResourceType) (list []acl.Operation, err error) {
	for role, operations := range map[string]map[acl.ResourceType][]acl.Operation{
		"producer":   {acl.Topic: {acl.Write, acl.Describe, acl.Create}, acl.TransactionalID: {acl.Write, acl.Describe}},
		"consumer":   {acl.Topic: {acl.Read, acl.Describe}, acl.Group: {acl.Read}},
		"idempotent": {acl.Cluster: {acl.IdempotentWrite}},
	} {
		if t.given(role) {
			list = append(list, operations[kind]...)
		}
	}
	if t.given("producer", "consumer") {
		return list, nil
	}
	for _, name := range t.operations {
		op, err := kmsg.ParseACLOperation(name)
		if err != nil || op == kmsg.ACLOperationAny {
			return nil, t.unsupported("unknown operation " + name)
		}
		list = append(list, acl.Operation(op))
	}
	return list, nil
}

// filters returns every combination of the resources, operations, principals and hosts.
func (t *acls) filters() ([]acl.Filter, error) {
	resources, err := t.resources()
	if err != nil || !t.given("allow-principal", "deny-principal") {
		return resources, err
	}
	var filters []acl.Filter
	expand := func(f acl.Filter, permission acl.Permission, principals, hosts []string) {
		for _, principal := range principals {
			for _, host := range hosts {
				f.Permission, f.Principal, f.Host = permission, new(strings.TrimSpace(principal)), new(strings.TrimSpace(host))
				filters = append(filters, f)
			}
		}
	}
	for _, f := range resources {
		operations, err := t.operationsOn(f.Resource)
		if err != nil {
			return nil, err
		}
		for _, f.Operation = range operations {
			expand(f, acl.Allow, t.allow.principals, t.allow.hosts)
			expand(f, acl.Deny, t.deny.principals, t.deny.hosts)
		}
	}
	return filters, nil
}

func (t *acls) add(ctx context.Context, filters []acl.Filter) error {
	wanted := acl.NewSet()
	for _, f := range filters {
		b := acl.Binding{
			Resource: f.Resource, Pattern: f.Pattern, Name: *f.Name, Principal: *f.Principal, Host: *f.Host, Operation: f.Operation, Permission: f.Permission,
		}
		if err := b.Check(); err != nil {
			return command.Usagef("invalid ACL: %w", err)
		}
		wanted.Add(b)
	}
	existing, err := client.FindACLs(ctx, t.Kafka, filters...)
	if err != nil {
		return err
	}
	for _, b := range existing {
		wanted.Remove(b)
		fmt.Fprintf(t.Out, "Acl (pattern=%s, entry=%s) already exists.\n", formatResource(b), formatEntry(b))
	}
	if wanted.Len() == 0 {
		return nil
	}
	bindings := slices.Collect(wanted.All())
	t.print("Adding ACLs for resource `%s`: \n ", bindings)
	results, err := client.CreateACLs(ctx, t.Kafka, bindings)
	for _, r := range results {
		err = cmp.Or(err, client.KafkaError(r.ErrorCode, r.ErrorMessage))
	}
	return err
}

func (t *acls) remove(ctx context.Context, filters []acl.Filter) error {
	bindings, err := client.FindACLs(ctx, t.Kafka, filters...)
	if err != nil {
		return err
	}
	if len(bindings) == 0 {
		t.Warn("no ACL matches")
		return nil
	}
	results, err := client.DeleteACLs(ctx, t.Kafka, bindings)
	for _, r := range results {
		err = cmp.Or(err, client.KafkaError(r.ErrorCode, r.ErrorMessage))
		for _, m := range r.MatchingACLs {
			err = cmp.Or(err, client.KafkaError(m.ErrorCode, m.ErrorMessage))
		}
	}
	return err
}

func (t *acls) list(ctx context.Context, filters []acl.Filter) error {
	const heading = "Current ACLs for resource `%s`:\n"
	bindings, err := client.FindACLs(ctx, t.Kafka, filters...)
	if err != nil {
		return err
	}
	if len(t.principals) == 0 {
		t.print(heading, bindings)
	}
	for _, principal := range t.principals {
		fmt.Fprintf(t.Out, "ACLs for principal `%s`\n", principal)
		t.print(heading, slices.DeleteFunc(slices.Clone(bindings), func(b acl.Binding) bool { return b.Principal != principal }))
	}
	return nil
}

// print writes ACLs under a heading for each resource.
func (t *acls) print(heading string, bindings []acl.Binding) {
	entries := map[string][]string{}
	for _, b := range bindings {
		resource := formatResource(b)
		entries[resource] = append(entries[resource], formatEntry(b))
	}
	for _, resource := range slices.Sorted(maps.Keys(entries)) {
		slices.Sort(entries[resource])
		fmt.Fprintf(t.Out, heading+"\t%s\n\n", resource, strings.Join(entries[resource], "\n\t"))
	}
}

func formatResource(b acl.Binding) string {
	return fmt.Sprintf("ResourcePattern(resourceType=%s, name=%s, patternType=%s)", b.Resource, b.Name, b.Pattern)
}

func formatEntry(b acl.Binding) string {
	return fmt.Sprintf("(principal=%s, host=%s, operation=%s, permissionType=%s)", b.Principal, b.Host, b.Operation, b.Permission)
}
