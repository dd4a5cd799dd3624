package schemas

import (
	"encoding/binary"
	"iter"

	iradix "github.com/hashicorp/go-immutable-radix"
)

// tree is an immutable map in key order. A changed copy shares most of its memory with the original. The zero value is empty.
type tree[V any] struct{ nodes *iradix.Tree }

func (t tree[V]) get(key string) (value V) {
	if t.nodes != nil {
		if v, found := t.nodes.Get([]byte(key)); found {
			value = v.(V)
		}
	}
	return value
}

// set stores a value, or removes the key if keep is false.
func (t *tree[V]) set(key string, value V, keep bool) {
	if t.nodes == nil {
		t.nodes = iradix.New()
	}
	if keep {
		t.nodes, _, _ = t.nodes.Insert([]byte(key), value)
	} else {
		t.nodes, _, _ = t.nodes.Delete([]byte(key))
	}
}

// under returns the values whose keys start with a prefix.
func (t tree[V]) under(prefix string) iter.Seq[V] {
	return func(yield func(V) bool) {
		if t.nodes != nil {
			t.nodes.Root().WalkPrefix([]byte(prefix), func(_ []byte, v any) bool { return !yield(v.(V)) })
		}
	}
}

func (t tree[V]) len() int {
	if t.nodes == nil {
		return 0
	}
	return t.nodes.Len()
}

// number returns a part of a key that sorts as n does.
func number(n int32) string { return string(binary.BigEndian.AppendUint32(nil, uint32(n))) }

// name returns a part of a key that is no prefix of another name's. Subjects contain no control characters.
func name(subject string) string { return subject + "\x00" }

func first[V any](values iter.Seq[V]) (value V) {
	for value = range values {
		break
	}
	return value
}
