package serde

import (
	"context"
	"slices"
	"sync"

	"github.com/chronik-stream/chronik/internal/client/subjects"
	"github.com/chronik-stream/chronik/internal/schema"
)

// dependencies returns the schemas that a version references, and the result of schema.AvroConflict.
func dependencies(ctx context.Context, client *subjects.Client, v subjects.Version) (_ []schema.Dependency, conflict string, _ error) {
	f := &referenceFetcher{client: client, results: map[schema.Reference]fetchResult{}}
	references := qualifiedReferences(v)
	f.prefetch(ctx, references)
	lookup := func(subject string, version int) (string, []schema.Reference, error) {
		used, err := f.get(ctx, schema.Reference{Subject: subject, Version: version})
		if err != nil {
			return "", nil, requestError{err}
		}
		return used.Text, qualifiedReferences(used), nil
	}
	used, err := schema.Resolve(references, lookup)
	if err == nil && schema.Type(v.Type) == schema.Avro {
		conflict, err = schema.AvroConflict(references, lookup)
	}
	return used, conflict, err
}

// referenceFetcher requests each referenced version once. It serves one schema, because a subject can reuse a version's number.
type referenceFetcher struct {
	client *subjects.Client

	mu      sync.Mutex
	results map[schema.Reference]fetchResult // without the names of the references
}

type fetchResult struct {
	version subjects.Version
	err     error
}

func (f *referenceFetcher) get(ctx context.Context, key schema.Reference) (subjects.Version, error) {
	f.mu.Lock()
	r, known := f.results[key]
	f.mu.Unlock()
	if known {
		return r.version, r.err
	}
	r.version, r.err = f.client.Version(ctx, key.Subject, key.Version, true) // old records may need a soft-deleted version
	if r.err == nil || ctx.Err() == nil {
		f.mu.Lock()
		f.results[key] = r
		f.mu.Unlock()
	}
	return r.version, r.err
}

// prefetch requests the references of each level concurrently. It stops at an error, which matters only if the schema uses that version.
func (f *referenceFetcher) prefetch(ctx context.Context, references []schema.Reference) {
	seen := map[schema.Reference]bool{}
	for len(references) > 0 {
		var level []schema.Reference
		for _, r := range references {
			if key := (schema.Reference{Subject: r.Subject, Version: r.Version}); !seen[key] {
				seen[key], level = true, append(level, key)
			}
		}
		if len(seen) > schema.MaxReferences {
			return
		}
		versions, err := subjects.Each(ctx, level, f.get)
		if err != nil {
			return
		}
		references = nil
		for _, v := range versions {
			references = append(references, qualifiedReferences(v)...)
		}
	}
}

// qualifiedReferences returns the references of a version. A subject without a context is in the context of the version.
func qualifiedReferences(v subjects.Version) []schema.Reference {
	inherited, _ := schema.SplitContext(v.Subject)
	references := slices.Clone(v.References)
	for i, r := range references {
		if prefix, name := schema.SplitContext(r.Subject); prefix == "" {
			references[i].Subject = inherited + name
		}
	}
	return references
}
