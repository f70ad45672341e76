package objectstore

import (
	"context"
	"iter"
)

// RangeLister is a Store that can list a part of a directory for less than all of it. A wrapper of a Store should
// implement it with ListBetween.
type RangeLister interface {
	// ListBetween is List for the names after one and before another. An empty bound is none.
	ListBetween(ctx context.Context, dir, after, before string) iter.Seq2[Item, error]
}

// ListBetween is RangeLister.ListBetween for any Store.
func ListBetween(ctx context.Context, s Store, dir, after, before string) iter.Seq2[Item, error] {
	if r, ok := s.(RangeLister); ok {
		return r.ListBetween(ctx, dir, after, before)
	}
	return func(yield func(Item, error) bool) {
		for item, err := range s.List(ctx, dir) {
			if (err != nil || between(item.Name, after, before)) && !yield(item, err) {
				return
			}
		}
	}
}

func between(name, after, before string) bool { return name > after && (before == "" || name < before) }
