package history

import (
	"container/heap"
	"slices"
)

type keyed[T any] struct {
	key
	value *T
}

// newest keeps the items with the highest keys below a cursor. It is a heap with the lowest key first.
type newest[T any] struct {
	items  []keyed[T]
	limit  int
	cursor key
}

func (n *newest[T]) Len() int           { return len(n.items) }
func (n *newest[T]) Less(i, j int) bool { return n.items[i].less(n.items[j].key) }
func (n *newest[T]) Swap(i, j int)      { n.items[i], n.items[j] = n.items[j], n.items[i] }
func (n *newest[T]) Push(x any)         { n.items = append(n.items, x.(keyed[T])) }
func (n *newest[T]) Pop() any           { panic("history: items are replaced, never popped") }

func (n *newest[T]) full() bool { return len(n.items) == n.limit }

// add returns the value to fill in for a key, or nil if the key is not among the highest.
func (n *newest[T]) add(k key) (value *T) {
	switch {
	case !k.less(n.cursor):
	case !n.full():
		value = new(T)
		heap.Push(n, keyed[T]{k, value})
	case n.items[0].less(k):
		value = n.items[0].value
		n.items[0].key = k
		heap.Fix(n, 0)
	}
	return value
}

// sorted returns the items, highest key first. Nothing may be added afterward.
func (n *newest[T]) sorted() []keyed[T] {
	slices.SortFunc(n.items, func(a, b keyed[T]) int { return int(bit(a.less(b.key))) - int(bit(b.less(a.key))) })
	return n.items
}
