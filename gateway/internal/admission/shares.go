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
	names := [shares]string{requests: "requests", control: "control", bodies: "json", responses: "responses", bulk: "bulk",
		reserve: "reserve"}
	for i, name := range names {
		all = append(all, Share{name, b.used[i].Load(), b.max[i], b.queued[i].Load()})
	}
	return all
}
