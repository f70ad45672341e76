package admission

// AnswerMemory lets the store charge the pool for the values that it loads for the responses to writes.
// No method waits.
type AnswerMemory struct{ pool *pool }

// AnswerMemory returns the store's way to the pool.
func (g *Gateway) AnswerMemory() AnswerMemory { return AnswerMemory{&g.pool} }

// Take charges bytes if they are free, and reports whether it did.
func (a AnswerMemory) Take(bytes int64) bool {
	if _, taken := a.pool.take(bytes, bytes); !taken {
		return false
	}
	a.pool.record(bytes, bytes)
	return true
}

// Return releases what Take has charged.
func (a AnswerMemory) Return(bytes int64) {
	a.pool.held.Add(-bytes)
	a.pool.record(-bytes, -bytes)
	a.pool.wakeWaiters()
}

// CouldReserve reports whether so many bytes would fit if no other client held anything. It implements
// watchactor.BoundedCredit.
func (r *Reserver) CouldReserve(bytes int) bool {
	g := r.gateway
	fits := func() bool { return couldFit(int64(bytes), g.pool.capacity.Load()) }
	if !fits() {
		g.remeasure()
	}
	return fits()
}
