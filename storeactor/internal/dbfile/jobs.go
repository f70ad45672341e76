package dbfile

import "context"

// Holder is a File that stays open for the jobs that work on it. A stop that times out leaves such jobs behind.
type Holder interface {
	// Hold keeps the database open and locked until release is called. A Close in between revokes the views and refuses
	// new transactions, but does not wait: the last release completes it. After Close, Hold does nothing.
	Hold() (release func())
}

// Hold holds a database open, if it is a Holder.
func Hold(file File) (release func()) {
	if h, ok := file.(Holder); ok {
		return h.Hold()
	}
	return func() {}
}

// Reclaimer is a File that leaves two slow tasks to its owner: closing a replaced database, and freeing a large
// unlinked file in steps. Without an owner such files are closed at once.
type Reclaimer interface {
	// OnReclaim sets the owner, or with nil removes it. Any goroutine may call due, once for each task; it must not wait.
	OnReclaim(due func())
	// Reclaim runs one task, if one waits. When ctx ends, it frees the rest at once. Close runs the tasks that still wait,
	// and waits for those that run.
	Reclaim(ctx context.Context)
}

// ReclaimerOf returns the Reclaimer of a database. For one that is on no disk, it does nothing.
func ReclaimerOf(file File) Reclaimer {
	if r, ok := file.(Reclaimer); ok {
		return r
	}
	return noReclaimer{}
}

type noReclaimer struct{}

func (noReclaimer) OnReclaim(func())        {}
func (noReclaimer) Reclaim(context.Context) {}
