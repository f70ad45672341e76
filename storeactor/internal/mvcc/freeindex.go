package mvcc

// FreeIndex makes space for the index of a snapshot. The machine must not execute or compact anything afterwards.
func (m *Machine) FreeIndex() {
	m.tree = nil
	m.tally.due = nil
}

// HasIndex reports whether the keys of a state can be read. If not, the next state that applies anything has them.
func HasIndex(s *State) bool { return s.tree != nil }
