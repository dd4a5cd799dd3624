package serde

import (
	"context"
	"slices"
	"time"

	"github.com/chronik-stream/chronik/internal/client/subjects"
	"github.com/chronik-stream/chronik/internal/schema"
)

// referencesTimeout bounds the requests for the references of a schema. They are sequential, because gateways reject bursts.
const referencesTimeout = time.Minute

// versionFunc requests a version, as subjects.Client.Version does.
type versionFunc func(ctx context.Context, subject string, version int, deleted bool) (subjects.Version, error)

// dependenciesWithin is dependencies with a timeout for each request.
func dependenciesWithin(ctx context.Context, v subjects.Version, request versionFunc, timeout time.Duration) ([]schema.Dependency, string, error) {
	ctx, cancel := context.WithTimeout(ctx, timeout+referencesTimeout)
	defer cancel()
	return dependencies(ctx, v, func(ctx context.Context, subject string, version int, deleted bool) (subjects.Version, error) {
		ctx, cancel := context.WithTimeout(ctx, timeout)
		defer cancel()
		return request(ctx, subject, version, deleted)
	})
}

// dependencies returns the schemas that a version references, and the result of schema.AvroConflict.
func dependencies(ctx context.Context, v subjects.Version, request versionFunc) (_ []schema.Dependency, conflict string, _ error) {
	fetched := map[schema.Reference]subjects.Version{}
	lookup := func(subject string, version int) (_ string, _ []schema.Reference, err error) {
		key := schema.Reference{Subject: subject, Version: version}
		used, known := fetched[key]
		if !known { // old records may need a version that has since been soft-deleted
			used, err = request(ctx, subject, version, true)
			if err != nil {
				return "", nil, requestError{err}
			}
			fetched[key] = used
		}
		return used.Text, qualifiedReferences(used), nil
	}
	used, err := schema.Resolve(qualifiedReferences(v), lookup)
	if err == nil && schema.Type(v.Type) == schema.Avro {
		conflict, err = schema.AvroConflict(qualifiedReferences(v), lookup)
	}
	return used, conflict, err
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
