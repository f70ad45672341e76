package admission

// Account is the pool as an actor uses it: no method waits. The bytes exist already, or are allocated at once.
type Account struct{ pool *pool }

// Account returns the store's way to the pool.
func (g *Gateway) Account() Account { return Account{&g.pool} }

// Take charges bytes if they are free, and reports whether it did.
func (a Account) Take(bytes int64) bool { return a.take(bytes, bytes) }

// Overdraw is Take up to the point at which the pool is overdrawn.
func (a Account) Overdraw(bytes int64) bool {
	return a.take(bytes, bytes-a.pool.capacity.Load()/headroomDivisor)
}

func (a Account) take(bytes, needed int64) bool {
	if _, taken := a.pool.take(bytes, needed); !taken {
		return false
	}
	a.pool.applying.Add(bytes)
	a.pool.record(bytes, bytes)
	return true
}

// Charge is Take for work that cannot be refused.
func (a Account) Charge(bytes int64) {
	a.pool.applying.Add(bytes)
	a.pool.charge(bytes)
}

// Return releases what has been charged.
func (a Account) Return(bytes int64) {
	a.Charge(-bytes)
	a.pool.wakeWaiters()
}
