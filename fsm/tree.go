package fsm

import "github.com/tidwall/btree"

// sorted is a [btree.BTreeG] whose type is hidden. If a field that [Machine] can reach had the B-tree's own type, the
// compiler would generate all of its methods again in every package that imports this one. The same would happen if a
// method of a generic type called [bTree].
//
// The methods that take a callback are left out, because a call through an interface moves the callback and its
// variables to the heap. Call them through bTree.
type sorted[T any] interface {
	Set(T) (T, bool)
	Load(T) (T, bool)
	Get(T) (T, bool)
	Delete(T) (T, bool)
	Min() (T, bool)
	Max() (T, bool)
	PopMin() (T, bool)
	Clear()
	Len() int
}

func newSorted[T any](less func(a, b T) bool) sorted[T] {
	return btree.NewBTreeGOptions(less, btree.Options{NoLocks: true})
}

// bTree returns the B-tree that t hides.
func bTree[T any](t sorted[T]) *btree.BTreeG[T] { return t.(*btree.BTreeG[T]) }

// copyTree returns, in O(1), a copy of t that later insertions and deletions do not affect.
func copyTree[T any](t sorted[T]) sorted[T] { return bTree(t).Copy() }

// tree is a B-tree of entries in ascending order of key.
type tree[K comparable, V any] = sorted[entry[K, V]]

type entry[K comparable, V any] struct {
	key   K
	value V
}

// newNumberTree returns a tree whose keys are tokens or ticket numbers.
func newNumberTree[V any]() tree[uint64, V] { return newSorted(lessNumber[V]) }

func lessNumber[V any](a, b entry[uint64, V]) bool { return a.key < b.key }

// ascend visits the entries of t with keys of at least from, in order, until visit returns false.
func ascend[K comparable, V any](t tree[K, V], from K, visit func(K, V) bool) {
	bTree(t).Ascend(entry[K, V]{key: from}, func(e entry[K, V]) bool { return visit(e.key, e.value) })
}
