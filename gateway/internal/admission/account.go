package admission

// Account gives an actor access to the memory pool. None of its methods blocks. The bytes that it charges must already
// be allocated, or be allocated right away.
type Account struct{ pool *pool }

// Account returns the Account through which the store charges memory to the pool.
func (g *Gateway) Account() Account { return Account{&g.pool} }

// Take charges bytes if they are free, and reports whether it did.
func (a Account) Take(bytes int64) bool { return a.take(bytes, bytes) }

// Overdraw is like Take, but may exceed the pool's capacity, by up to 1/headroomDivisor of that capacity.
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

// Charge charges bytes whether or not they are free. It is for work that cannot be rejected.
func (a Account) Charge(bytes int64) {
	a.pool.applying.Add(bytes)
	a.pool.charge(bytes)
}

// Return releases bytes that Take, Overdraw or Charge has charged.
func (a Account) Return(bytes int64) {
	a.Charge(-bytes)
	a.pool.wakeWaiters()
}
