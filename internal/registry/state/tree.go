package state

import (
	"encoding/binary"
	"iter"
	"math/rand/v2"
	"strings"
)

// tree is an immutable map in key order. A changed copy shares most of its memory with the original. The zero value is empty.
type tree[V any] struct {
	root *node[V]
	size int
}

// node is part of a treap: a search tree by key, and a heap by a random priority that keeps it balanced.
type node[V any] struct {
	key         string
	value       V
	priority    uint32
	left, right *node[V]
}

func (t tree[V]) len() int { return t.size }

func (t tree[V]) get(key string) (value V) {
	if n := t.root.find(key); n != nil {
		value = n.value
	}
	return value
}

// set stores a value, or removes the key if keep is false.
func (t *tree[V]) set(key string, value V, keep bool) {
	if t.root.find(key) != nil {
		t.root, t.size = t.root.without(key), t.size-1
	}
	if keep {
		t.root, t.size = t.root.with(&node[V]{key: key, value: value, priority: rand.Uint32()}), t.size+1
	}
}

// under returns the values whose keys start with a prefix.
func (t tree[V]) under(prefix string) iter.Seq[V] {
	return func(yield func(V) bool) { t.root.walk(prefix, yield) }
}

func (n *node[V]) find(key string) *node[V] {
	for n != nil && n.key != key {
		if key < n.key {
			n = n.left
		} else {
			n = n.right
		}
	}
	return n
}

func (n *node[V]) walk(prefix string, yield func(V) bool) bool {
	switch {
	case n == nil:
		return true
	case strings.HasPrefix(n.key, prefix):
		return n.left.walk(prefix, yield) && yield(n.value) && n.right.walk(prefix, yield)
	case prefix < n.key:
		return n.left.walk(prefix, yield)
	}
	return n.right.walk(prefix, yield)
}

// above returns a copy of a node with other children.
func (n node[V]) above(left, right *node[V]) *node[V] {
	n.left, n.right = left, right
	return &n
}

// with adds a node whose key is absent.
func (n *node[V]) with(added *node[V]) *node[V] {
	switch {
	case n == nil || added.priority > n.priority:
		added.left, added.right = n.split(added.key)
		return added
	case added.key < n.key:
		return n.above(n.left.with(added), n.right)
	}
	return n.above(n.left, n.right.with(added))
}

// without removes a key that is present.
func (n *node[V]) without(key string) *node[V] {
	switch {
	case key == n.key:
		return join(n.left, n.right)
	case key < n.key:
		return n.above(n.left.without(key), n.right)
	}
	return n.above(n.left, n.right.without(key))
}

func (n *node[V]) split(key string) (lower, higher *node[V]) {
	switch {
	case n == nil:
		return nil, nil
	case key < n.key:
		lower, higher = n.left.split(key)
		return lower, n.above(higher, n.right)
	}
	lower, higher = n.right.split(key)
	return n.above(n.left, lower), higher
}

func join[V any](lower, higher *node[V]) *node[V] {
	switch {
	case lower == nil:
		return higher
	case higher == nil:
		return lower
	case lower.priority > higher.priority:
		return lower.above(lower.left, join(lower.right, higher))
	}
	return higher.above(join(lower, higher.left), higher.right)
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
