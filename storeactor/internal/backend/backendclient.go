package backend

import (
	"context"
	"errors"
	"fmt"
	"sync/atomic"

	"troupe/actors"
	"troupe/storeactor/internal/mvcc"
	"troupe/storeactor/internal/schema"
)

// Ref implements Client.
type Ref struct {
	Ref       actors.Ref[backendMessage]
	published *atomic.Pointer[FileStatus]
}

// Spawn starts the actor that owns the file. It reads the compaction records and opens the first read handle
// before it returns.
func Spawn(sys *actors.System, cfg Config) (Client, error) {
	cfg.fillIn()
	metrics, err := newFileMetrics(cfg.Metrics, cfg.File, cfg.status)
	if err != nil {
		return nil, fmt.Errorf("register the metrics of the file: %w", err)
	}
	ref, err := sys.Spawn(actors.Spec[backendMessage]{
		Name:     "backend",
		Policy:   mailboxPolicy(cfg.CreditBytes),
		Behavior: func() actors.Behavior[backendMessage] { return newBackend(cfg, metrics) },
		OnPanic:  actors.FailStop,
		Pinned:   true, // its turns wait for the disk
		Tick:     func(tasks int) backendMessage { return reclaimDue{tasks} },
	})
	if err != nil {
		return nil, err
	}
	return &Ref{Ref: ref, published: cfg.status}, nil
}

// Write implements Client. The backend need not wake for each write: between two checkpoints it only collects
// them. One with an excess wakes it, because the mailbox does not see its whole size.
func (c *Ref) Write(w *Write) {
	if w.Excess > 0 {
		c.tell(w)
		return
	}
	err := c.Ref.Whisper(actors.Normal, w)
	actors.Must(err == nil || errors.Is(err, actors.ErrStopped), "backend refused a write: %v", err)
}

// Compact implements Client.
func (c *Ref) Compact(m *mvcc.CompactFile) { c.tell(compactRequest{m}) }

// Install implements Client.
func (c *Ref) Install(m *InstallRequest) { c.tell(m) }

// tell brings in what may not be lost. The store's credit keeps the mailbox from filling; after the end nothing is lost
// either, because the log has it.
func (c *Ref) tell(m backendMessage) {
	err := c.Ref.Tell(actors.Normal, m)
	actors.Must(err == nil || errors.Is(err, actors.ErrStopped), "backend refused a %T: %v", m, err)
}

// Hash implements Client.
func (c *Ref) Hash(m *HashRequest) { c.request(m, m.Abort) }

// Snapshot implements Client.
func (c *Ref) Snapshot(m *SnapshotFile) { c.request(m, m.Abort) }

// Defragment implements Client.
func (c *Ref) Defragment(m *DefragmentFile) { c.request(m, m.Abort) }

// request brings in what has a caller, who gets the error if it is refused.
func (c *Ref) request(m backendMessage, abort func(error)) {
	if err := c.Ref.Tell(actors.Normal, m); err != nil {
		abort(err)
	}
}

// Status implements Client.
func (c *Ref) Status() FileStatus { return *c.published.Load() }

// Stop commits what was admitted and ends the actor. The error says what stays out of the file, and why; the log still
// has it.
func (c *Ref) Stop(ctx context.Context) error {
	last := &finishBackend{reply: actors.NewReply[struct{}]()}
	if err := c.Ref.Tell(actors.Normal, last); err != nil {
		return c.Ref.Stop(ctx)
	}
	_, err := c.Ref.Await(ctx, last.reply)
	return errors.Join(err, c.Ref.Stop(ctx))
}

// StoreRef is the store's mailbox as Config.Store.
type StoreRef struct{ Ref actors.Ref[StoreMessage] }

// Checkpointed reports a commit.
func (s StoreRef) Checkpointed(c *Checkpointed) {
	if !s.tell(c) {
		c.Abort(schema.ErrStopped)
	}
}

// CompactedPhysically reports the end of a compaction.
func (s StoreRef) CompactedPhysically(c *CompactedPhysically) { s.tell(c) }

// DiskFull wakes the store.
func (s StoreRef) DiskFull() { s.Ref.Tick() }

// tell hands a report to the store; false when the store has ended.
func (s StoreRef) tell(m StoreMessage) bool {
	err := s.Ref.Tell(actors.Control, m)
	actors.Must(err == nil || errors.Is(err, actors.ErrStopped), "store refused a %T: %v", m, err)
	return err == nil
}
