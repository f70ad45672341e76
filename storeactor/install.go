package storeactor

import (
	"fmt"

	"troupe/actors"
	"troupe/proto"
	"troupe/storeactor/internal/backend"
	"troupe/storeactor/internal/mvcc"
)

// Install replaces the database and all state derived from it with a received snapshot. It never blocks, and takes
// effect after the batches that were already passed to Apply. Neither Apply nor Install may be called again until
// Notify.Applied reports the snapshot's index.
//
// The file must have passed InspectSnapshot with that same index, because a failure to install it stops the member.
// If the store is stopped before the install, the file stays at its path, and the next start installs it. The file
// also stays if the store has halted on corruption. Install then returns an error that wraps both Damage and
// actors.ErrStopped.
func (c *Client) Install(install *proto.Install) error {
	if damage := c.Damage(); damage != nil {
		return fmt.Errorf("install %s: %w: %w", install.Path, actors.ErrStopped, damage)
	}
	if !c.installable {
		return fmt.Errorf("install %s: the store does not run on a bbolt database", install.Path)
	}
	return c.ref.Tell(actors.Normal, &backend.InstallRequest{Install: install, Store: c.ref})
}

// ReadsWait reports whether a snapshot install has freed the in-memory index, so that the snapshot's index can be
// built in that memory. Until the install is done, the Client's reads wait, and reads through a View fail with
// ErrViewCutOff.
func (c *Client) ReadsWait() bool { return !mvcc.HasIndex(c.State()) }

// installation is the store's record of an install in progress.
type installation struct {
	request   *backend.InstallRequest
	forwarded bool
	// hashes are the hash requests that wait until the install is done, because a hash needs an index and a database
	// that belong together.
	hashes []*backend.HashRequest
}

// forwardInstall passes a pending install to the backend once every earlier batch has been executed and its responses
// have been sent.
func (s *store) forwardInstall() {
	if in := s.installing; in != nil && !in.forwarded && len(s.queue) == 0 {
		in.forwarded = true
		s.machine.FreeIndex()
		s.publish(new(mvcc.Output))
		s.backend.Install(in.request)
	}
}

// forwardHash passes a hash request to the backend, or holds it until the install in progress has finished.
func (s *store) forwardHash(m *backend.HashRequest) {
	switch in := s.installing; {
	case in == nil:
		m.State = s.out.state.Load()
		s.backend.Hash(m)
	case len(in.hashes) >= backend.HashesWaitingMax:
		m.Reply.Fail(ErrHashesWaiting)
	default:
		in.hashes = append(in.hashes, m)
	}
}

// finishInstall switches to a state machine built from the new database, publishes its state, and notifies the
// callbacks and the waiters.
func (s *store) finishInstall(m *backend.Installed) {
	old, in := s.machine, s.installing
	s.machine = old.Successor(m.Restored)
	err := s.machine.LoadAuth(s.loadAuth, m.Restored)
	actors.Must(err == nil, "install snapshot %s: %v", in.request.Path, err)
	s.installing, s.indexCompaction = nil, 0
	s.replaced = append(s.replaced, old.Handle())
	// The snapshot includes the compactions that the install interrupted. They count as done at once or, if the snapshot
	// has an unfinished compaction of its own, when that compaction ends.
	s.interrupted = old.AppendUnfinished(s.interrupted)
	if !s.machine.Compacting() {
		s.compacted, s.interrupted = append(s.compacted, s.interrupted...), nil
	}
	s.changed = true // so that finish responds to the requests that wait for a compaction

	state := s.publish(&mvcc.Output{AuthChanged: s.loadAuth != nil})
	if s.notify.Installed != nil {
		s.notify.Installed(state.Revision)
	}
	if s.notify.Applied != nil {
		s.notify.Applied(state.Applied)
	}
	s.out.waiters.notify(state.Applied)
	if s.notify.Checkpointed != nil {
		s.notify.Checkpointed(state.Applied, state.Term, m.ConfState, state.Membership)
	}
	for _, h := range in.hashes {
		s.forwardHash(h)
	}
}

// failInstall gives up the install in progress, if any. The snapshot stays at its path.
func (s *store) failInstall(reason error) {
	if s.installing != nil {
		for _, h := range s.installing.hashes {
			h.Abort(reason)
		}
	}
	s.installing = nil
}
