package admission

// Share describes one part of the budget.
type Share struct {
	Name string
	// Waiting is the length of the share's queue.
	Bytes, Bound, Waiting int64
}

// Shares returns the use of the whole budget.
func (g *Gateway) Shares() (all []Share) {
	b := &g.budget
	for i, name := range [shares]string{requests: "requests", responses: "responses", bulk: "bulk", reserve: "reserve"} {
		all = append(all, Share{name, b.used[i].Load(), b.max[i], b.queued[i].Load()})
	}
	return all
}
