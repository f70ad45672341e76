package dbfile

import (
	"maps"
	"slices"
	"sync"

	"troupe/actors"
)

// Tracker keeps track of the open transactions of a File.
type Tracker struct {
	// Mutex guards the fields below. The File may use it for its own state too.
	sync.Mutex
	// Closed is set by the File when it closes. New transactions then fail with ErrClosed.
	Closed bool
	// Writing is true while the write transaction is open.
	Writing bool

	idle   *sync.Cond // signalled when the map open becomes empty, and when barred becomes false
	open   map[*Gate]struct{}
	barred bool // set by PrepareRemap: new views wait until the write transaction ends
}

// NewTracker returns a Tracker without transactions.
func NewTracker() *Tracker {
	t := &Tracker{open: make(map[*Gate]struct{})}
	t.idle = sync.NewCond(&t.Mutex)
	return t
}

// OpenView registers a new view with its gate. It calls begin, with the Tracker locked, to open the view's transaction.
// The gate calls close to end that transaction.
func (t *Tracker) OpenView(gate *Gate, begin func() error, close func()) error {
	t.Lock()
	defer t.Unlock()
	for t.barred && !t.Closed {
		t.idle.Wait()
	}
	if t.Closed {
		return ErrClosed
	}
	if err := begin(); err != nil {
		return err
	}
	gate.open(func() {
		close()
		t.forget(gate)
	})
	t.open[gate] = struct{}{}
	return nil
}

func (t *Tracker) forget(gate *Gate) {
	t.Lock()
	defer t.Unlock()
	delete(t.open, gate)
	if len(t.open) == 0 {
		t.idle.Broadcast()
	}
}

// OpenViews implements File.
func (t *Tracker) OpenViews() int {
	t.Lock()
	defer t.Unlock()
	return len(t.open)
}

// CutOff implements File.
func (t *Tracker) CutOff() {
	t.Lock()
	gates := slices.Collect(maps.Keys(t.open))
	t.Unlock()
	for _, gate := range gates {
		gate.Revoke()
	}
	t.Lock()
	defer t.Unlock()
	for len(t.open) > 0 {
		t.idle.Wait()
	}
}

// PrepareRemap implements File.
func (t *Tracker) PrepareRemap() {
	t.Lock()
	t.barred = true
	t.Unlock()
	t.CutOff()
}

// BeginWrite registers the write transaction.
func (t *Tracker) BeginWrite() error {
	t.Lock()
	defer t.Unlock()
	if t.Closed {
		return ErrClosed
	}
	actors.Must(!t.Writing, "a second write transaction")
	t.Writing = true
	return nil
}

// EndWrite unregisters the write transaction, and wakes the calls of OpenView that PrepareRemap has blocked.
func (t *Tracker) EndWrite() {
	t.Lock()
	defer t.Unlock()
	t.Writing, t.barred = false, false
	t.idle.Broadcast()
}
