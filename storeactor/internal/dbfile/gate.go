package dbfile

import (
	"io"
	"sync/atomic"

	"troupe/actors"
)

// Gate controls the lifetime of one view, which embeds it. With a reference count alone, a stalled reader would pin
// old pages forever. A gate can also be revoked: no new call enters, and the last one to leave closes the transaction,
// so no reader touches unmapped memory.
type Gate struct {
	// references counts the owners: those who must call Release.
	references atomic.Int64
	// inside counts the calls in progress, plus gateShut once the gate is shut.
	inside atomic.Int64
	// close is called once, when the gate is shut and nobody is inside.
	close func()
}

// gateShut is far above any number of goroutines.
const gateShut = int64(1) << 62

func (g *Gate) open(close func()) {
	g.close = close
	g.references.Store(1)
}

// Retain implements FileView.
func (g *Gate) Retain() bool {
	for {
		n := g.references.Load()
		if n == 0 {
			return false
		}
		if g.references.CompareAndSwap(n, n+1) {
			return true
		}
	}
}

// Release implements FileView.
func (g *Gate) Release() {
	n := g.references.Add(-1)
	actors.Must(n >= 0, "a file handle was released more often than retained")
	if n == 0 {
		g.Revoke()
	}
}

// Enter starts a call, unless the view has ended. On success the caller must call Leave.
func (g *Gate) Enter() bool {
	if g.inside.Add(1) < gateShut {
		return true
	}
	g.Leave()
	return false
}

// Leave ends a call.
func (g *Gate) Leave() {
	if g.inside.Add(-1) == gateShut {
		g.closeOnce()
	}
}

// Revoke implements Revocable. It is idempotent.
func (g *Gate) Revoke() {
	if g.inside.Or(gateShut) == 0 {
		g.closeOnce()
	}
}

// Ended implements Revocable.
func (g *Gate) Ended() bool { return g.inside.Load() >= gateShut }

// closeOnce closes what is behind the gate. A late enter that found the gate shut passes through gateShut again on its
// way out, so the count is moved where it cannot return from.
func (g *Gate) closeOnce() {
	if g.inside.CompareAndSwap(gateShut, gateShut+gateShut/2) {
		g.close()
	}
}

// Guard returns a reader of the first size bytes of r, each of whose reads is a call through the gate.
func (g *Gate) Guard(r io.ReaderAt, size int64) *io.SectionReader {
	return io.NewSectionReader(gatedReader{g, r}, 0, size)
}

type gatedReader struct {
	gate *Gate
	from io.ReaderAt
}

func (r gatedReader) ReadAt(b []byte, offset int64) (int, error) {
	if !r.gate.Enter() {
		return 0, ErrViewCutOff
	}
	defer r.gate.Leave()
	return r.from.ReadAt(b, offset)
}
